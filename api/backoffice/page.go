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
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // the container image has no zone files
	"unicode/utf8"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
)

// page is the data that a page shows. Each page has a function (pageRow.show) that returns this value, and the page's
// template sees it as .Page. No template is rendered if the value has one of the types `redirect`, `noContent` or `sent`.
type page any

// redirect is the path of the page to show next, as after an action.
type redirect string

// noContent responds with status 204, so the browser keeps the current page.
type noContent struct{}

// sent means that the response has already been written.
type sent struct{}

// pageRow is a row of the table of pages.
type pageRow struct {
	// pattern is a pattern of http.ServeMux. The patterns of a tenant's pages begin with ofTenant. All other pages are only
	// for the admin, unless one of the fields `shared`, `open` or `operator` is set.
	pattern string
	// template is a file in templates. It defines "title" and "main".
	template string
	// menu is the page's name in the navigation, or "" if it has no link there. In lower case, it also names the icon.
	menu string
	// under names the navigation link to highlight on this page. It can be empty if the page uses the same template as the
	// page behind that link.
	under string
	// needs is the scope that the API requires for the page. The navigation hides the page from keys without it.
	needs string
	// live is how often the page polls for changes. 0 means never.
	live time.Duration
	show func(ctx context.Context, v *visit) (page, error)
	// fields lists the fields that a posted form must have, separated by spaces.
	fields string
	// labels are the labels of the form's fields, for errors. The page's function may replace them.
	labels labels
	// result is set if the posted form may contain a result to save in a record. Such a form may be large.
	result bool
	// shared is set for a page that any session may see, and open for a page that needs no session.
	shared, open bool
	// operator is set if the operator token opens the page, too.
	operator bool
	// ownView is set if the page shows only this node's own view, and so works without a leader.
	ownView bool
}

// ofTenant is the prefix of the patterns of a tenant's pages.
const ofTenant = root + "/t/{tenant}"

// ofDestination is the prefix of the patterns of a destination's pages.
const ofDestination = ofTenant + "/sources/{source}/destinations/{destination}"

// pages is the table of all pages. Its order is that of the navigation.
var pages = []pageRow{
	{pattern: "GET " + ofTenant, template: "overview.html", show: overview,
		menu: "Overview", needs: "usage:read", live: 10 * time.Second},
	{pattern: "GET " + ofTenant + "/records", template: "records.html", show: records,
		menu: "Records", needs: "records:read", live: 10 * time.Second},
	{pattern: "GET " + ofTenant + "/record", template: "record.html", under: "Records", live: 10 * time.Second, show: record},
	{pattern: "POST " + ofTenant + "/records", template: "record.html", show: changeRecord,
		under: "Records", live: 10 * time.Second, fields: "do scope key state", result: true},
	{pattern: "GET " + ofTenant + "/search", template: "search.html", show: search},

	{pattern: "GET " + ofTenant + "/events", template: "events.html", show: events,
		menu: "Events", needs: "events:read", live: 10 * time.Second},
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

	{pattern: "GET " + ofTenant + "/sources", template: "sources.html", show: listSources,
		menu: "Sources", needs: "webhooks:read", live: 10 * time.Second},
	{pattern: "POST " + ofTenant + "/sources", show: keepPayloads, fields: "policy"},
	{pattern: "GET " + ofTenant + "/sources/new", template: "sources.html", show: newSource},
	{pattern: "POST " + ofTenant + "/sources/new", template: "sources.html", show: createSource, fields: "secret"},
	{pattern: "GET " + ofTenant + "/sources/{source}", template: "sources.html", live: 10 * time.Second, show: showSource},
	{pattern: "POST " + ofTenant + "/sources/{source}/test", template: "sources.html", show: testSource},
	{pattern: "POST " + ofTenant + "/sources/{source}/on", show: enableSource},
	{pattern: "POST " + ofTenant + "/sources/{source}/retry", show: retryNow},
	{pattern: "GET " + ofTenant + "/sources/{source}/{action}", template: "question.html", under: "Sources", show: actOnSource},
	{pattern: "POST " + ofTenant + "/sources/{source}/{action}", template: "question.html", under: "Sources", show: actOnSource},
	{pattern: "GET " + ofDestination, template: "sources.html", live: 10 * time.Second, show: showSource},
	{pattern: "POST " + ofDestination + "/on", show: enableSource},
	{pattern: "POST " + ofDestination + "/retry", show: retryNow},
	{pattern: "GET " + ofDestination + "/{action}", template: "question.html", under: "Sources", show: actOnSource},
	{pattern: "POST " + ofDestination + "/{action}", template: "question.html", under: "Sources", show: actOnSource},

	{pattern: "GET " + ofTenant + "/keys", template: "keys.html", menu: "Keys", needs: "admin:tenant", show: listKeys},
	{pattern: "GET " + ofTenant + "/keys/new", template: "keys.html", show: newKey},
	{pattern: "POST " + ofTenant + "/keys/new", template: "keys.html", show: createKey, fields: "name", labels: keyLabels},
	{pattern: "GET " + ofTenant + "/keys/{key}/revoke", template: "question.html", show: askToRevoke},
	{pattern: "POST " + ofTenant + "/keys/{key}/revoke", show: revokeKey},
	{pattern: "GET " + ofTenant + "/links/{link}/revoke", template: "question.html", show: askToRevokeLink},
	{pattern: "POST " + ofTenant + "/links/{link}/revoke", show: revokeLink},
	{pattern: "GET " + ofTenant + "/key", template: "own-key.html", show: ownKey},

	{pattern: "GET " + tenantsPath + "/menu", template: "tenants.html", show: searchTenantMenu},
	{pattern: "GET " + tenantsPath, template: "tenants.html", menu: "Tenants", live: 10 * time.Second, show: listTenants},
	{pattern: "GET " + tenantsPath + "/new", template: "tenant-new.html", under: "Tenants", show: newTenant},
	{pattern: "POST " + tenantsPath + "/new", template: "tenant-new.html", under: "Tenants", show: createTenant,
		fields: "slug plan", labels: tenantLabels},
	{pattern: "GET " + tenantPath + "{slug}", template: "tenant.html", under: "Tenants", show: showTenant},
	{pattern: "POST " + tenantPath + "{slug}", template: "tenant.html", under: "Tenants", show: createLink,
		fields: "name", labels: linkLabels},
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

	{pattern: "GET " + clusterPath, template: "cluster.html", show: cluster,
		menu: "Cluster", live: 2 * time.Second, ownView: true, operator: true},
	{pattern: "POST " + clusterPath + "/leader", template: "cluster.html", show: moveLeader, fields: "node"},
	{pattern: "POST " + clusterPath + "/promote", template: "cluster.html", show: promoteNode, fields: "node"},
	{pattern: "GET " + clusterPath + "/remove/{node}", template: "remove-node.html", show: askRemoval},
	{pattern: "POST " + clusterPath + "/remove/{node}", template: "remove-node.html", show: removeNode, fields: "name"},
	{pattern: "GET " + clusterPath + "/backup", template: "cluster.html", show: backup},
	{pattern: "GET " + auditPath, template: "audit.html", menu: "Audit", show: audit},
	{pattern: "GET " + auditPath + ".csv", template: "audit.html", show: auditFile},

	{pattern: "GET " + root, show: home, shared: true},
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
	// errStarting says that the node has not applied its log yet, and so lacks the key that signs sessions and links.
	errStarting = &client.Error{Problem: types.Problem{
		Status: http.StatusServiceUnavailable, Code: "no_leader",
		Detail: "No leader has updated this node since it started. Nothing was changed. Try again in a few seconds.",
	}}
)

// involvesSession reports whether the page needs, begins or ends a session.
func (row *pageRow) involvesSession() bool { return !row.open || strings.Contains(row.pattern, root) }

// visit is one request for a page. It is also the data of the templates, which read its exported fields and methods.
// Only the request's goroutine uses it.
type visit struct {
	// api calls /v1 as the person who is signed in. On a tenant's page, its calls are about that tenant.
	api     *client.Client
	b       *Backoffice
	w       http.ResponseWriter
	r       *http.Request
	row     *pageRow
	session *session
	// layout names the template to render instead of the whole page, or is "". See [visit.replace].
	layout string
	// warnings caches the result of Warnings. It is nil before the first call.
	warnings []warningRow
	// failingSources is set by Warnings.
	failingSources int64
	// labels are the labels of the form that the visitor has sent.
	labels labels
	// mayHaveChanged is set once a call of the API has changed something, or has ended with an unknown outcome.
	mayHaveChanged bool

	// Page is the result of the page's function.
	Page page
	// NotSaved says why the form on the page was refused, or is nil.
	NotSaved *failure
	// Who describes the person who is signed in. It is nil on a page without a session.
	Who *types.Whoami
	// Tenant is the tenant that the page is about, or nil. On a page about the cluster, it is the tenant that the
	// navigation links to.
	Tenant *types.Tenant
	// TenantMenu is nil unless the admin is signed in.
	TenantMenu *tenantMenu
	// Zone is the visitor's time zone, in which pages show times.
	Zone *time.Location
	// Live is how often the page polls for changes. A page's function may change it.
	Live time.Duration
	// LiveURL is the URL that the page polls. The default is the page's own URL, with its filters.
	LiveURL string
}

// handler serves a row of the table.
func (b *Backoffice) handler(row *pageRow) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		v := &visit{b: b, w: w, r: r, row: row, api: b.api, labels: row.labels, Live: row.live, LiveURL: r.URL.RequestURI(), Zone: zoneOf(r)}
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
	lacksKey := v.row.involvesSession() && v.b.cfg.Key(forSession) == nil
	if s, ok := v.b.session(v.r); ok && !v.row.open {
		v.session = s
	}

	// An error from reading the form is returned only after v.enter has run, so that the error page has the navigation.
	done, formErr := v.readForm()
	defer done()
	if err := v.b.origins.Check(v.r); err != nil {
		return nil, errOtherSite
	}
	if lacksKey {
		return nil, errStarting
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

	required := strings.Fields(v.row.fields)
	if err := cmp.Or(formErr, v.need(required...)); err != nil {
		return nil, err
	}
	return v.row.show(ctx, v)
}

// as returns a context in which the page calls the API as the person of the session.
func (v *visit) as(s *session) context.Context {
	return withVisitor(v.r.Context(), &visitor{visit: v, caller: &s.Caller})
}

// errOtherSite is the error for a cross-origin form.
var errOtherSite = errors.New("another site has sent this form")

// enter checks that the session may see the page, and fills in Who and Tenant. If a tenant's session asks for a page of
// another tenant or of the admin, enter returns errNotFound.
func (v *visit) enter(ctx context.Context) (err error) {
	if v.Who, err = v.api.Whoami(ctx); err != nil {
		return err
	}
	if !v.poll() {
		defer v.b.saveSession(v.w, v.r, v.session) // deferred, because enterAsAdmin updates the session's recent tenants
	}

	slug := v.r.PathValue("tenant")
	if v.Who.Role == "admin" {
		return v.enterAsAdmin(ctx, cmp.Or(slug, v.r.PathValue("slug")))
	}
	if v.ReadOnly() {
		if !v.row.operator && !v.row.shared {
			return &client.Error{Problem: types.Problem{Status: http.StatusForbidden, Title: "This page requires the admin token.",
				Detail: "The operator token only opens the Cluster page."}}
		}
		return nil
	}

	v.Tenant = v.Who.Tenant
	ownPage := slug == v.Tenant.Slug
	sharedPage := slug == "" && v.row.shared
	if !ownPage && !sharedPage {
		return errNotFound
	}
	return nil
}

// ReadOnly reports whether the visitor has signed in with the operator token.
func (v *visit) ReadOnly() bool { return v.Who.Role == "operator" }

// enterAsAdmin finds the tenant for the page and its navigation. slug is the tenant in the path, or "". If that tenant
// is unknown, enterAsAdmin still fills in the navigation for the error page.
func (v *visit) enterAsAdmin(ctx context.Context, slug string) error {
	var unknownTenant error
	if slug != "" {
		v.api = v.api.ForTenant(slug)
		switch t, err := v.api.Tenant(ctx); {
		case err == nil:
			v.Tenant = t
		case client.CodeOf(err) == "unknown_tenant":
			unknownTenant = err
		default:
			return err
		}
	}

	if v.poll() { // the response to a poll has no menu of tenants
		return unknownTenant
	}
	if err := v.fillTenantMenu(ctx); err != nil && !v.row.ownView {
		return err
	}
	v.noteTenant()
	return unknownTenant
}

// navigationTimeout is how long a page that works without a leader waits for the data of its navigation.
const navigationTimeout = time.Second

// poll reports whether the request is a live page's automatic refresh. A poll does not count as activity of the session, and
// gets only the content of the page.
func (v *visit) poll() bool { return v.r.Header.Get("Syllecta-Poll") != "" }

// part returns the id of the HTML element that a poll refreshes. Such an element can poll more often than its page. The
// page's template file must define a template for the element, named "live-" plus the id. If there is no such template, or
// if the request is for the whole page, part returns "".
func (v *visit) part() string {
	id := v.r.Header.Get("Syllecta-Poll")
	if set := templates()[v.row.template]; id == "" || set == nil || set.Lookup("live-"+id) == nil {
		return ""
	}
	return id
}

// fromScript reports whether htmx or app.forms.js has sent the request, and will insert the response into the current page.
func (v *visit) fromScript() bool { return v.r.Header.Get("HX-Request") != "" }

// send renders a page.
func (v *visit) send(status int, template string, shown page) {
	switch to := shown.(type) {
	case redirect:
		if v.inPlace() {
			v.w.Header().Set("HX-Redirect", string(to))
			v.w.WriteHeader(http.StatusNoContent)
			return
		}
		http.Redirect(v.w, v.r, string(to), http.StatusSeeOther)
		return
	case noContent:
		v.w.WriteHeader(http.StatusNoContent)
		return
	case sent:
		return
	}

	v.Page = shown
	h := v.w.Header()
	layout := v.layoutFor(template)
	if strings.HasSuffix(layout, "dialog") && v.row.template != "sign-in.html" {
		// Open the dialog over the current page, so that its forms keep their input.
		h.Set("HX-Retarget", "body")
		h.Set("HX-Reswap", "beforeend")
	}
	var out bytes.Buffer
	if err := templates()[template].ExecuteTemplate(&out, layout, v); err != nil {
		panic(err) // the server logs it, with the request's id
	}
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
	// The size of a compressed response can give away a secret in it (the BREACH attack). Secrets appear only in responses
	// to POST, so only responses to GET are compressed.
	if v.r.Method == http.MethodGet && negotiateGzip(h, v.r) {
		body = compress(body)
	}
	h.Set("Content-Length", strconv.Itoa(len(body)))
	v.w.WriteHeader(status)
	v.w.Write(body)
}

// layoutFor returns the name of the outermost template, which decides how much of the page the response has.
func (v *visit) layoutFor(template string) string {
	switch {
	case v.layout != "":
		return v.layout
	case v.Who == nil && v.fromScript() && (template == "sign-in.html" || v.poll()):
		return "dialog"
	case v.Who == nil:
		return "door" // a page without the navigation
	case v.inPlace():
		return "page"
	case template == "question.html" && v.fromScript():
		return "question" // a dialog over the page that has the button
	case v.part() != "":
		return "live-" + v.part()
	case v.poll():
		return "poll"
	default:
		return "page"
	}
}

// problem is an error as a page shows it.
type problem struct {
	types.Problem
	// Next is where the visitor wanted to go.
	Next string
	// Cluster shows which nodes are missing. It is set only if the cluster has no leader, and only the admin sees it.
	Cluster *clusterPage
}

// fail responds with the error page for err. No other function renders error pages.
func (v *visit) fail(err error) {
	signedOut := errors.Is(err, errSignedOut) || client.CodeOf(err) == "invalid_api_key"
	if v.poll() && signedOut {
		v.w.Header().Set("Syllecta-Session-Ended", "1") // for the notice of a page that cannot open the sign-in dialog yet
	}
	if v.poll() && !v.pollShows(err, signedOut) {
		v.w.WriteHeader(http.StatusNoContent)
		return
	}

	next := cmp.Or(v.r.PostFormValue("next"), v.r.URL.RequestURI())
	p := problem{Next: localPath(next)}
	var refusal *client.Error
	if errors.As(err, &refusal) {
		p.Problem = refusal.Problem
	}

	status := p.Status // 0 unless err is a client.Error
	template := "problem.html"
	switch {
	case signedOut:
		v.Who = nil
		status = http.StatusForbidden
		template = "sign-in.html"
		if v.session != nil {
			v.b.deleteCookie(v.w, v.r)
		}
	case v.row.template == "sign-in.html" && status != 0:
		template = "sign-in.html"
	case errors.Is(err, errLinkEnded):
		status = http.StatusGone
		template = "link-ended.html"
	case errors.Is(err, errOtherSite):
		status = http.StatusForbidden
		p.Title = "This form was submitted from another site."
	case errors.Is(err, errNotFound), status == http.StatusNotFound,
		errors.Is(err, fs.ErrInvalid): // the API client returns this for an id such as ".."
		status = http.StatusNotFound
		template = "not-found.html"
	case p.Code == "forbidden":
		p.Title = "You do not have permission to do this."
	case p.Code == "no_leader":
		template = "no-leader.html"
		if v.r.Method != http.MethodPost {
			v.retryLater()
		}
		if v.session != nil {
			if c, err := v.b.api.Cluster(v.as(v.session)); err == nil {
				p.Cluster = v.pageOf(c)
			}
		}
	case status == 0 && !utf8.ValidString(fmt.Sprint(v.r.URL.Query())): // such text cannot be encoded in an API request
		status = http.StatusBadRequest
		p.Title = "This URL is malformed."
		p.Detail = "The query string is not valid UTF-8."
	case status == 0:
		status = http.StatusInternalServerError
		p.Title = "This page could not be loaded."
		p.Detail = err.Error()
	}
	if template != "sign-in.html" && template != "link-ended.html" {
		v.noteFailure(types.Problem{Detail: cmp.Or(p.Detail, p.Title, err.Error()), RequestID: p.RequestID})
	}
	v.send(status, template, p)
}

// noteFailure prepares the notice for an error. If a script has sent the request, the response is only that notice, so that
// the browser's page keeps its input.
func (v *visit) noteFailure(p types.Problem) {
	v.NotSaved = v.failureOf(p)
	if v.r.Method == http.MethodPost {
		v.Live = 0 // nothing repeats a form, and a poll would replace the notice
	}
	switch {
	case v.inPlace():
		v.layout = "not-saved"
	case v.fromScript() && !v.poll():
		v.layout = "failure-dialog"
	}
}

// retryLater makes the browser ask for the page again, until there is a leader.
func (v *visit) retryLater() {
	v.Live = 2 * time.Second
	if v.Who == nil { // a page without the navigation has no script that polls
		v.w.Header().Set("Refresh", strconv.Itoa(int(v.Live.Seconds())))
	}
}

// pollShows reports whether the response to a poll shows an error. If not, the page keeps its content, and says that it is
// out of date.
func (v *visit) pollShows(err error, signedOut bool) bool {
	refusal, refused := errors.AsType[*client.Error](err)
	temporary := refused && (refusal.Status == http.StatusTooManyRequests || refusal.Status >= http.StatusInternalServerError)
	switch {
	case v.part() != "":
		// The whole page polls, too, and that poll will show the error. The search page has no such poll, so its element
		// reports that the session has ended.
		return signedOut && v.part() == payloadsID
	case v.Who == nil:
		// The response would be the sign-in dialog, although the session may be valid.
		return !temporary
	default:
		return true
	}
}

// question is a page or dialog that asks the visitor to confirm an action that has consequences. Its form posts to the URL
// of the question itself.
type question struct {
	Title, Text string
	// Verb is the label of the button, or "" if the action is impossible. Bad marks a destructive action.
	Verb string
	Bad  bool
	// Back is the page from which the visitor came.
	Back string
	// Links lead to what the visitor can do first, or instead.
	Links []choice
	// Inputs are the fields of the form.
	Inputs []input
	// Settings are the stored values of the Inputs, if the form edits settings. See edits.go.
	Settings []setting
	// Shown is the digest of the object that the question is about, or "" if its URL has the object's id. See shown.go.
	Shown string
}

// withTenant completes a suggested command. It adds --tenant only for the admin, because an API key cannot be combined with that flag.
func (v *visit) withTenant(command string) string {
	if v.Who.Tenant != nil {
		return command
	}
	return command + " --tenant " + v.Tenant.Slug
}

// Path returns the address of a page of the tenant, such as that of "events".
func (v *visit) Path(parts ...string) string {
	return strings.Join(append([]string{root, "t", v.Tenant.Slug}, parts...), "/")
}

// menuItem is a link of the navigation.
type menuItem struct {
	Name, Icon, Path string
	Current          bool
	badge
	// Nodes is set only in the link to the Cluster page.
	Nodes *nodeSquares
}

// Menu returns the links to the tenant's pages. A key that opens none of them gets a link to a page about that key.
func (v *visit) Menu() []menuItem {
	items := v.menu(true)
	if len(items) == 0 && v.Tenant != nil {
		return []menuItem{{Name: "This key", Icon: "keys", Path: v.Path("key"), Current: v.row.template == "own-key.html"}}
	}
	return items
}

// AdminMenu returns the links to the pages that belong to no tenant.
func (v *visit) AdminMenu() []menuItem {
	if v.Who.Role != "admin" && !v.ReadOnly() {
		return nil
	}
	return v.menu(false)
}

// menu returns the links that the visitor may follow, either to the tenant's pages or to all other pages.
func (v *visit) menu(tenantPages bool) (items []menuItem) {
	if tenantPages && v.Tenant == nil {
		return nil
	}
	for i := range v.b.pages {
		row := &v.b.pages[i]
		path := strings.TrimPrefix(row.pattern, "GET ")
		if row.menu == "" || strings.HasPrefix(path, ofTenant) != tenantPages {
			continue
		}
		allowed := v.allows(row.needs) && (row.operator || !v.ReadOnly())
		if !allowed {
			continue
		}

		if tenantPages {
			path = strings.Replace(path, "{tenant}", v.Tenant.Slug, 1)
		}
		item := menuItem{
			Name:    row.menu,
			Icon:    strings.ToLower(row.menu),
			Path:    path,
			Current: row.template == v.row.template || row.menu == v.row.under,
		}
		items = append(items, v.withBadge(item))
	}
	return items
}

// allows reports whether the API key or sign-in link with which the visitor signed in has the given scope. The admin may do
// everything. The API checks the scope again.
func (v *visit) allows(scope string) bool {
	return scope == "" || v.Who.Key == nil || scopesAllow(v.Who.Key.Scopes, scope)
}

// require returns the error that the API would return to a visitor without the scope. It is for pages that need more than the API calls
// with which they are built.
func (v *visit) require(scope string) error {
	if v.allows(scope) {
		return nil
	}
	detail := "this page requires the permission " + scope
	if isImplied([]string{"webhooks:write"}, scope) {
		detail += " or webhooks:write"
	}
	return &client.Error{Problem: types.Problem{Status: http.StatusForbidden, Code: "forbidden", Detail: detail}}
}

// Theme returns the visitor's colour theme: "light", "dark", or "" for the system's theme.
func (v *visit) Theme() string {
	if c, err := v.r.Cookie("syllecta-theme"); err == nil && (c.Value == "light" || c.Value == "dark") {
		return c.Value
	}
	return ""
}

// zoneOf returns the time zone that app.js has stored in a cookie, or UTC.
func zoneOf(r *http.Request) *time.Location {
	if c, err := r.Cookie("syllecta-zone"); err == nil && len(c.Value) < 64 && c.Value != "Local" {
		if zone, err := time.LoadLocation(c.Value); err == nil {
			return zone
		}
	}
	return time.UTC
}
