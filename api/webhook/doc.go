// Package webhook verifies and reads the webhooks of other companies, which are called providers. It knows how each provider
// signs its webhooks, which id identifies duplicates, and what the provider's event types mean. The package is pure: it uses no
// network, reads no clock and writes no log.
//
// # Steps
//
// Accept is the only entry point for a request. It verifies the signature over the original bytes before it parses them. So an
// unsigned request never yields an id. Otherwise a forged request could take an event's id before the provider sends that event,
// which would then count as a duplicate.
//
//	Validate    checks the source: is there a secret, and can it be a key of this provider
//	verify      compares every secret with every signature, in constant time; then checks the signed timestamp, if any
//	read        reads handshakes, ids, types, times and payloads
//	normalise   translates the provider's type to the vocabulary that all providers share
//
// # Adding a provider
//
// Add a row to the table in provider.go. Most providers sign with an HMAC: they need a scheme (verify_scheme.go) and the paths of
// a few fields (event_field_paths.go), both of which are data. Other providers have a file of their own.
//
// # Also here
//
//	Options    a source's settings without its secrets, as stored
//	Stored     the parts of an event's request that are stored until it is delivered
//	Simulate   simulated disputes, in the format of some providers
//
// # What signatures do not cover
//
// Some providers sign only the body, and send the event's id in a header (Provider.IDSigned is false). Anybody who has seen
// a genuine request can then send it again with another id, and it is accepted as a new event. In the same way, the unsigned
// fields of an Adyen item can be changed. This package cannot prevent that.
package webhook
