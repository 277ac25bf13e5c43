package webhook

import "fmt"

// limitsPage is the part of PROVIDERS.md about limits.
func limitsPage() string {
	return fmt.Sprintf(`
## Limits

| Of a request | Limit | Beyond it |
|---|---|---|
| Body, of any format | 25 MiB | 413 |
| An event with its headers, compressed | 1,079 KiB | 413 |
| A body that is not JSON, as a JSON string | 32 MiB | 413 |
| URL and headers | 16 KiB | 431 |
| Headers | %d | 413 |
| Events | %d | 400 |
| Storage for all events | 32 MiB | 413 |
| Levels of JSON | %d | 400, unless the source takes any body |
| Fields of a JSON object and of the objects around it | 262144 | 400, unless the source takes any body |
| Fields of a form | %d | 400, unless the source is raw; an invalid signature for Twilio and Braintree |
| An event's id | %d bytes | The id is replaced by its hash |
| An event's type | 256 bytes | The type is cut; the payload stays whole |

Each event of a batch keeps a copy of the request's headers and query. If all copies of the headers together exceed %d MiB, the longest headers are left out.
If all copies of the query exceed %d MiB, the query is left out. A plan's limit of requests per second does not apply to providers.

A body of up to 1 MiB always fits. A larger body fits if it compresses well enough: see [Large payloads](WEBHOOKS.md#large-payloads).

A body must be UTF-8 or name the charset ISO-8859-1, unless it is a batch or the source is raw. In `+"`payload`"+`, bytes that are not UTF-8 are read as Latin-1.
The same holds for a raw event that was one of several in its batch.

A raw source takes any body, except from Discord, HubSpot, SendGrid and Square. An attacker could make their signatures fit a body that was cut or
extended, so these providers must send their usual JSON.

| Provider | Sends up to | Fits |
|---|---|---|
| GitHub | 25 MB | **If it compresses.** Otherwise it gets 413, and GitHub does not send it again. |
| GitLab | 25 MB | **If it compresses.** |
| HubSpot | 100 events in a batch | Yes |
| Meta | 3 MB for WhatsApp; 1,000 updates in a batch | **If it compresses.** Each update of a batch counts alone. |
| Postmark | Inbound mail with its attachments | **Not always.** Images and archives hardly compress, so about 1 MiB of them fits. |
| SendGrid | 768 KB in a batch | Yes |
| Shopify | No limit that we know of | **If it compresses.** |

We know of no documented size above 1 MiB for the other providers. The size of an event is limited because each event is one entry of the log, which every node holds in memory.
`, MaxStoredHeaders, MaxEvents, maxDepth, maxFormFields, MaxIDBytes, maxBatchHeaderBytes>>20, maxBatchQueryBytes>>20)
}
