package backoffice

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/words"
)

// warningRow is a warning as a line of "Needs a look", or as the strip.
type warningRow struct {
	types.Warning
	State state
	// Subject and Rest are the text. Aside is a short fact beside it.
	Subject, Rest, Aside string
	// Path is the page that tells more. menu is its name in the navigation, where the warning counts as so many things of a kind.
	Path, menu, kind string
	things           int64
}

// Warnings returns what needs a look at the tenant of the navigation, and for the admin at the nodes, the worst first. It asks the
// API once, and only if a template shows them. A page is still of use without them, so an error leaves them out.
func (v *visit) Warnings() []warningRow {
	if v.warnings != nil || v.session == nil {
		return v.warnings
	}
	v.warnings = []warningRow{}
	add := func(list *types.WarningList, err error) {
		if err != nil {
			return
		}
		for _, w := range list.Warnings {
			v.warnings = append(v.warnings, v.warningRow(w))
		}
	}
	ctx, api := v.as(v.session), v.b.api
	if v.Who.Role == "admin" || v.ReadOnly() {
		add(api.AllWarnings(ctx, types.WarningQuery{NodesOnly: true}))
	}
	if p, _ := v.Page.(problem); v.Tenant == nil || p.Status >= http.StatusInternalServerError {
		return v.warnings
	}
	if v.Who.Role == "admin" {
		api = api.ForTenant(v.Tenant.Slug)
	}
	if v.row.ownView {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, patience)
		defer cancel()
	}
	add(api.Warnings(ctx))
	v.countFailingSources(ctx, api)
	slices.SortStableFunc(v.warnings, func(a, b warningRow) int { return cmp.Compare(a.Severity, b.Severity) })
	return v.warnings
}

// countFailingSources judges the sources as their page does. The warnings would give another number: they come some time after a
// source begins to fail, and one source may have several.
func (v *visit) countFailingSources(ctx context.Context, api *client.Client) {
	if !v.allows("webhooks:write") {
		return
	}
	list, err := api.Sources(ctx, types.SourceQuery{})
	if err != nil {
		return
	}
	for i := range list.Sources {
		if v.sourceRow(&list.Sources[i], sparkHeight).State.Class == "bad" {
			v.failingSources++
		}
	}
}

func (v *visit) warningRow(w types.Warning) warningRow {
	r := warningRow{Warning: w, State: state{"warn", "warn", "Warning"}, Path: clusterPath, menu: "Cluster"}
	if w.Severity == "error" {
		r.State = state{"bad", "no", "Failing"}
	}
	r.Subject, r.Rest = subjectOf(&w)
	if !w.Since.IsZero() && w.Tenant != "" {
		r.Aside = "oldest " + types.Roughly(v.b.cfg.Now().Sub(w.Since.Time))
	}
	if w.SourceID != "" {
		r.Path, r.menu, r.Aside = v.Path("sources", w.SourceID)+destinationPath(w.Destination), "Sources", count(w.Count, "event waits", "events wait")
	}
	switch w.Code {
	case "source_refusing":
		r.State.Word, r.Aside = "Refusing", "for "+types.Roughly(v.b.cfg.Now().Sub(w.Since.Time))
	case "source_unmatched":
		r.State.Word, r.Aside = "Unmatched", ""
	case "source_dropping":
		r.State.Word, r.Aside = "Dropping", ""
		if w.Count > 0 {
			r.Aside = count(w.Count, "id", "ids")
		}
	case "deliveries_late":
		r.State = state{"warn", "wait", "Late"}
	case "events_failed":
		r.State.Word, r.Path, r.menu, r.things = "Failed", v.Path("events")+"?last=month&status=delivery_failed", "Events", w.Count
		r.kind = "failed"
	case "events_held":
		r.State, r.Path, r.menu, r.things = state{"warn", "hold", "Held"}, v.Path("events")+"?last=month&status=held", "Events", w.Count
		r.kind = "held"
	case "locks_lapsed":
		r.State, r.Path, r.menu, r.things = state{"warn", "hold", "Lapsed"}, v.Path("records"), "Records", w.Count
		r.kind = "lapsed"
	case "key_expires":
		r.State.Word, r.Path, r.menu, r.things = "Expires", v.Path("keys")+"#"+w.Target, "Keys", 1
		r.kind = "expiring"
		if at := strings.LastIndex(w.Text, " expires in "); at >= 0 {
			r.Subject, r.Rest = w.Text[:at], w.Text[at+1:]
		}
		if !v.allows("admin:tenant") {
			r.Path = root
		}
	case "plan_nearly_used":
		r.State.Word, r.Path, r.menu = "Plan", v.Path()+"#plan", "Overview"
		if w.Target == "backlog" {
			r.Path, r.menu = v.Path("sources"), "Sources"
		}
		overview, _ := v.Page.(overviewPage)
		for _, l := range overview.Limits {
			if l.target == w.Target && l.Share != "" { // the page has read the usage a moment before the warning
				r.Subject, r.Aside = l.Share, l.Full
			}
		}
	}
	return r
}

// subjectOf splits the text of a warning after its target, or after its count and the word that follows.
func subjectOf(w *types.Warning) (subject, rest string) {
	if rest, ok := strings.CutPrefix(w.Text, w.Target+" "); ok {
		return strings.Replace(w.Target, "/", " / ", 1), rest
	}
	if rest, ok := strings.CutPrefix(w.Text, strconv.FormatInt(w.Count, 10)+" "); ok {
		noun, rest, _ := strings.Cut(rest, " ")
		return words.Number(w.Count) + " " + noun, rest
	}
	return "", w.Text
}

// strip is the worst warning, and says how many others there are.
type strip struct {
	warningRow
	More string
}

// Strip returns the worst warning that the page does not show anyway, or nil. Forms and questions have none, so that nothing
// distracts from them.
func (v *visit) Strip() *strip {
	if v.row.menu == "" {
		return nil
	}
	others := slices.DeleteFunc(slices.Clone(v.Warnings()), func(w warningRow) bool {
		return w.menu == v.row.menu || w.Tenant != "" && v.r.PathValue("tenant") == ""
	})
	if len(others) == 0 {
		return nil
	}
	s := &strip{warningRow: others[0]}
	if len(others) > 1 {
		s.More = count(int64(len(others)-1), "more needs a look", "more need a look")
	}
	return s
}

// NodeWarnings returns the warnings for which the page of the cluster has no words of its own.
func (v *visit) NodeWarnings() []warningRow {
	told := []string{"no_leader", "no_failure_tolerance", "node_down", "state_differs", "deliveries_held"}
	return slices.DeleteFunc(slices.Clone(v.Warnings()), func(w warningRow) bool { return w.Tenant != "" || slices.Contains(told, w.Code) })
}

// nodeSquares is the cluster in the navigation: a square for each node.
type nodeSquares struct {
	Label   string
	Width   int
	Squares []chartBar
}

// marked adds to a link of the navigation what needs a look behind it.
func (v *visit) marked(item menuItem) menuItem {
	for _, w := range v.Warnings() {
		if w.menu == item.Name && w.things > 0 {
			item.Count += w.things
			if item.Kind = cmp.Or(item.Kind, w.kind); item.Kind != w.kind {
				item.Kind = "to check"
			}
		}
	}
	if item.Name == "Sources" {
		item.Count, item.Kind = v.failingSources, "failing"
	}
	if item.Path != clusterPath || v.session == nil {
		return item
	}
	c, err := v.b.api.Cluster(v.as(v.session))
	if err != nil || len(c.Nodes) == 0 {
		return item
	}
	const step, gap = 8, 2
	item.Nodes = &nodeSquares{Width: step*len(c.Nodes) - gap}
	var healthy int64
	for i := range c.Nodes {
		square := chartBar{Class: "fail", X: strconv.Itoa(step * i), Y: 2, Height: 2} // a dash, for those who see no colours
		if c.Nodes[i].Healthy {
			square.Class, square.Y, square.Height = "good", 0, step-gap
			healthy++
		}
		item.Nodes.Squares = append(item.Nodes.Squares, square)
	}
	item.Nodes.Label = words.Number(healthy) + " of " + count(int64(len(c.Nodes)), "node", "nodes") + " healthy"
	return item
}
