package webhook

// limitsPage is the part of webhooks/providers.md about limits.
const limitsPage = `
## Limits

[Limits and defaults](../reference/limits.md#incoming-webhooks) lists the size limits for a request from a provider.

### Body formats

A body must be UTF-8, or declare the charset ISO-8859-1. This rule does not apply to [batches](receiving.md#batches), or to
[raw sources](receiving.md#raw-deliveries), which deliver the provider's original body.

When Syllecta builds an event's ` + "`payload`" + `, it reads bytes that are not valid UTF-8 as Latin-1. It does the same when it splits a batch of several
events for a raw source.

A raw source accepts any body, except from Discord, HubSpot, SendGrid and Square. These providers must send their usual JSON, because an attacker could make
their signatures match a truncated or extended body.

### Payload sizes by provider

A body of up to 1 MiB always fits. A larger body fits if it [compresses well enough](../reference/limits.md#incoming-webhooks).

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
`
