package types

// Setup says how one plan, tenant, API key, source or destination should be. It has exactly one of plan, settings, key, source and
// destination. A field that is absent keeps its value.
type Setup struct {
	// DryRun checks the request and reports the differences, but changes nothing. A dry run accepts a tenant, a tenant's plan and a
	// destination's source that do not exist yet.
	DryRun bool `json:"dryRun,omitzero"`
	// Plan is a plan.
	Plan *PlanSetup `json:"plan,omitzero"`
	// Tenant is the slug of the tenant. Everything but a plan needs it.
	Tenant string `json:"tenant,omitzero" format:"slug"`
	// Settings are those of the tenant itself.
	Settings *TenantChange `json:"settings,omitzero"`
	// Key is an API key of the tenant.
	Key *KeySetup `json:"key,omitzero"`
	// Source is a source of the tenant, with its first destination.
	Source *SourceSetup `json:"source,omitzero"`
	// Destination is a further destination of a source.
	Destination *DestinationSetup `json:"destination,omitzero"`
}

// PlanSetup is a Plan whose limits may be absent.
type PlanSetup struct {
	// Name identifies the plan.
	Name string `json:"name" required:"true" format:"slug"`
	// MonthlyClaims is as in a plan.
	MonthlyClaims *int64 `json:"monthlyClaims,omitzero" maximum:"9007199254740991"`
	// RequestsPerSecond is as in a plan.
	RequestsPerSecond *int64 `json:"requestsPerSecond,omitzero" maximum:"1000000"`
	// MaxTTLSeconds is as in a plan.
	MaxTTLSeconds *int64 `json:"maxTtlSeconds,omitzero" maximum:"316224000"`
	// MaxBodyBytes is as in a plan.
	MaxBodyBytes *int64 `json:"maxBodyBytes,omitzero" maximum:"1048576"`
	// MonthlyEvents is as in a plan.
	MonthlyEvents *int64 `json:"monthlyEvents,omitzero" maximum:"9007199254740991"`
	// OnExceed is as in a plan.
	OnExceed *string `json:"onExceed,omitzero" enum:"reject,hold"`
	// EventRetentionDays is as in a plan.
	EventRetentionDays *int64 `json:"eventRetentionDays,omitzero" maximum:"3660"`
	// PayloadRetentionDays is as in a plan.
	PayloadRetentionDays *int64 `json:"payloadRetentionDays,omitzero" maximum:"3660"`
	// MaxStoredBytes is as in a plan.
	MaxStoredBytes *int64 `json:"maxStoredBytes,omitzero" maximum:"9007199254740991"`
	// MaxEvents is as in a plan.
	MaxEvents *int64 `json:"maxEvents,omitzero" maximum:"9007199254740991"`
	// MaxEventBytes is as in a plan.
	MaxEventBytes *int64 `json:"maxEventBytes,omitzero" maximum:"9007199254740991"`
}

// KeySetup is an API key that the admin supplies. Its other fields cannot be changed once it exists.
type KeySetup struct {
	// Secret identifies the key. It comes from syllecta key generate.
	Secret string `json:"secret" required:"true" minBytes:"1" maxBytes:"2048" secret:"true"`
	// Name is for people, such as billing.
	Name string `json:"name" required:"true" maxBytes:"128"`
	// Scopes are what the key may do. The default is everything.
	Scopes []string `json:"scopes,omitzero" minItems:"1" maxItems:"6" enum:"records:read,records:write,usage:read,events:read,webhooks:write,admin:tenant"`
	// ExpiresAt is when the key stops working. The default is never.
	ExpiresAt *Time `json:"expiresAt,omitzero"`
}

// SourceSetup is a source. Its field enabled concerns the first destination only.
type SourceSetup struct {
	// Provider is who sends the webhooks, such as stripe.
	Provider string `json:"provider" required:"true" format:"slug"`
	// Name tells the sources of one provider apart. The default is default.
	Name string `json:"name,omitzero" format:"slug"`
	// Secrets are the provider's. Those that the source lacks are added, and none is removed.
	Secrets []string `json:"secrets,omitzero" maxItems:"8" minBytes:"1" maxBytes:"2048" secret:"true"`
	SigningSetup
	SourceSettings
}

// DestinationSetup is a further destination of a source. A new one needs a callbackUrl.
type DestinationSetup struct {
	// Provider is that of the source.
	Provider string `json:"provider" required:"true" format:"slug"`
	// Source is the name of the source. The default is default.
	Source string `json:"source,omitzero" format:"slug"`
	// Name tells the destinations of a source apart.
	Name string `json:"name" required:"true" format:"slug"`
	SigningSetup
	DestinationSettings
}

// SigningSetup supplies the secret that signs a destination's deliveries.
type SigningSetup struct {
	// SigningSecret is whsec_ and 24 to 64 random bytes in base64. It replaces another one. Without it, a new destination gets a
	// random secret that is not shown.
	SigningSecret string `json:"signingSecret,omitzero" minBytes:"1" maxBytes:"2048" secret:"true"`
	// OverlapSeconds is for how long a replaced secret signs, too. The default is a day.
	OverlapSeconds *int64 `json:"overlapSeconds,omitzero" maximum:"604800"`
}

// SetupResult says what a Setup has changed, or would change.
type SetupResult struct {
	// Name is the name as the cluster spells it, such as stripe/default for a source.
	Name string `json:"name"`
	// Action is create, update or none.
	Action string `json:"action" enum:"create,update,none"`
	// Changes are the fields that differ.
	Changes []SetupChange `json:"changes"`
	// Notes say what is left for a person to do. Their words may change.
	Notes []string `json:"notes,omitzero"`
	// Available is how many more of this kind could be created before the request, if the action is create.
	Available int64 `json:"available,omitzero"`
	// KeyID is the id of the API key, if the request names one that existed before.
	KeyID string `json:"keyId,omitzero"`
	// Extras are what the thing has beyond the request. They stay as they are.
	Extras []SetupExtra `json:"extras,omitzero"`
}

// SetupExtra is something that a Setup does not mention: a setting that differs from its default, a tenant's valid API key or source,
// or a source's further destination or secret.
type SetupExtra struct {
	// Kind says which of those it is.
	Kind string `json:"kind" enum:"setting,key,source,destination,secret"`
	// Name is the name of the setting's field, or of the thing.
	Name string `json:"name,omitzero"`
	// ID is the id of an API key or a secret.
	ID string `json:"id,omitzero"`
}

// SetupChange is a field that differs.
type SetupChange struct {
	// Field is its name. The values of a callbackUrl have [redacted] instead of a query, so they may look equal.
	Field string `json:"field"`
	// Before is the earlier value as JSON. A new thing, a secret and a field that was not set have none.
	Before string `json:"before,omitzero"`
	// After is the new value as JSON. A secret has none, and neither has a limit that is removed.
	After string `json:"after,omitzero"`
}
