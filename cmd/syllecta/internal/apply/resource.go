package apply

import (
	"cmp"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/api/types"
)

// resource is one table of the TOML file that is being applied: a plan, a tenant, an API key, a source or a destination.
type resource struct {
	kind   string
	path   string    // in the file, such as tenants[0].keys[1]
	parent *resource // the tenant or the source; nil for a plan or a tenant
	fields any       // a *tenant, or a pointer to the struct for this kind in package types
	// faulty lists the fields for which a fault (a mistake in the file) has been recorded. Requests leave these fields out.
	faulty  []string
	planned *types.SetupResult // the result of the dry run; nil if the dry run was refused
}

// tenant has the fields of a tenant's table.
type tenant struct {
	Slug string `json:"slug" required:"true"`
	types.TenantChange
}

// siblings identifies the resources of one kind within one tenant or source, or at the top of the file.
type siblings struct {
	parent *resource
	kind   string
}

// placeholder stands in for a required field that is faulty, so that the cluster checks the other fields.
const placeholder = "faulty-field"

// drop leaves a field out of all further requests. It returns false if the resource has no such field.
func (t *resource) drop(name string) bool {
	f, known := fieldsOf(reflect.ValueOf(t.fields).Elem())[name]
	if !known {
		return false
	}
	f.value.SetZero()
	if f.required {
		f.value.SetString(placeholder)
	}
	t.faulty = append(t.faulty, name)
	return true
}

// followsFromKnownFault reports whether an error response only describes the consequence of a fault that is already known.
// No code says which field is wrong, so it relies on the text, which begins with the field's name.
func (t *resource) followsFromKnownFault(code, text string) bool {
	switch {
	case t.parent != nil && strings.HasPrefix(text, "tenant "):
		return true // The tenant's own dry run has reported this fault.
	case t.kind == "destination" && strings.HasPrefix(text, "provider "):
		return true // The source's own dry run has reported this fault.
	case t.kind == "key" && !t.parent.hasName() && code == "conflict":
		return true // The key seems to belong to another tenant only because its tenant's slug is faulty.
	}
	text = quotedValue.ReplaceAllString(text, "")
	return slices.ContainsFunc(t.faulty, func(field string) bool { return strings.Contains(text, field) })
}

// quotedValue matches a rejected value in the text of an error. Such a value may happen to contain the name of a field.
var quotedValue = regexp.MustCompile(`"(\\.|[^"\\])*"`)

// request returns the request that sets up the resource.
func (t *resource) request(dryRun bool) (r types.Setup) {
	if t.parent != nil {
		r.Tenant = t.parent.request(dryRun).Tenant
	}
	switch fields := t.fields.(type) {
	case *types.PlanSetup:
		r.Plan = fields
	case *tenant:
		r.Tenant = fields.Slug
		r.Settings = &fields.TenantChange
	case *types.KeySetup:
		r.Key = fields
	case *types.SourceSetup:
		r.Source = fields
	case *types.DestinationSetup:
		own := *fields
		source := t.parent.fields.(*types.SourceSetup)
		own.Provider = source.Provider
		own.Source = source.Name
		own.Enabled = cmp.Or(own.Enabled, source.Enabled)
		r.Destination = &own
	}
	r.DryRun = dryRun
	return r
}

// inWordsOfFile rewrites the detail text of an error response, so that the text calls a field by the name that it has in the
// TOML file.
func (t *resource) inWordsOfFile(detail string) string {
	if t.kind != "tenant" {
		return strings.TrimPrefix(detail, t.kind+".")
	}
	if rest, ok := strings.CutPrefix(detail, "tenant "); ok {
		return "slug " + rest
	}
	return strings.TrimPrefix(detail, "settings.")
}

// name returns the name that distinguishes the resource from its siblings.
func (t *resource) name() string {
	if t.planned != nil {
		return t.planned.Name
	}
	if source, ok := t.fields.(*types.SourceSetup); ok {
		return strings.ToLower(source.Provider) + "/" + cmp.Or(source.Name, "default")
	}
	fields := fieldsOf(reflect.ValueOf(t.fields).Elem())
	if t.kind == "tenant" {
		return fields["slug"].value.String()
	}
	return fields["name"].value.String()
}

// hasName reports whether the file gives the resource a valid name.
func (t *resource) hasName() bool {
	return !strings.Contains(t.name(), placeholder) && (t.kind != "source" || !slices.Contains(t.faulty, "name"))
}

// label returns the resource's name, preceded by the names of its tenant and source.
func (t *resource) label() string {
	if t.parent == nil {
		return t.name()
	}
	return t.parent.label() + " " + t.name()
}
