package types

// Source is an account of a provider that sends webhooks.
type Source struct {
	// ID identifies the source in paths.
	ID string `json:"id"`
	// Provider is who sends the webhooks, such as stripe.
	Provider string `json:"provider"`
	// Name tells the sources of one provider apart.
	Name string `json:"name"`
	// CallbackURL is the destination of the events. Without one, events are kept and never delivered.
	CallbackURL string `json:"callbackUrl"`
	// EventTypes are the patterns of the types that callbackUrl gets. Without any, it gets all.
	EventTypes []string `json:"eventTypes,omitzero"`
	// Filter has JSON Pointers into the payload, each with the values that it may have.
	Filter map[string][]string `json:"filter,omitzero"`
	// HeaderNames are the names of the headers that each attempt has. Their values are never shown.
	HeaderNames []string `json:"headerNames,omitzero"`
	// ClearedHeaders are the names of the headers that this request removed, because callbackUrl names another server.
	ClearedHeaders []string `json:"clearedHeaders,omitzero"`
	// TimeoutSeconds is how long an attempt may take, unless that is the default.
	TimeoutSeconds int64 `json:"timeoutSeconds,omitzero"`
	// Destinations are all destinations, if there are several. The source's own settings, delivery and room are those of the first.
	Destinations []Destination `json:"destinations,omitzero"`
	// Enabled is false while events are accepted and held, for all destinations.
	Enabled bool `json:"enabled"`
	// DisabledReason is why the cluster disabled the source, such as 410 Gone.
	DisabledReason string `json:"disabledReason,omitzero"`
	// Raw says that the cluster keeps the webhook's body as it was sent.
	Raw bool `json:"raw"`
	// OrderBy is a JSON Pointer to the field whose events keep their order.
	OrderBy string `json:"orderBy,omitzero"`
	// Options say how the webhooks are verified.
	Options SourceOptions `json:"options"`
	// Dedupe says what makes a duplicate. A source that was created below feature level 6 has none until it is set, and trusts a
	// guessed id.
	Dedupe string `json:"dedupe,omitzero" enum:"auto,id,content,off"`
	// DedupeWindowSeconds is for how long a repeated event counts as a duplicate.
	DedupeWindowSeconds int64 `json:"dedupeWindowSeconds"`
	// RetryDelaysSeconds are the delays before the second and later attempts. An empty list is the default schedule.
	RetryDelaysSeconds []int64 `json:"retryDelaysSeconds"`
	// MaxConcurrency is how many attempts may be under way at the same time. 0 is the default.
	MaxConcurrency int64 `json:"maxConcurrency"`
	// MaxPerSecond is how many attempts may begin per second. 0 is the default.
	MaxPerSecond int64 `json:"maxPerSecond"`
	// Secrets are the provider's. A webhook is genuine if any of them verifies it.
	Secrets []SourceSecret `json:"secrets"`
	// SigningSecretCreatedAt is when the present signing secret was made.
	SigningSecretCreatedAt Time `json:"signingSecretCreatedAt,omitzero"`
	// PreviousSigningSecretEndsAt is until when deliveries are signed with the previous signing secret, too.
	PreviousSigningSecretEndsAt Time `json:"previousSigningSecretEndsAt,omitzero"`
	// IngressPath is the path, on any node, to which the provider sends the webhooks.
	IngressPath string `json:"ingressPath,omitzero"`
	// IngressURL is the full address with that path, if the cluster has a public URL.
	IngressURL string `json:"ingressUrl,omitzero"`
	// CreatedAt is when the source was created.
	CreatedAt Time `json:"createdAt"`
	// UpdatedAt is when the source was changed last.
	UpdatedAt Time `json:"updatedAt"`
	// DisabledAt is since when the source is disabled.
	DisabledAt Time `json:"disabledAt,omitzero"`
	// Intake is how the provider's webhooks come in.
	Intake SourceIntake `json:"intake,omitzero"`
	// Delivery is what the leader has seen of the deliveries since it leads.
	Delivery SourceDelivery `json:"delivery"`
	// Room is what is left for undelivered events.
	Room *SourceRoom `json:"room,omitzero"`
	// Histogram has the events of the last 24 hours, if the request asks for buckets.
	Histogram *EventHistogram `json:"histogram,omitzero"`
	// SigningSecret signs the deliveries. Only the response to the request that made it has it.
	SigningSecret string `json:"signingSecret,omitzero"`
}

// SourceList has the sources in the order of their creation.
type SourceList struct {
	// Sources are in the order of their creation.
	Sources []Source `json:"sources"`
}

// SourceSecret describes a provider's secret, which is never shown.
type SourceSecret struct {
	// ID identifies the secret in paths.
	ID string `json:"id"`
	// Hint is the end of the secret. It is empty for a short one.
	Hint string `json:"hint"`
	// Warning is there if the secret does not look like those with which the provider signs. Its words may change.
	Warning string `json:"warning,omitzero"`
	// CreatedAt is when the secret was added.
	CreatedAt Time `json:"createdAt"`
}

// SourceDelivery is how the deliveries to a source's destination go.
type SourceDelivery struct {
	// Breaker is closed until five attempts in a row have failed. It is then open during a pause, and half_open while the next attempt decides.
	Breaker string `json:"breaker" enum:"closed,open,half_open"`
	// InFlight is the number of attempts under way.
	InFlight int `json:"inFlight"`
	// Queued is the number of events that wait for their delivery.
	Queued int64 `json:"queued"`
	// Failed is the number of stored dead letters, of any age. It needs feature level 5.
	Failed int64 `json:"failed,omitzero"`
	// NextAttemptAt is when the next attempt for the oldest event may begin, if one waits. Another event may be tried sooner.
	NextAttemptAt Time `json:"nextAttemptAt,omitzero"`
	// PausedUntil is when the destination's pause ends. A replay ends it sooner.
	PausedUntil Time `json:"pausedUntil,omitzero"`
	// PausedBy is failures, retry_after if the destination has asked for the pause, or missing_key if the leader cannot decrypt the
	// payloads. More may be added.
	PausedBy string `json:"pausedBy,omitzero"`
	// FailingSince is when the first attempt began since which all have failed.
	FailingSince Time `json:"failingSince,omitzero"`
	// LastFailure is the latest failed attempt since then.
	LastFailure *Attempt `json:"lastFailure,omitzero"`
}

// SourceRoom ends with the first of its limits.
type SourceRoom struct {
	// Events is how many more fit.
	Events int64 `json:"events"`
	// Bytes is how many more fit.
	Bytes int64 `json:"bytes"`
	// LastsSeconds is how long it lasts at the last hour's rate, if that is known and nothing is delivered.
	LastsSeconds *int64 `json:"lastsSeconds,omitzero"`
	// Disk says that free disk space limits LastsSeconds or, without that, Bytes.
	Disk bool `json:"disk,omitzero"`
	// NearlyFull says that undelivered events use at least 80 % of the quota.
	NearlyFull bool `json:"nearlyFull,omitzero"`
}

// SourceIntake is how a source's webhooks come in. Test events and simulations are no part of it.
type SourceIntake struct {
	// LastAcceptedAt is when the provider last sent an event or a duplicate, as far as the stored events tell.
	LastAcceptedAt Time `json:"lastAcceptedAt,omitzero"`
	// Refusing sums up the refusals since then, with the most frequent reason, while the source has the warning source_refusing.
	Refusing *Refusal `json:"refusing,omitzero"`
	// Refusals has each reason for which a request was refused in the last 7 days, the latest first. A node forgets its part when
	// it restarts.
	Refusals []Refusal `json:"refusals,omitzero"`
	// PayloadMismatches is the number of stored events of which a duplicate had another payload. Some providers change a field in
	// each retry. The status payload_mismatch lists these events.
	PayloadMismatches int64 `json:"payloadMismatches,omitzero"`
	// AwaitingReplay is the number of events that keep their payload for a replay, because no destination took them or the tenant was
	// suspended.
	AwaitingReplay int64 `json:"awaitingReplay,omitzero"`
	// OldestPayloadAt is when the oldest delivered or ignored event arrived that still has its complete payload. A replay reaches back
	// that far. It needs feature level 7.
	OldestPayloadAt Time `json:"oldestPayloadAt,omitzero"`
	// DedupeWarning is there while the source has no dedupe setting, and has idOfBody or only guesses its ids. Its words may change.
	DedupeWarning string `json:"dedupeWarning,omitzero"`
	// MixedVersions are two API versions in which the provider has sent one event during the last day. The webhook in the second
	// version was dropped as a duplicate. It needs feature level 8.
	MixedVersions []string `json:"mixedVersions,omitzero"`
}

// Refusal counts the requests that a source has refused for one reason. It has nothing of their content.
type Refusal struct {
	// Reason is no_signature, wrong_signature, old_timestamp, no_secret, unreadable, missing_id, too_large, usage_limit, rate_limit,
	// no_room or unavailable. More may be added.
	Reason string `json:"reason"`
	// Text explains the reason. Its words may change.
	Text string `json:"text"`
	// Count is the number of requests since FirstAt.
	Count int64 `json:"count"`
	// FirstAt is when the first of them came.
	FirstAt Time `json:"firstAt"`
	// LastAt is when the latest came.
	LastAt Time `json:"lastAt"`
}

// Attempt is a request to a destination.
type Attempt struct {
	// At is when the attempt began.
	At Time `json:"at"`
	// LatencyMs is how long the attempt took.
	LatencyMs int64 `json:"latencyMs"`
	// StatusCode is that of the response, if there was one.
	StatusCode int `json:"statusCode,omitzero"`
	// Error says why there was no response.
	Error string `json:"error,omitzero"`
}

// NewSource creates a source.
type NewSource struct {
	// Provider is who sends the webhooks, such as stripe.
	Provider string `json:"provider" required:"true" format:"slug"`
	// Name tells the sources of one provider apart. The default is default.
	Name string `json:"name,omitzero" format:"slug"`
	// Secrets are the provider's. They can be added later.
	Secrets []string `json:"secrets,omitzero" maxItems:"8" minBytes:"1" maxBytes:"2048" secret:"true"`
	SourceSettings
}

// SourceChange changes a source. A field that is absent keeps its value.
type SourceChange struct {
	_ struct{} `refuse:"provider cannot be changed"`
	_ struct{} `refuse:"name cannot be changed"`
	_ struct{} `refuse:"secrets cannot be changed here: add and remove them one by one, below the source's path"`

	SourceSettings
}

// SourceSettings are the fields of a source that can be changed.
type SourceSettings struct {
	// CallbackURL is the destination of the events. Without one, they are kept and never delivered.
	CallbackURL *string `json:"callbackUrl,omitzero" format:"url"`
	// EventTypes are patterns such as invoice.*, for the types that callbackUrl gets. An empty list takes all, which is the default.
	EventTypes []string `json:"eventTypes,omitzero" maxItems:"50" minBytes:"1" maxBytes:"256"`
	// Filter has up to 8 JSON Pointers into the payload, each with up to 20 values or patterns. The destination gets an event only if all
	// pointers match. An empty object removes the filter.
	Filter map[string][]string `json:"filter,omitzero" maxItems:"20" maxBytes:"256"`
	// Headers replace all headers that the destination had. They are stored encrypted, and cleared when callbackUrl
	// gets another host or port, or loses https.
	Headers map[string]string `json:"headers,omitzero" maxItems:"20" maxBytes:"4096"`
	// TimeoutSeconds is how long an attempt may take. 0 restores the default of 15.
	TimeoutSeconds *int64 `json:"timeoutSeconds,omitzero" maximum:"300"`
	// OrderBy is a JSON Pointer into the payload. First attempts keep the order of arrival among events with the same value there.
	// An empty string restores the default, which orders Telegram's chats and Meta's users.
	OrderBy *string `json:"orderBy,omitzero" maxBytes:"256"`
	// Options replace all options that the source had.
	Options *SourceOptions `json:"options,omitzero" maxBytes:"4096"`
	// Raw keeps the webhook's body as it was sent. The default is false.
	Raw *bool `json:"raw,omitzero"`
	// Enabled is true by default. If it is false, new events are held. It disables or enables all destinations.
	Enabled *bool `json:"enabled,omitzero"`
	// Dedupe says what makes a duplicate: an equal id; an equal id, content and query; or nothing. The default, auto, goes by the id
	// where that is promised to be unique, and otherwise by the content. It needs feature level 6.
	Dedupe string `json:"dedupe,omitzero" enum:"auto,id,content,off"`
	// DedupeWindowSeconds is for how long a repeated event counts as a duplicate. The default is a week.
	DedupeWindowSeconds int64 `json:"dedupeWindowSeconds,omitzero" minimum:"60" maximum:"2592000"`
	// RetryDelaysSeconds are the delays before the second and later attempts. An empty list restores the default schedule.
	RetryDelaysSeconds []int64 `json:"retryDelaysSeconds,omitzero" maxItems:"20" maximum:"604800"`
	// MaxConcurrency is how many attempts may be under way at the same time. 0 restores the default.
	MaxConcurrency *int64 `json:"maxConcurrency,omitzero" maximum:"100"`
	// MaxPerSecond is how many attempts may begin per second. 0 restores the default.
	MaxPerSecond *int64 `json:"maxPerSecond,omitzero" maximum:"10000"`
}

// SourceOptions say how a provider's webhooks are verified. Absent fields have the provider's defaults.
type SourceOptions struct {
	// ToleranceSeconds is how old a signature may be.
	ToleranceSeconds int64 `json:"toleranceSeconds,omitzero" maximum:"86400"`
	// NotificationURL is the URL that the provider signs: the one to which it sends the webhooks.
	NotificationURL string `json:"notificationUrl,omitzero" format:"url"`
	// WebhookID is the id that PayPal gave the webhook.
	WebhookID string `json:"webhookId,omitzero" maxBytes:"128"`
	// HMAC describes the signatures of the provider generic.
	HMAC *HMAC `json:"hmac,omitzero"`
	// Token lets the provider generic send the secret itself instead of a signature.
	Token *Token `json:"token,omitzero"`
	// Challenge is a text that the provider generic wants back. It makes no event.
	Challenge *Challenge `json:"challenge,omitzero"`
}

// Token says where a request has the secret: in one of header, query and basic.
type Token struct {
	// Header is the name of a header.
	Header string `json:"header,omitzero" maxBytes:"128"`
	// Prefix precedes the secret there, such as Bearer.
	Prefix string `json:"prefix,omitzero" maxBytes:"128"`
	// Query is the name of a parameter.
	Query string `json:"query,omitzero" maxBytes:"128"`
	// Basic is basic authentication. The secret is user:password.
	Basic bool `json:"basic,omitzero"`

	// IDHeader is as in HMAC.
	IDHeader string `json:"idHeader,omitzero" maxBytes:"128"`
	// IDPointer is as in HMAC.
	IDPointer string `json:"idPointer,omitzero" maxBytes:"1024"`
	// IDOfBody is as in HMAC.
	IDOfBody bool `json:"idOfBody,omitzero"`
	// TypeHeader is as in HMAC.
	TypeHeader string `json:"typeHeader,omitzero" maxBytes:"128"`
	// TypePointer is as in HMAC.
	TypePointer string `json:"typePointer,omitzero" maxBytes:"1024"`
}

// Challenge says where the text is: in one of query and pointer.
type Challenge struct {
	// Query is the name of a parameter, in a request without a body. That needs no secret.
	Query string `json:"query,omitzero" maxBytes:"128"`
	// Pointer is a JSON Pointer into the body of a verified request. No event may have that field.
	Pointer string `json:"pointer,omitzero" maxBytes:"1024"`
}

// HMAC describes the signatures of a provider that the cluster does not know.
type HMAC struct {
	// Header is the name of the header that has the signature. It is required.
	Header string `json:"header,omitzero" maxBytes:"128"`
	// Prefix precedes the signature there, such as sha256=.
	Prefix string `json:"prefix,omitzero" maxBytes:"128"`
	// Hash is the hash function. The default is sha256.
	Hash string `json:"hash,omitzero" enum:"sha1,sha256,sha512"`
	// Encoding is how the signature is written. The default is hex.
	Encoding string `json:"encoding,omitzero" enum:"hex,base64"`
	// Key is how the secret becomes a key. The default is raw.
	Key string `json:"key,omitzero" enum:"raw,hex,base64"`

	// Label is the label of a signature in a header such as "t=1700000000,v1=4a5a…", instead of Prefix.
	Label string `json:"label,omitzero" maxBytes:"128"`
	// TimestampLabel is the label of the timestamp in that list.
	TimestampLabel string `json:"timestampLabel,omitzero" maxBytes:"128"`
	// Separator stands between the values of the list. The default is a comma.
	Separator string `json:"separator,omitzero" maxBytes:"128"`

	// Signed is the signed text, with {method}, {url}, {id}, {timestamp} and {body}. The default is {body}.
	Signed string `json:"signed,omitzero" format:"text"`
	// TimestampHeader is the name of the header that has the timestamp.
	TimestampHeader string `json:"timestampHeader,omitzero" maxBytes:"128"`
	// TimestampFormat is how the timestamp is written. The default is unix, in seconds.
	TimestampFormat string `json:"timestampFormat,omitzero" enum:"unix,unix-ms,rfc3339"`

	// IDHeader is the name of the header that has the event's id.
	IDHeader string `json:"idHeader,omitzero" maxBytes:"128"`
	// IDPointer is a JSON Pointer to the id in the body, a string or a number. It may lead through arrays. The default is /id.
	IDPointer string `json:"idPointer,omitzero" maxBytes:"1024"`
	// IDOfBody says that events have no id: two are the same if their bodies are equal. With dedupe auto or content, the query
	// counts, too.
	IDOfBody bool `json:"idOfBody,omitzero"`
	// TypeHeader is the name of the header that has the event's type.
	TypeHeader string `json:"typeHeader,omitzero" maxBytes:"128"`
	// TypePointer is where the type is in the body. The default is /type.
	TypePointer string `json:"typePointer,omitzero" maxBytes:"1024"`
}

// NewSourceSecret adds a secret to a source.
type NewSourceSecret struct {
	// Secret is the provider's.
	Secret string `json:"secret" required:"true" minBytes:"1" maxBytes:"2048" secret:"true"`
}

// SigningSecretRoll replaces the secret that signs a source's deliveries.
type SigningSecretRoll struct {
	_ struct{} `body:"optional"`

	// OverlapSeconds is for how long the previous secret signs, too. The default is a day.
	OverlapSeconds *int64 `json:"overlapSeconds,omitzero" maximum:"604800"`
}

// SourceQuery says what is shown of sources.
type SourceQuery struct {
	// Buckets asks for a histogram of each source's last 24 hours, in so many parts. The last part has the present time.
	Buckets int64 `json:"buckets,omitzero" minimum:"1" maximum:"100"`
}

// TestEvent is an event that the cluster has sent to a source, in the provider's place.
type TestEvent struct {
	// OK is always true.
	OK bool `json:"ok"`
	// EventID identifies the event in paths.
	EventID string `json:"eventId"`
}

// ProviderList has the providers whose webhooks the cluster can verify.
type ProviderList struct {
	// Providers are in the order of their names.
	Providers []Provider `json:"providers"`
	// DefaultRetryDelaysSeconds is the schedule of a source that has none of its own.
	DefaultRetryDelaysSeconds []int64 `json:"defaultRetryDelaysSeconds"`
}

// Provider says how to set up a source, in the provider's own words.
type Provider struct {
	// Name is the provider of a source, such as paddle.
	Name string `json:"name"`
	// Title is the provider's own spelling.
	Title string `json:"title"`
	// NeedsSecret is false if the source needs the option webhookId instead. The words about the secret then describe that.
	NeedsSecret bool `json:"needsSecret"`
	// SecretName is what the provider calls the secret.
	SecretName string `json:"secretName"`
	// SecretHint says what the secret looks like.
	SecretHint string `json:"secretHint,omitzero"`
	// SecretPlace is where the provider shows the secret.
	SecretPlace string `json:"secretPlace"`
	// AddressFirst says that the provider shows the secret only when it has the source's address.
	AddressFirst bool `json:"addressFirst"`
	// AddressPlace is where the provider asks for the address.
	AddressPlace string `json:"addressPlace"`
	// SignsAddress says that signatures cover the address. Behind a proxy, the source needs the option notificationUrl.
	SignsAddress bool `json:"signsAddress"`
	// CanTest is false if the provider signs with a private key, so that the cluster cannot send a test event.
	CanTest bool `json:"canTest"`
	// CanSimulate says that the cluster can simulate a chargeback.
	CanSimulate bool `json:"canSimulate"`
	// Documentation is the provider's own page on signatures.
	Documentation string `json:"documentation,omitzero"`
}
