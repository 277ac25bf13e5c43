package webhook

import "fmt"

// limitsPage is the part of webhooks/providers.md about limits.
func limitsPage() string {
	return fmt.Sprintf(`
## Limits

These limits apply to each request from a provider, and you cannot change them. A plan's limit on requests per second does not apply to providers.

| Item | Limit | If exceeded |
|---|---|---|
| Request body, in any format | 25 MiB | 413 |
| One event with its headers, after compression | 1,079 KiB | 413 |
| A non-JSON body, encoded as a JSON string | 32 MiB | 413 |
| URL and headers | 16 KiB | 431 |
| Number of headers | %d | 413 |
| Number of events | %d | 400 |
| Stored size of all events in the request | 32 MiB | 413 |
| JSON nesting depth | %d | 400, unless the source accepts any body |
| Fields in a JSON object and its enclosing objects | 262144 | 400, unless the source accepts any body |
| Form fields | %d | 400, unless the source is raw; treated as an invalid signature for Twilio and Braintree |
| Event id | %d bytes | The id is replaced by its hash |
| Event type | 256 bytes | The type is truncated; the payload is unchanged |

Each event in a batch stores its own copy of the request's headers and query string. If the copies of the headers total more than %d MiB, the longest headers
are dropped. If the copies of the query string total more than %d MiB, the query string is dropped.

### Body formats

A body must be UTF-8, or declare the charset ISO-8859-1. This rule does not apply to [batches](receiving.md#batches), or to
[raw sources](receiving.md#raw-deliveries), which deliver the provider's original body.

When Syllecta builds an event's `+"`payload`"+`, it reads bytes that are not valid UTF-8 as Latin-1. It does the same when it splits a batch of several
events for a raw source.

A raw source accepts any body, except from Discord, HubSpot, SendGrid and Square. These providers must send their usual JSON, because an attacker could make
their signatures match a truncated or extended body.

### Payload sizes by provider

A body of up to 1 MiB always fits. A larger body fits if it compresses well enough. See [Maximum payload size](receiving.md#maximum-payload-size).
Event size is limited because each event is one entry in the Raft log, which every node holds in memory.

| Provider | Sends up to | Fits |
|---|---|---|
| GitHub | 25 MB | **If it compresses.** Otherwise Syllecta returns 413, and GitHub does not retry. |
| GitLab | 25 MB | **If it compresses.** |
| HubSpot | 100 events in a batch | Yes |
| Meta | 3 MB for WhatsApp; 1,000 updates in a batch | **If it compresses.** The limit applies to each update in a batch separately. |
| Postmark | Inbound mail with its attachments | **Not always.** Images and archives barely compress, so only about 1 MiB of them fits. |
| SendGrid | 768 KB in a batch | Yes |
| Shopify | No known limit | **If it compresses.** |

None of the other providers is known to document a size above 1 MiB.
`, MaxStoredHeaders, MaxEvents, maxDepth, maxFormFields, MaxIDBytes, maxBatchHeaderBytes>>20, maxBatchQueryBytes>>20)
}
