package types

// Tenant is an isolated account in the cluster. Other tenants cannot see its records, API keys, sources or events.
type Tenant struct {
	// ID is the tenant's id. You can use it in place of the slug.
	ID string `json:"id"`
	// Slug is the tenant's short name, used in request paths. It cannot be changed.
	Slug string `json:"slug"`
	// Name is a display name, such as `Blue Bikes`.
	Name string `json:"name"`
	// Plan is the name of the plan that sets the tenant's limits.
	Plan string `json:"plan"`
	// Status says whether the tenant is active, or was suspended by an admin.
	Status string `json:"status" enum:"active,suspended"`
	// MonthlyClaims is the maximum number of locks granted per calendar month. With 0, the plan's limit applies.
	MonthlyClaims int64 `json:"monthlyClaims"`
	// PayloadPolicy is the retention policy for the payloads of delivered events.
	PayloadPolicy string `json:"payloadPolicy" enum:"metadata_only,redacted_payload,raw_debug_window,replay_window"`
	// AuditKeys is `hashed`: new audit entries store an HMAC of a record's key instead of the key itself.
	AuditKeys string `json:"auditKeys,omitzero" enum:"hashed"`
	// CreatedAt is when the tenant was created.
	CreatedAt Time `json:"createdAt"`
	// Usage is the tenant's usage this month. When you list tenants, it is included only with `usage=true`.
	Usage *MonthUsage `json:"usage,omitzero"`
}

// TenantQuery selects a page of the tenants.
type TenantQuery struct {
	// Usage includes each tenant's usage this month.
	Usage bool `json:"usage,omitzero"`
	// Q returns only tenants whose slug or name contains this text, ignoring case, or whose id equals it.
	Q string `json:"q,omitzero" maxBytes:"128"`
	// Sort is the sort order: `created` (the default) for oldest first, or `claims` for the most claims this month first. The
	// `claims` order can change while you page through the list, and a tenant that moves up past the cursor is skipped.
	Sort string `json:"sort,omitzero" enum:"created,claims"`
	// Limit is the maximum number of tenants per page. By default, all tenants are returned.
	Limit int64 `json:"limit,omitzero" minimum:"1" maximum:"10000"`
	// Cursor is the NextCursor from the previous page. Omit it for the first page.
	Cursor string `json:"cursor,omitzero" minBytes:"1" maxBytes:"64"`
}

// TenantList is a page of tenants.
type TenantList struct {
	// Tenants are the tenants, in the requested order.
	Tenants []Tenant `json:"tenants"`
	// Total is the number of matching tenants across all pages. It is present only if you specify `limit` and at least one tenant
	// matches.
	Total int64 `json:"total,omitzero"`
	// NextCursor is the Cursor to pass for the next page. It is omitted on the last page.
	NextCursor string `json:"nextCursor,omitzero"`
}

// NewTenant creates a tenant. A new tenant is always active.
type NewTenant struct {
	_ struct{} `refuse:"status cannot be set, because a new tenant is always active"`

	// Slug is the tenant's short name, used in request paths. It cannot be changed.
	Slug string `json:"slug" required:"true" format:"slug"`
	// Name is a display name, such as `Blue Bikes`.
	Name string `json:"name,omitzero" maxBytes:"128"`
	// Plan is the name of the plan that sets the tenant's limits. The default is `unlimited`.
	Plan string `json:"plan,omitzero" format:"slug"`
	// MonthlyClaims is the maximum number of locks granted per calendar month. With 0, the plan's limit applies.
	MonthlyClaims int64 `json:"monthlyClaims,omitzero" maximum:"9007199254740991"`
	// PayloadPolicy is the retention policy for the payloads of delivered events. The default is `replay_window`, which keeps
	// payloads for seven days.
	PayloadPolicy string `json:"payloadPolicy,omitzero" enum:"metadata_only,redacted_payload,raw_debug_window,replay_window"`
}

// TenantChange changes a tenant. Omitted fields keep their values.
type TenantChange struct {
	_ struct{} `refuse:"slug cannot be changed"`

	// Name is a display name, such as `Blue Bikes`.
	Name *string `json:"name,omitzero" maxBytes:"128"`
	// Plan is the name of the plan that sets the tenant's limits.
	Plan *string `json:"plan,omitzero" format:"slug"`
	// Status suspends or reactivates the tenant.
	Status *string `json:"status,omitzero" enum:"active,suspended"`
	// MonthlyClaims is the maximum number of locks granted per calendar month. With 0, the plan's limit applies.
	MonthlyClaims *int64 `json:"monthlyClaims,omitzero" maximum:"9007199254740991"`
	// PayloadPolicy is the retention policy for the payloads of delivered events.
	PayloadPolicy *string `json:"payloadPolicy,omitzero" enum:"metadata_only,redacted_payload,raw_debug_window,replay_window"`
	// AuditKeys can only be `hashed`, which applies to every tenant.
	AuditKeys *string `json:"auditKeys,omitzero" enum:"hashed"`
}
