package types

// Tenant is a customer of the cluster. Its records, keys, sources and events are invisible to other tenants.
type Tenant struct {
	// ID identifies the tenant. It can be used in place of the slug.
	ID string `json:"id"`
	// Slug identifies the tenant in paths. It never changes.
	Slug string `json:"slug"`
	// Name is a label for people, such as Blue Bikes.
	Name string `json:"name"`
	// Plan names the plan that limits the tenant.
	Plan string `json:"plan"`
	// Status says whether the tenant is active, or was suspended by an admin.
	Status string `json:"status" enum:"active,suspended"`
	// MonthlyClaims limits the locks that are granted per calendar month. With 0, the plan's limit applies.
	MonthlyClaims int64 `json:"monthlyClaims"`
	// PayloadPolicy is what the cluster keeps of the payloads of delivered events.
	PayloadPolicy string `json:"payloadPolicy" enum:"metadata_only,redacted_payload,raw_debug_window,replay_window"`
	// AuditKeys has the value `hashed` if new audit entries hold an HMAC of a record's key, instead of the key itself.
	// Otherwise the field is absent. For tenants that are created at feature level 6 or later, the initial value is
	// `hashed`.
	AuditKeys string `json:"auditKeys,omitzero" enum:"hashed"`
	// CreatedAt is when the tenant was created.
	CreatedAt Time `json:"createdAt"`
	// Usage is what the tenant has used this month. In a list of tenants, it is present only with usage=true.
	Usage *MonthUsage `json:"usage,omitzero"`
}

// TenantQuery selects a page of the tenants.
type TenantQuery struct {
	// Usage adds what each tenant has used this month.
	Usage bool `json:"usage,omitzero"`
	// Q selects the tenants whose slug or name contains this text, ignoring case, or whose id equals it.
	Q string `json:"q,omitzero" maxBytes:"128"`
	// Sort is the order of the tenants. With `created`, which is the default, the oldest tenant comes first. With `claims`,
	// the tenant with the most claims this month comes first. That order can change between the requests for two pages: a
	// tenant that moves up past the cursor in the meantime appears on neither page.
	Sort string `json:"sort,omitzero" enum:"created,claims"`
	// Limit is the largest number of tenants on the page. By default, all tenants are listed.
	Limit int64 `json:"limit,omitzero" minimum:"1" maximum:"10000"`
	// Cursor is the NextCursor of the previous page. The default is the first page.
	Cursor string `json:"cursor,omitzero" minBytes:"1" maxBytes:"64"`
}

// TenantList is a page of the tenants.
type TenantList struct {
	// Tenants are in the order of the query.
	Tenants []Tenant `json:"tenants"`
	// Total is the number of selected tenants on all pages. It is present only if the request has a limit and at least one
	// tenant is selected.
	Total int64 `json:"total,omitzero"`
	// NextCursor is the Cursor of the next page. It is absent on the last page.
	NextCursor string `json:"nextCursor,omitzero"`
}

// NewTenant creates a tenant. A new tenant is always active.
type NewTenant struct {
	_ struct{} `refuse:"status is not chosen for a new tenant, which is active"`

	// Slug identifies the tenant in paths. It never changes.
	Slug string `json:"slug" required:"true" format:"slug"`
	// Name is a label for people, such as Blue Bikes.
	Name string `json:"name,omitzero" maxBytes:"128"`
	// Plan names the plan that limits the tenant. The default is the plan `unlimited`.
	Plan string `json:"plan,omitzero" format:"slug"`
	// MonthlyClaims limits the locks that are granted per calendar month. With 0, the plan's limit applies.
	MonthlyClaims int64 `json:"monthlyClaims,omitzero" maximum:"9007199254740991"`
	// PayloadPolicy is what the cluster keeps of the payloads of delivered events. The default is replay_window, which keeps
	// the payloads for seven days. If the cluster's feature level is below 6, a request with this field is refused, and new
	// tenants get the policy metadata_only.
	PayloadPolicy string `json:"payloadPolicy,omitzero" enum:"metadata_only,redacted_payload,raw_debug_window,replay_window"`
}

// TenantChange changes a tenant. A field that is absent keeps its value.
type TenantChange struct {
	_ struct{} `refuse:"slug cannot be changed"`

	// Name is a label for people, such as Blue Bikes.
	Name *string `json:"name,omitzero" maxBytes:"128"`
	// Plan names the plan that limits the tenant.
	Plan *string `json:"plan,omitzero" format:"slug"`
	// Status suspends the tenant, or makes it active again.
	Status *string `json:"status,omitzero" enum:"active,suspended"`
	// MonthlyClaims limits the locks that are granted per calendar month. With 0, the plan's limit applies.
	MonthlyClaims *int64 `json:"monthlyClaims,omitzero" maximum:"9007199254740991"`
	// PayloadPolicy is what the cluster keeps of the payloads of delivered events.
	PayloadPolicy *string `json:"payloadPolicy,omitzero" enum:"metadata_only,redacted_payload,raw_debug_window,replay_window"`
	// AuditKeys says whether new audit entries hold the key of a record, or an HMAC of that key. Older entries are not
	// changed. This field needs feature level 6.
	AuditKeys *string `json:"auditKeys,omitzero" enum:"plain,hashed"`
}
