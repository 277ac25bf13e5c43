package warnings

import (
	"cmp"
	"fmt"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/words"
)

// maxDeliveryDelay is how long a destination may fail, or an attempt may be overdue, without a warning.
const maxDeliveryDelay = time.Minute

// tenantChecks are in the order of their weight.
var tenantChecks = []struct {
	code     string
	scope    fsm.Scopes
	ofLeader bool // only the leader knows
	find     func(*tenantView) []types.Warning
}{
	{"source_failing", fsm.ScopeWebhooksWrite, true, (*tenantView).sourceFailing},
	{"source_refusing", fsm.ScopeWebhooksWrite, false, (*tenantView).sourceRefusing},
	{"events_failed", fsm.ScopeEventsRead, false, (*tenantView).eventsFailed},
	{"deliveries_late", fsm.ScopeWebhooksWrite, true, (*tenantView).deliveriesLate},
	{"source_dropping", fsm.ScopeWebhooksWrite, false, (*tenantView).sourceDropping},
	{"events_held", fsm.ScopeEventsRead, false, (*tenantView).eventsHeld},
	{"source_unmatched", fsm.ScopeWebhooksWrite, false, (*tenantView).sourceUnmatched},
	{"locks_lapsed", fsm.ScopeRecordsRead, false, (*tenantView).locksLapsed},
	{"plan_nearly_used", fsm.ScopeUsageRead, false, (*tenantView).planNearlyUsed},
	{"key_expires", 0, false, (*tenantView).keyExpires},
}

// View says who asks about tenants, and where the checks read.
type View struct {
	Node     Node
	Admin    bool
	Scopes   fsm.Scopes // of the API key; 0 allows all checks
	KeyID    string     // of the API key, or ""
	Leads    bool       // the node has confirmed that it leads
	Delivery func(*fsm.Source) types.SourceDelivery
	Intake   func(*fsm.Source) types.SourceIntake
	Month    func(fsm.TenantID) *types.MonthUsage
}

// tenantView is what the checks of a tenant look at.
type tenantView struct {
	View
	dir    *fsm.Directory
	now    time.Time // the cluster's date
	lapsed map[fsm.TenantID]fsm.LapsedLocks
	tenant *fsm.Tenant
}

// OfTenants makes the checks of tenants that the view allows.
func (c *Checkup) OfTenants(view View, tenants ...*fsm.Tenant) {
	v := &tenantView{View: view, dir: view.Node.Directory(), lapsed: view.Node.LapsedLocks()}
	clock, _ := view.Node.Clock() // a node that has never heard from a leader finds nothing that depends on it
	v.now = time.UnixMilli(v.dir.WallMs(clock.UnixMilli()))
	for _, check := range tenantChecks {
		if !v.Scopes.Allows(check.scope) || check.ofLeader && !v.Leads {
			continue
		}
		var found []types.Warning
		for _, v.tenant = range tenants {
			for _, w := range check.find(v) {
				w.Tenant = v.tenant.Slug
				found = append(found, w)
			}
		}
		c.note(check.code, found)
	}
}

// command returns a command that works with the client's credentials: only the admin may name a tenant.
func (v *tenantView) command(words string) string {
	if v.Admin {
		words += " --tenant " + v.tenant.Slug
	}
	return "syllecta " + words
}

func (v *tenantView) ofSource(s *fsm.Source, since types.Time, queued int64, text string) types.Warning {
	name := s.Provider + "/" + s.Name
	return types.Warning{Target: name, SourceID: s.OriginID(), Since: since, Count: queued, Text: name + " " + text, Action: v.command("source show " + name)}
}

// ofDestination is ofSource for a warning about deliveries. It names the destination if the source has several.
func (v *tenantView) ofDestination(s *fsm.Source, since types.Time, queued int64, text string) types.Warning {
	if s.Parent == "" && len(v.dir.Destinations(s)) == 1 {
		return v.ofSource(s, since, queued, text)
	}
	w := v.ofSource(s, since, queued, "(destination "+s.DestinationName()+") "+text)
	w.Destination = s.DestinationName()
	return w
}

func (v *tenantView) sourceFailing() (found []types.Warning) {
	for _, s := range v.dir.Sources(v.tenant.ID) {
		d := v.Delivery(s)
		failing := v.now.Sub(d.FailingSince.Time)
		if d.LastFailure == nil || d.NextAttemptAt.IsZero() || d.Breaker == "closed" && failing < maxDeliveryDelay {
			continue
		}
		why := whyFailed(d.LastFailure.Error, int64(d.LastFailure.StatusCode))
		w := v.ofDestination(s, d.FailingSince, d.Queued, "has delivered nothing for "+types.Roughly(failing)+": "+why)
		w.Severity = failsNow
		found = append(found, w)
	}
	return found
}

// whyFailed says why an attempt failed: by its error, or else by the status of the response.
func whyFailed(err string, status int64) string {
	return cmp.Or(err, fmt.Sprint("the destination responded with status ", status))
}

func (v *tenantView) sourceRefusing() (found []types.Warning) {
	for _, s := range v.dir.Sources(v.tenant.ID) {
		if r := v.Intake(s).Refusing; r != nil {
			w := v.ofSource(s, r.FirstAt, r.Count, fmt.Sprintf("has refused %d webhooks, and accepted none since: %s", r.Count, r.Text))
			w.Severity = failsNow
			found = append(found, w)
		}
	}
	return found
}

func (v *tenantView) sourceDropping() (found []types.Warning) {
	for _, s := range v.dir.Sources(v.tenant.ID) {
		in := v.Intake(s)
		if len(in.MixedVersions) == 2 {
			found = append(found, v.mixedVersions(s, in.MixedVersions[0], in.MixedVersions[1]))
		}
		if in.DedupeWarning != "" && in.PayloadMismatches > 0 {
			w := v.ofSource(s, types.Time{}, in.PayloadMismatches,
				"has dropped webhooks that share an id with an earlier one, but have another payload or query: "+
					"set dedupe to auto, or to id if they are retries")
			w.Action = v.command("source update " + w.Target + " --dedupe auto")
			found = append(found, w)
		}
	}
	return found
}

func (v *tenantView) mixedVersions(s *fsm.Source, kept, dropped string) types.Warning {
	text := fmt.Sprintf("gets events in two API versions, and has dropped one in %s as a duplicate of one in %s: "+
		"create a second source for the new version, and enable it once your service has switched", dropped, kept)
	w := v.ofSource(s, types.Time{}, 0, text)
	w.Action = "syllecta manual PROVIDERS.md#change-the-api-version"
	return w
}

func (v *tenantView) deliveriesLate() (found []types.Warning) {
	for _, s := range v.dir.Sources(v.tenant.ID) {
		d := v.Delivery(s)
		if late := v.now.Sub(d.NextAttemptAt.Time); d.LastFailure == nil && !d.NextAttemptAt.IsZero() && late > maxDeliveryDelay {
			found = append(found, v.ofDestination(s, d.NextAttemptAt, d.Queued, "gets its events "+types.Roughly(late)+" late"))
		}
	}
	return found
}

func (v *tenantView) eventsFailed() []types.Warning {
	u := v.Node.Undelivered(v.tenant.ID)
	if u.Failed == 0 {
		return nil
	}
	w := types.Warning{
		Severity: failsNow, Count: u.Failed, Text: words.Count(u.Failed, "event was", "events were") + " given up",
		Action: v.command("events list --status delivery_failed"),
	}
	if e := u.FirstFailed; e != nil && len(e.Kept) > 0 {
		last := e.Kept[len(e.Kept)-1]
		w.Since = types.TimeOf(v.dir.EndedDateMs(e))
		if u.Failed > 1 {
			w.Text += ", the first"
		}
		w.Text += " at " + e.Provider + "/" + e.SourceName
		if e.Destination != "" {
			w.Text += " (destination " + e.Destination + ")"
		}
		w.Text += ": " + whyFailed(last.Error, int64(last.StatusCode))
	}
	return []types.Warning{w}
}

func (v *tenantView) eventsHeld() []types.Warning {
	held := v.Node.Undelivered(v.tenant.ID).Held
	if held == 0 {
		return nil
	}
	return []types.Warning{{Count: held, Text: words.Count(held, "event is", "events are") + " held back", Action: v.command("events list --status held")}}
}

func (v *tenantView) locksLapsed() []types.Warning {
	l := v.lapsed[v.tenant.ID]
	if l.Count == 0 {
		return nil
	}
	return []types.Warning{{
		Count: l.Count, Since: types.TimeOf(l.SinceMs), Text: words.Count(l.Count, "lock", "locks") + " ended without a result",
		Action: v.command("record list"),
	}}
}

func (v *tenantView) planNearlyUsed() (found []types.Warning) {
	m := v.Month(v.tenant.ID)
	var backlogPercent int64 // of the fullest source
	for _, s := range v.dir.Sources(v.tenant.ID) {
		room, _ := v.Node.SourceRoom(s.ID, 0) // only its rates depend on the time
		backlogPercent = max(backlogPercent, room.UsedPercent)
	}
	for _, l := range []struct {
		target, of  string
		used, limit int64
	}{
		{"claims", "this month’s claims are", m.Claims, m.Limit},
		{"events", "this month’s events are", m.Events, m.EventLimit},
		{"storage", "the plan’s storage is", m.StoredBytes - m.ReclaimableBytes, m.StoredBytesLimit},
		{"backlog", "the room for undelivered events is", backlogPercent, 100},
	} {
		if l.limit == 0 || 100*l.used/l.limit < fsm.WarnPercent {
			continue
		}
		w := types.Warning{Target: l.target, Count: min(100*l.used/l.limit, 100), Action: v.command("usage")}
		w.Text = fmt.Sprintf("%d %% of %s used", w.Count, l.of)
		if l.target == "backlog" {
			w.Action = v.command("source list")
		}
		if l.used >= l.limit {
			w.Severity = failsNow
		}
		found = append(found, w)
	}
	return found
}

// keyExpires tells each API key about itself, and about the others if it may list them.
func (v *tenantView) keyExpires() (found []types.Warning) {
	manages := v.Scopes.Allows(fsm.ScopeAdminTenant)
	for _, k := range v.dir.Keys(v.tenant.ID) {
		end := time.UnixMilli(k.ExpiresAtMs)
		if k.ExpiresAtMs == 0 || !k.Good(v.now.UnixMilli()) || end.Sub(v.now) >= types.KeyNotice || !manages && k.PublicID != v.KeyID {
			continue
		}
		w := types.Warning{Target: k.PublicID, Action: "ask for a new API key"}
		w.Text = fmt.Sprintf("API key %s expires in %s, on %s", types.KeyLabel(k.PublicID, k.Name, k.Hint), types.Roughly(end.Sub(v.now)), types.Date(end))
		if manages {
			w.Action = v.command("key create") + "\n" + v.command("key revoke "+k.PublicID)
		}
		found = append(found, w)
	}
	return found
}
