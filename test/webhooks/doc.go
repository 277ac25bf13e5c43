// Package webhooks follows events through real processes, from the provider to the destinations.
package webhooks
