// Package webhooks has end-to-end tests that run real server processes, and follow events from the provider to the
// destinations.
package webhooks
