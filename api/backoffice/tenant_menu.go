package backoffice

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
)

// menuTenants is how many tenants a menu names.
const menuTenants = 8

// tenantMenu has a few tenants that the admin can go to. A search finds the others.
type tenantMenu struct {
	Slugs []string
	// Q is the search text, and Total the number of tenants that match it.
	Q     string
	Total int64
}

// More reports whether the menu leaves tenants out.
func (m *tenantMenu) More() bool { return m.Total > int64(len(m.Slugs)) }

// findTenants returns the first tenants whose slug or name contains q. A tenant with exactly that slug comes first.
func (v *visit) findTenants(ctx context.Context, q string) (*tenantMenu, error) {
	m := &tenantMenu{Q: strings.TrimSpace(q)}
	list, err := v.b.api.Tenants(ctx, types.TenantQuery{Q: m.Q, Limit: menuTenants})
	if err != nil {
		return nil, err
	}
	m.Total = list.Total
	for i := range list.Tenants {
		m.Slugs = append(m.Slugs, list.Tenants[i].Slug)
	}
	if m.Q != "" && m.Total > 1 {
		if t, err := v.b.api.ForTenant(strings.ToLower(m.Q)).Tenant(ctx); err == nil {
			m.Slugs = inFront([]string{t.Slug}, m.Slugs)
		}
	}
	return m, nil
}

// inFront joins two lists of slugs without duplicates, up to menuTenants entries.
func inFront(first, others []string) (all []string) {
	for _, slug := range slices.Concat(first, others) {
		if len(all) < menuTenants && !slices.Contains(all, slug) {
			all = append(all, slug)
		}
	}
	return all
}

// fillTenantMenu fills the menu with the oldest tenants. noteTenant later puts the recently visited tenants in front.
//
// If the page belongs to no tenant, fillTenantMenu also picks a tenant for the navigation. It prefers the tenant of the page
// that the admin came from, so that each browser tab keeps its own tenant. Its second choice is the most recently visited
// tenant.
func (v *visit) fillTenantMenu(ctx context.Context) (err error) {
	if v.row.ownView {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, navigationTimeout)
		defer cancel()
	}
	if v.TenantMenu, err = v.findTenants(ctx, ""); err != nil {
		return err
	}
	if v.Tenant != nil {
		return nil
	}

	candidates := inFront(v.cameFrom(), slices.Concat(v.session.Recent, v.TenantMenu.Slugs))
	for _, slug := range candidates {
		t, err := v.b.api.ForTenant(slug).Tenant(ctx)
		if err == nil {
			v.Tenant = t
			return nil
		}
		if client.CodeOf(err) != "unknown_tenant" { // a recent tenant may be gone, for example after a restore
			return err
		}
	}
	return nil
}

// cameFrom returns the slug of the tenant whose page is the request's Referer, if the session has visited that tenant
// recently. The slice has at most one element.
func (v *visit) cameFrom() []string {
	from, err := url.Parse(v.r.Referer())
	if err != nil {
		return nil
	}
	rest, ok := strings.CutPrefix(from.Path, root+"/t/")
	if slug, _, _ := strings.Cut(rest, "/"); ok && slices.Contains(v.session.Recent, slug) {
		return []string{slug}
	}
	return nil
}

// noteTenant records the tenant that the navigation shows as the most recently visited one. Call saveSession afterwards.
func (v *visit) noteTenant() {
	if v.TenantMenu != nil && v.Tenant != nil {
		v.session.Recent = inFront([]string{v.Tenant.Slug}, v.session.Recent)
		v.TenantMenu.Slugs = inFront(v.session.Recent, v.TenantMenu.Slugs)
	}
}

// searchTenantMenu shows the matching tenants in the menu while the admin types a search text.
func searchTenantMenu(ctx context.Context, v *visit) (page, error) {
	q := strings.TrimSpace(v.r.FormValue("q"))
	if !v.fromScript() || v.poll() {
		return redirect(tenantsPath + "?" + url.Values{"q": {q}}.Encode()), nil
	}
	if q != "" {
		found, err := v.findTenants(ctx, q)
		if err != nil {
			return nil, err
		}
		v.TenantMenu = found
	}
	v.layout = "tenant-links"
	return nil, nil
}
