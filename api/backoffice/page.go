package backoffice

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // the container image has no zone files
	"unicode/utf8"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
)

// page is what a page's template shows as .Page. A redirect or noContent is sent instead of a page, and nothing after sent.
type page any

// redirect is the path of the page to show next, as after an action.
type redirect string

// noContent leaves the page as it is.
type noContent struct{}

// sent says that the API has sent the response itself.
type sent struct{}

// pageRow is a row of the table of pages.
type pageRow struct {
	// pattern is that of http.ServeMux. Pages of a tenant begin with ofTenant; all other pages are for the admin.
	pattern string
	// template is a file in templates. It defines "title" and "main".
	template string
	// menu is the page's name in the navigation, and in lower case its icon. "" leaves it out.
	menu string
	// under is the menu that the page belongs to, if it has another template.
	under string
	// needs is the scope without which the API refuses the page. The navigation leaves it out for such keys.
	needs string
	// live is how often the page asks for changes. 0 is never.
	live time.Duration
	show func(ctx context.Context, v *visit) (page, error)
	// fields are the names, between spaces, without which a posted form is refused.
	fields string
	// result is set if the form may have the result of a record, and so be large.
	result bool
	// shared pages are for everybody who has signed in, and open ones for everybody else, too.
	shared, open bool
	// operator pages are for the operator token, too.
	operator bool
	// ownView pages show what this node knows, so they need no leader.
	ownView bool
}

// ofTenant is where the pages of a tenant begin.
const ofTenant = root + "/t/{tenant}"

// pages is the table of all pages. Its order is that of the navigation.
var pages = []pageRow{
	{pattern: "GET " + ofTenant, template: "overview.html", menu: "Overview", needs: "usage:read", live: 10 * time.Second, show: overview},
	{pattern: "GET " + ofTenant + "/records", template: "records.html", menu: "Records", needs: "records:read", live: 10 * time.Second, show: records},
	{pattern: "GET " + ofTenant + "/record", template: "record.html", under: "Records", live: 10 * time.Second, show: record},
	{pattern: "POST " + ofTenant + "/records", template: "record.html", under: "Records", live: 10 * time.Second, show: changeRecord, fields: "do scope key state", result: true},
	{pattern: "GET " + ofTenant + "/search", template: "search.html", show: search},
	{pattern: "GET " + ofTenant + "/events", template: "events.html", menu: "Events", needs: "events:read", live: 10 * time.Second, show: events},
	{pattern: "GET " + ofTenant + "/events/{event}", template: "events.html", live: 2 * time.Second, show: event},
	{pattern: "POST " + ofTenant + "/events/{event}/replay", show: replayEvent},
	{pattern: "GET " + ofTenant + "/events/{event}/ignore", template: "question.html", show: askToIgnore},
	{pattern: "POST " + ofTenant + "/events/{event}/ignore", show: ignoreEvent},
	{pattern: "GET " + ofTenant + "/events/{event}/forget", template: "question.html", show: askToForget},
	{pattern: "POST " + ofTenant + "/events/{event}/forget", show: forgetEvent},
	{pattern: "GET " + ofTenant + "/events/{event}/erase", template: "question.html", show: askToErase},
	{pattern: "POST " + ofTenant + "/events/{event}/erase", show: eraseEvent},
	{pattern: "GET " + ofTenant + "/replays", template: "question.html", show: askToReplay},
	{pattern: "POST " + ofTenant + "/replays", show: replayEvents},
	{pattern: "GET " + ofTenant + "/ignores", template: "question.html", show: askToIgnoreAll},
	{pattern: "POST " + ofTenant + "/ignores", show: ignoreEvents},

	{pattern: "GET " + ofTenant + "/sources", template: "sources.html", menu: "Sources", needs: "webhooks:write", live: 10 * time.Second, show: listSources},
	{pattern: "POST " + ofTenant + "/sources", show: keepPayloads, fields: "policy"},
	{pattern: "GET " + ofTenant + "/sources/new", template: "sources.html", show: newSource},
	{pattern: "POST " + ofTenant + "/sources/new", template: "sources.html", show: createSource, fields: "secret"},
	{pattern: "GET " + ofTenant + "/sources/{source}", template: "sources.html", live: 10 * time.Second, show: showSource},
	{pattern: "POST " + ofTenant + "/sources/{source}/test", template: "sources.html", show: testSource},
	{pattern: "POST " + ofTenant + "/sources/{source}/on", show: enableSource},
	{pattern: "POST " + ofTenant + "/sources/{source}/retry", show: retryNow},
	{pattern: "GET " + ofTenant + "/sources/{source}/{action}", template: "question.html", under: "Sources", show: actOnSource},
	{pattern: "POST " + ofTenant + "/sources/{source}/{action}", template: "question.html", under: "Sources", show: actOnSource},
	{pattern: "GET " + ofTenant + "/sources/{source}/destinations/{destination}", template: "sources.html", live: 10 * time.Second, show: showSource},
	{pattern: "POST " + ofTenant + "/sources/{source}/destinations/{destination}/on", show: enableSource},
	{pattern: "POST " + ofTenant + "/sources/{source}/destinations/{destination}/retry", show: retryNow},
	{pattern: "GET " + ofTenant + "/sources/{source}/destinations/{destination}/{action}", template: "question.html", under: "Sources", show: actOnSource},
	{pattern: "POST " + ofTenant + "/sources/{source}/destinations/{destination}/{action}", template: "question.html", under: "Sources", show: actOnSource},

	{pattern: "GET " + ofTenant + "/keys", template: "keys.html", menu: "Keys", needs: "admin:tenant", show: listKeys},
	{pattern: "GET " + ofTenant + "/keys/new", template: "keys.html", show: newKey},
	{pattern: "POST " + ofTenant + "/keys/new", template: "keys.html", show: createKey, fields: "name"},
	{pattern: "GET " + ofTenant + "/keys/{key}/revoke", template: "question.html", show: askToRevoke},
	{pattern: "POST " + ofTenant + "/keys/{key}/revoke", show: revokeKey},
	{pattern: "GET " + ofTenant + "/links/{link}/revoke", template: "question.html", show: askToRevokeLink},
	{pattern: "POST " + ofTenant + "/links/{link}/revoke", show: revokeLink},
	{pattern: "GET " + ofTenant + "/key", template: "own-key.html", show: ownKey},

	{pattern: "GET " + tenantsPath + "/menu", template: "tenants.html", show: searchTenantMenu},
	{pattern: "GET " + tenantsPath, template: "tenants.html", menu: "Tenants", live: 10 * time.Second, show: listTenants},
	{pattern: "GET " + tenantsPath + "/new", template: "tenant-new.html", under: "Tenants", show: newTenant},
	{pattern: "POST " + tenantsPath + "/new", template: "tenant-new.html", under: "Tenants", show: createTenant, fields: "slug plan"},
	{pattern: "GET " + tenantPath + "{slug}", template: "tenant.html", under: "Tenants", show: showTenant},
	{pattern: "POST " + tenantPath + "{slug}", template: "tenant.html", under: "Tenants", show: createLink, fields: "name"},
	{pattern: "GET " + tenantPath + "{slug}/plan", template: "question.html", under: "Tenants", show: askToChangePlan},
	{pattern: "POST " + tenantPath + "{slug}/plan", show: changePlan},
	{pattern: "GET " + tenantPath + "{slug}/suspend", template: "question.html", under: "Tenants", show: askToSuspend},
	{pattern: "POST " + tenantPath + "{slug}/suspend", show: suspendTenant},
	{pattern: "POST " + tenantPath + "{slug}/resume", show: resumeTenant},
	{pattern: "GET " + plansPath, template: "plans.html", under: "Tenants", show: listPlans},
	{pattern: "GET " + plansPath + "/new", template: "plan.html", under: "Tenants", show: showPlan},
	{pattern: "POST " + plansPath + "/new", template: "plan.html", under: "Tenants", show: savePlan},
	{pattern: "GET " + planPath + "{plan}", template: "plan.html", under: "Tenants", show: showPlan},
	{pattern: "POST " + planPath + "{plan}", template: "plan.html", under: "Tenants", show: savePlan},
	{pattern: "GET " + planPath + "{plan}/delete", template: "question.html", under: "Tenants", show: askToDeletePlan},
	{pattern: "POST " + planPath + "{plan}/delete", show: deletePlan},

	{pattern: "GET " + clusterPath, template: "cluster.html", menu: "Cluster", live: 2 * time.Second, show: cluster, ownView: true, operator: true},
	{pattern: "POST " + clusterPath + "/leader", template: "cluster.html", show: moveLeader, fields: "node"},
	{pattern: "POST " + clusterPath + "/promote", template: "cluster.html", show: promoteNode, fields: "node"},
	{pattern: "GET " + clusterPath + "/remove/{node}", template: "remove-node.html", show: askRemoval},
	{pattern: "POST " + clusterPath + "/remove/{node}", template: "remove-node.html", show: removeNode, fields: "name"},
	{pattern: "GET " + clusterPath + "/backup", template: "cluster.html", show: backup},
	{pattern: "GET " + auditPath, template: "audit.html", menu: "Audit", show: audit},
	{pattern: "GET " + auditPath + ".csv", template: "audit.html", show: auditFile},

	{pattern: "GET " + root, show: home, shared: true},
	{pattern: "GET " + root + "/session", show: func(context.Context, *visit) (page, error) { return noContent{}, nil }, shared: true},
	{pattern: "GET /{$}", template: "node.html", show: showNode, open: true},
	{pattern: "POST " + root + "/sign-in", template: "sign-in.html", show: signIn, fields: "key", open: true},
	{pattern: "GET " + linkPath + "{link}", template: "link.html", show: showLink, open: true},
	{pattern: "POST " + linkPath + "{link}", template: "link.html", show: useLink, open: true},
	{pattern: "POST " + root + "/sign-out", template: "signed-out.html", show: signOut, open: true},
	{pattern: "/", show: func(context.Context, *visit) (page, error) { return nil, errNotFound }, shared: true},
}

var (
	errNotFound  = errors.New("there is no such page")
	errSignedOut = errors.New("nobody is signed in")
)

// visit is one request for a page, and what the templates know.
type visit struct {
	// api calls /v1 as the person who is signed in. On a tenant's page, its calls are about that tenant.
	api     *client.Client
	b       *Backoffice
	w       http.ResponseWriter
	r       *http.Request
	row     *pageRow
	session *session
	// layout is the part of the template that a script gets, see replace.
	layout string
	// warnings are nil until Warnings has asked for them.
	warnings []warningRow
	// failingSources is set by Warnings.
	failingSources int64

	// Page is what the page's function has returned.
	Page page
	// NotSaved is why the form on the page was refused. It may be nil.
	NotSaved *types.Problem
	// Who is signed in. It is nil on a page without a session.
	Who *types.Whoami
	// Tenant is the one that the page is about. On a page about the cluster, the navigation leads to it. It may be nil.
	Tenant *types.Tenant
	// TenantMenu is nil unless the admin is signed in.
	TenantMenu *tenantMenu
	// Zone is that of the visitor. Show times by Time.
	Zone *time.Location
	// Live is how often the page asks for changes. A page may change it.
	Live time.Duration
	// LiveURL is where it asks. The default is the address of the page, with its filters.
	LiveURL string
}

// handler serves a row of the table.
func (b *Backoffice) handler(row *pageRow) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		v := &visit{b: b, w: w, r: r, row: row, api: b.api, Live: row.live, LiveURL: r.URL.RequestURI(), Zone: zoneOf(r)}
		shown, err := v.show()
		if err != nil {
			v.fail(err)
			return
		}
		v.send(http.StatusOK, row.template, shown)
	})
}

// show runs the page's function, as the person who is signed in.
func (v *visit) show() (page, error) {
	if s, ok := v.b.session(v.r); ok && !v.row.open {
		v.session = s
	}
	done, formErr := v.readForm() // told after enter, on a page that has the navigation
	defer done()
	if err := v.b.origins.Check(v.r); err != nil {
		return nil, errOtherSite
	}
	ctx := v.r.Context()
	if !v.row.open {
		if v.session == nil {
			return nil, errSignedOut
		}
		ctx = v.as(v.session)
		if err := v.enter(ctx); err != nil {
			return nil, err
		}
	}
	if err := cmp.Or(formErr, v.need(strings.Fields(v.row.fields)...)); err != nil {
		return nil, err
	}
	return v.row.show(ctx, v)
}

// as returns a context in which the page calls the API as the person of the session.
func (v *visit) as(s *session) context.Context {
	return withVisitor(v.r.Context(), &visitor{request: v.r, caller: &s.Caller})
}

// errOtherSite refuses a form of another site.
var errOtherSite = errors.New("another site has sent this form")

// enter finds out what the session may see. A page that it may not see is not found.
func (v *visit) enter(ctx context.Context) (err error) {
	if v.Who, err = v.api.Whoami(ctx); err != nil {
		return err
	}
	if !v.poll() {
		defer v.b.keep(v.w, v.r, v.session) // with the recent tenants
	}
	slug := v.r.PathValue("tenant")
	if v.Who.Role == "admin" {
		return v.enterAsAdmin(ctx, cmp.Or(slug, v.r.PathValue("slug")))
	}
	if v.ReadOnly() {
		if !v.row.operator && !v.row.shared {
			return &client.Error{Problem: types.Problem{Status: http.StatusForbidden, Title: "This needs the admin token.",
				Detail: "The operator token only opens the Cluster page."}}
		}
		return nil
	}
	v.Tenant = v.Who.Tenant
	if slug != v.Tenant.Slug && (slug != "" || !v.row.shared) {
		return errNotFound
	}
	return nil
}

// ReadOnly reports whether the visitor has signed in with the operator token.
func (v *visit) ReadOnly() bool { return v.Who.Role == "operator" }

// enterAsAdmin finds the tenant of the navigation. slug is that in the path, or "".
func (v *visit) enterAsAdmin(ctx context.Context, slug string) (err error) {
	if slug != "" {
		v.api = v.api.ForTenant(slug)
		var t *types.Tenant
		if t, err = v.api.Tenant(ctx); err == nil {
			v.Tenant = t
		} else if client.CodeOf(err) != "unknown_tenant" {
			return err
		}
	}
	if v.poll() { // which has no menu of tenants
		return err
	}
	if err := v.fillTenantMenu(ctx); err != nil && !v.row.ownView {
		return err
	}
	v.noteTenant()
	return err
}

// patience is how long a page that needs no leader waits for what its navigation shows.
const patience = time.Second

// poll reports whether the page asks for changes by itself. That is no click, and gets only the content of the page.
func (v *visit) poll() bool { return v.r.Header.Get("Syllecta-Poll") != "" }

// part returns the id of the element that a poll is for, if its template defines it as live-ID. Such a part can ask more often than
// the page. For the page itself, part returns "".
func (v *visit) part() string {
	id := v.r.Header.Get("Syllecta-Poll")
	if set := templates()[v.row.template]; id == "" || set == nil || set.Lookup("live-"+id) == nil {
		return ""
	}
	return id
}

// fromScript reports whether htmx has sent the request, and puts the response into the page that is there.
func (v *visit) fromScript() bool { return v.r.Header.Get("HX-Request") != "" }

// send renders a page.
func (v *visit) send(status int, template string, shown page) {
	switch to := shown.(type) {
	case redirect:
		http.Redirect(v.w, v.r, string(to), http.StatusSeeOther)
		return
	case noContent:
		v.w.WriteHeader(http.StatusNoContent)
		return
	case sent:
		return
	}
	v.Page = shown
	layout := "page"
	switch {
	case v.Who == nil && v.fromScript():
		layout = "dialog"
		if v.row.template != "sign-in.html" { // over the page that is there, so that its forms keep what was typed
			v.w.Header().Set("HX-Retarget", "body")
			v.w.Header().Set("HX-Reswap", "beforeend")
		}
	case v.Who == nil:
		layout = "door"
	case v.layout != "":
		layout = v.layout
	case v.inPlace():
		layout = "not-saved"
	case template == "question.html" && v.fromScript():
		layout = "question" // a dialog over the page that has the button
	case v.part() != "":
		layout = "live-" + v.part()
	case v.poll():
		layout = "poll"
	}
	var out bytes.Buffer
	if err := templates()[template].ExecuteTemplate(&out, layout, v); err != nil {
		panic(err) // the server logs it, with the request's id
	}
	h := v.w.Header()
	if v.poll() && status == http.StatusOK {
		sum := sha256.Sum256(out.Bytes())
		tag := `"` + hex.EncodeToString(sum[:8]) + `"`
		h.Set("ETag", tag)
		if v.r.Header.Get("If-None-Match") == tag {
			v.w.WriteHeader(http.StatusNotModified)
			return
		}
	}
	h.Set("Content-Type", "text/html; charset=utf-8")
	body := withControlsShown(out.Bytes())
	// Only responses to POST show secrets. They stay uncompressed, because their size could give the secret away (BREACH).
	if v.r.Method == http.MethodGet && negotiateGzip(h, v.r) {
		body = compress(body)
	}
	h.Set("Content-Length", strconv.Itoa(len(body)))
	v.w.WriteHeader(status)
	v.w.Write(body)
}

// problem is an error as a page shows it.
type problem struct {
	types.Problem
	// Next is where the visitor wanted to go.
	Next string
	// Cluster says which nodes are away, if there is no leader. Only the admin sees it.
	Cluster *clusterPage
}

// fail shows why there is no page. It is the one place that renders errors.
func (v *visit) fail(err error) {
	if v.part() != "" { // the page asks, too, and then says why
		v.w.WriteHeader(http.StatusNoContent)
		return
	}
	p := problem{Next: localPath(cmp.Or(v.r.PostFormValue("next"), v.r.URL.RequestURI()))}
	var refusal *client.Error
	if errors.As(err, &refusal) {
		p.Problem = refusal.Problem
	}
	status, template := p.Status, "problem.html"
	switch {
	case errors.Is(err, errSignedOut), p.Code == "invalid_api_key":
		v.Who, status, template = nil, http.StatusForbidden, "sign-in.html"
		if v.session != nil {
			v.b.end(v.w, v.r)
		}
	case v.row.template == "sign-in.html" && status != 0:
		template = "sign-in.html"
	case errors.Is(err, errLinkEnded):
		status, template = http.StatusGone, "link-ended.html"
	case errors.Is(err, errOtherSite):
		status, p.Title = http.StatusForbidden, "Another site has sent this form."
	case errors.Is(err, errNotFound), status == http.StatusNotFound, errors.Is(err, fs.ErrInvalid): // the client refuses an id such as ".."
		status, template = http.StatusNotFound, "not-found.html"
	case p.Code == "forbidden":
		p.Title = "Your key does not allow this."
	case p.Code == "no_leader":
		v.Live, template = 2*time.Second, "no-leader.html"
		if v.session != nil {
			if c, err := v.b.api.Cluster(v.as(v.session)); err == nil {
				p.Cluster = v.pageOf(c)
			}
		}
	case status == 0 && !utf8.ValidString(fmt.Sprint(v.r.URL.Query())): // no request to the API can be made of it
		status, p.Title, p.Detail = http.StatusBadRequest, "This address is malformed.", "Its query is not UTF-8."
	case status == 0:
		status, p.Title, p.Detail = http.StatusInternalServerError, "This page could not be made.", err.Error()
	}
	if v.inPlace() {
		v.NotSaved = &types.Problem{Detail: cmp.Or(p.Detail, err.Error()), RequestID: p.RequestID}
	}
	v.send(status, template, p)
}

// formAgain shows a form with what was typed, and why it was refused.
func (v *visit) formAgain(form page, err error) (page, error) {
	var refusal *client.Error
	if !errors.As(err, &refusal) {
		return nil, err
	}
	v.NotSaved = &refusal.Problem
	v.send(refusal.Status, v.row.template, form)
	return sent{}, nil
}

// badInput refuses a form of which no request to the API can be made.
func badInput(detail string) error {
	return &client.Error{Problem: types.Problem{Status: http.StatusBadRequest, Detail: detail}}
}

// question is asked before an action that has consequences. The form posts to the address of the question.
type question struct {
	Title, Text string
	// Verb names the action on its button. "" means that nothing can be done. Bad is set if the action takes something away.
	Verb string
	Bad  bool
	// Back is the page from which the visitor came.
	Back string
	// Inputs are what the action needs to know.
	Inputs []input
}

// Path returns the address of a page of the tenant, such as that of "events".
func (v *visit) Path(parts ...string) string {
	return strings.Join(append([]string{root, "t", v.Tenant.Slug}, parts...), "/")
}

// menuItem is a link of the navigation.
type menuItem struct {
	Name, Icon, Path string
	Current          bool
	// Count is how many things need a look there, and Kind says what is wrong with them. Only the link to the cluster has Nodes.
	Count int64
	Kind  string
	Nodes *nodeSquares
}

// Menu returns the pages of the tenant. A key that opens none of them has a page about itself.
func (v *visit) Menu() []menuItem {
	items := v.menu(true)
	if len(items) == 0 && v.Tenant != nil {
		return []menuItem{{Name: "This key", Icon: "keys", Path: v.Path("key"), Current: v.row.template == "own-key.html"}}
	}
	return items
}

// AdminMenu returns the pages that are about no tenant.
func (v *visit) AdminMenu() []menuItem {
	if v.Who.Role != "admin" && !v.ReadOnly() {
		return nil
	}
	return v.menu(false)
}

func (v *visit) menu(ofATenant bool) (items []menuItem) {
	for i := range v.b.pages {
		row := &v.b.pages[i]
		path := strings.TrimPrefix(row.pattern, "GET ")
		if row.menu == "" || !v.allows(row.needs) || strings.HasPrefix(path, ofTenant) != ofATenant || ofATenant && v.Tenant == nil {
			continue
		}
		if v.ReadOnly() && !row.operator {
			continue
		}
		if ofATenant {
			path = strings.Replace(path, "{tenant}", v.Tenant.Slug, 1)
		}
		items = append(items, v.marked(menuItem{Name: row.menu, Icon: strings.ToLower(row.menu), Path: path, Current: row.template == v.row.template || row.menu == v.row.under}))
	}
	return items
}

// allows reports whether the key or link of the visitor has a scope. The admin may do everything. The API checks it again.
func (v *visit) allows(scope string) bool {
	return scope == "" || v.Who.Key == nil || slices.Contains(v.Who.Key.Scopes, scope) || slices.Contains(v.Who.Key.Scopes, "*")
}

// Theme returns what the visitor has chosen: light, dark, or "" for that of the system.
func (v *visit) Theme() string {
	if c, err := v.r.Cookie("syllecta-theme"); err == nil && (c.Value == "light" || c.Value == "dark") {
		return c.Value
	}
	return ""
}

// zoneOf returns the zone that app.js has found out, or UTC.
func zoneOf(r *http.Request) *time.Location {
	if c, err := r.Cookie("syllecta-zone"); err == nil && len(c.Value) < 64 && c.Value != "Local" {
		if zone, err := time.LoadLocation(c.Value); err == nil {
			return zone
		}
	}
	return time.UTC
}
