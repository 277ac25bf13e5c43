// Package limiter has the counters behind the API's limits: token buckets for rates, and tenants' shares of places and memory. Its users
// choose the numbers, and word the refusals.
package limiter
