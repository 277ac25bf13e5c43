package types

// Setup declares the desired state of one plan, tenant, API key, source or destination. Specify exactly one of the fields Plan,
// Settings, Key, Source and Destination. Omitted fields keep their values.
type Setup struct {
	// DryRun validates the request and reports the differences, without changing anything. In a dry run, the tenant, its plan and
	// a destination's source do not have to exist yet.
	DryRun bool `json:"dryRun,omitzero"`
	// Plan is a plan to create or update.
	Plan *PlanSetup `json:"plan,omitzero"`
	// Tenant is the slug of the tenant. It is required, unless the request sets up a plan.
	Tenant string `json:"tenant,omitzero" format:"slug"`
	// Settings are the settings of the tenant itself.
	Settings *TenantChange `json:"settings,omitzero"`
	// Key is an API key of the tenant.
	Key *KeySetup `json:"key,omitzero"`
	// Source is a source of the tenant, with its first destination.
	Source *SourceSetup `json:"source,omitzero"`
	// Destination is an additional destination of a source.
	Destination *DestinationSetup `json:"destination,omitzero"`
}

// PlanSetup declares a plan. The fields are those of a plan, but every limit is optional.
type PlanSetup struct {
	// Name is the name of the plan.
	Name string `json:"name" required:"true" format:"slug"`
	// MonthlyClaims is the same as in `Plan`.
	MonthlyClaims *int64 `json:"monthlyClaims,omitzero" maximum:"9007199254740991"`
	// RequestsPerSecond is the same as in `Plan`.
	RequestsPerSecond *int64 `json:"requestsPerSecond,omitzero" maximum:"1000000"`
	// MaxTTLSeconds is the same as in `Plan`.
	MaxTTLSeconds *int64 `json:"maxTtlSeconds,omitzero" maximum:"316224000"`
	// MaxBodyBytes is the same as in `Plan`.
	MaxBodyBytes *int64 `json:"maxBodyBytes,omitzero" maximum:"1048576"`
	// MonthlyEvents is the same as in `Plan`.
	MonthlyEvents *int64 `json:"monthlyEvents,omitzero" maximum:"9007199254740991"`
	// OnExceed is the same as in `Plan`.
	OnExceed *string `json:"onExceed,omitzero" enum:"reject,hold"`
	// EventRetentionDays is the same as in `Plan`.
	EventRetentionDays *int64 `json:"eventRetentionDays,omitzero" maximum:"3660"`
	// PayloadRetentionDays is the same as in `Plan`.
	PayloadRetentionDays *int64 `json:"payloadRetentionDays,omitzero" maximum:"3660"`
	// MaxStoredBytes is the same as in `Plan`.
	MaxStoredBytes *int64 `json:"maxStoredBytes,omitzero" maximum:"9007199254740991"`
	// MaxEvents is the same as in `Plan`.
	MaxEvents *int64 `json:"maxEvents,omitzero" maximum:"9007199254740991"`
	// MaxEventBytes is the same as in `Plan`.
	MaxEventBytes *int64 `json:"maxEventBytes,omitzero" maximum:"9007199254740991"`
}

// KeySetup is an API key whose secret the admin supplies. Once the key exists, its other fields cannot be changed.
type KeySetup struct {
	// Secret is the key's secret, which also identifies the key. Generate it with `syllecta key generate`.
	Secret string `json:"secret" required:"true" minBytes:"1" maxBytes:"2048" secret:"true"`
	// Name is a display name, such as `billing`.
	Name string `json:"name" required:"true" maxBytes:"128"`
	// Scopes are the key's permissions. The default for a new key is all permissions except `admin:tenant`. For all
	// permissions, specify only `*`.
	Scopes []string `json:"scopes,omitzero" minItems:"1" maxItems:"8" enum:"records:read,records:write,usage:read,events:read,webhooks:write,admin:tenant,webhooks:read,webhooks:listen,*"`
	// ExpiresAt is when the key expires. By default, it never expires.
	ExpiresAt *Time `json:"expiresAt,omitzero"`
}

// SourceSetup declares a source. Its Enabled field applies only to the first destination.
type SourceSetup struct {
	// Provider is the name of the provider that sends the webhooks, such as `stripe`.
	Provider string `json:"provider" required:"true" format:"slug"`
	// Name distinguishes sources of the same provider. The default is `default`.
	Name string `json:"name,omitzero" format:"slug"`
	// Secrets are the provider's secrets for verifying its webhooks. Missing secrets are added to the source, and existing ones
	// are never removed.
	Secrets []string `json:"secrets,omitzero" maxItems:"8" minBytes:"1" maxBytes:"2048" secret:"true"`
	SigningSetup
	SourceSettings
}

// DestinationSetup declares an additional destination of a source. A new destination requires a `callbackUrl`.
type DestinationSetup struct {
	// Provider is the provider of the source.
	Provider string `json:"provider" required:"true" format:"slug"`
	// Source is the name of the source. The default is `default`.
	Source string `json:"source,omitzero" format:"slug"`
	// Name is the destination's name, which is unique within the source.
	Name string `json:"name" required:"true" format:"slug"`
	SigningSetup
	DestinationSettings
}

// SigningSetup supplies the secret that signs a destination's deliveries.
type SigningSetup struct {
	// SigningSecret is the secret to sign deliveries with: `whsec_` followed by 24 to 64 random bytes in base64. It replaces the
	// destination's current secret if the two differ. If you omit it for a new destination, Syllecta generates a secret but does
	// not return it.
	SigningSecret string `json:"signingSecret,omitzero" minBytes:"1" maxBytes:"2048" secret:"true"`
	// OverlapSeconds is how long to keep signing deliveries with the replaced secret as well. The default is one day.
	OverlapSeconds *int64 `json:"overlapSeconds,omitzero" maximum:"604800"`
}

// SetupResult reports what a setup request changed, or would change.
type SetupResult struct {
	// Name is the object's canonical name, such as `stripe/default` for a source.
	Name string `json:"name"`
	// Action is what the request does to the object.
	Action string `json:"action" enum:"create,update,none"`
	// Changes are the fields that differ.
	Changes []SetupChange `json:"changes"`
	// Notes are the manual steps that remain. Their wording may change.
	Notes []string `json:"notes,omitzero"`
	// Available is how many more objects of this kind the limit allowed before this request. It is present only if the action is
	// `create`.
	Available int64 `json:"available,omitzero"`
	// KeyID is the id of the API key, if the request specifies one that already existed.
	KeyID string `json:"keyId,omitzero"`
	// Extras are existing settings and objects that the request does not mention. They are left unchanged.
	Extras []SetupExtra `json:"extras,omitzero"`
}

// SetupExtra is an existing setting or object that the setup request does not mention. It can be a setting that differs from its
// default, a tenant's valid API key or source, or a source's additional destination or secret.
type SetupExtra struct {
	// Kind is the type of the item.
	Kind string `json:"kind" enum:"setting,key,source,destination,secret"`
	// Name is the name of the setting or object.
	Name string `json:"name,omitzero"`
	// ID is the id of an API key or a secret.
	ID string `json:"id,omitzero"`
}

// SetupChange is a field that differs.
type SetupChange struct {
	// Field is the name of the field. A URL's path and query string are replaced with `[redacted]` in both values, so
	// they can look identical even though they differ.
	Field string `json:"field"`
	// Before is the previous value as JSON. It is omitted for a new object, for a secret, and for a field that was not set.
	Before string `json:"before,omitzero"`
	// After is the new value as JSON. It is omitted for a secret, and for a limit that is removed.
	After string `json:"after,omitzero"`
}
