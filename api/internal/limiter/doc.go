// Package limiter has the counters behind the API's limits: token buckets for rates, and tenants' quotas of slots and
// memory. Its callers choose the limits, and write the error messages.
package limiter
