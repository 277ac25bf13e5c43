package backoffice

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/words"
)

// This file has the sentences that pages begin with, and how they write numbers.

// count writes a number with its noun: no event, 1 event, 2 events.
func count(n int64, one, many string) string {
	if n == 0 {
		return "no " + one
	}
	return words.Number(n) + " " + words.Form(n, one, many)
}

// share writes part of whole in per cent, with a digit after the point below 10.
func share(part, whole int64) string {
	if whole <= 0 || part <= 0 {
		return "0 %"
	}
	percent := 100 * float64(part) / float64(whole)
	switch {
	case percent < 0.1:
		return "below 0.1 %"
	case percent < 9.95:
		return strconv.FormatFloat(percent, 'f', 1, 64) + " %"
	default:
		return strconv.FormatFloat(percent, 'f', 0, 64) + " %"
	}
}

// sayDuplicates is the sentence of the Overview.
func sayDuplicates(stopped int64, period string) string {
	if stopped == 0 {
		return "No duplicate in " + period + "."
	}
	return count(stopped, "duplicate", "duplicates") + " stopped in " + period + "."
}

// signed writes a number with its sign, as for an offset.
func signed(n int64) string {
	switch {
	case n > 0:
		return "+" + words.Number(n)
	case n < 0:
		return "−" + words.Number(-n)
	default:
		return "0"
	}
}

// ago writes how long something is ago, in one unit.
func ago(d time.Duration) string { return types.Roughly(d) + " ago" }

// sayCluster is the verdict of the cluster: does it work, and may another node fail?
func sayCluster(c *types.Cluster) string {
	away := c.Voters - responding(c)
	switch {
	case c.Voters == 0:
		return "This node is in no cluster."
	case c.LeaderID == "" && away <= (c.Voters-1)/2:
		return "Choosing a leader."
	case c.LeaderID == "":
		return "Stopped: " + some(away, c.Voters) + " away."
	case c.FailureTolerance < 0:
		return "Stopped: " + some(c.HealthyVoters, c.Voters) + " healthy."
	case c.Voters == 1:
		return "Healthy, but the only node."
	}
	verdict, other := "Healthy", ""
	if c.HealthyVoters < c.Voters {
		verdict, other = "Working", "other "
	}
	switch c.FailureTolerance {
	case 0:
		return verdict + ", but no " + other + "node may fail."
	case 1:
		return verdict + ". One more node may fail."
	default:
		return verdict + ". " + words.Number(int64(c.FailureTolerance)) + " more nodes may fail."
	}
}

// some writes how many nodes of all are in a state that follows: 1 of 3 nodes is, 2 of 3 nodes are.
func some(nodes, all int) string {
	return words.Number(int64(nodes)) + " of " + count(int64(all), "node", "nodes") + words.Form(nodes, " is", " are")
}

// responding returns how many nodes with a vote respond.
func responding(c *types.Cluster) (n int) {
	for i := range c.Nodes {
		if c.Nodes[i].Voter && c.Nodes[i].Reachable {
			n++
		}
	}
	return n
}

// noteCluster names the nodes that are away, or else who leads.
func noteCluster(c *types.Cluster, now time.Time) string {
	var away, versions []string
	for i := range c.Nodes {
		switch n := &c.Nodes[i]; {
		case n.NodeReport == nil:
			away = append(away, n.ID+" has not responded yet.")
		case !n.Reachable:
			away = append(away, n.ID+" was last seen "+ago(time.Duration(n.LastSeenMs)*time.Millisecond)+".")
		case !slices.Contains(versions, n.Version):
			versions = append(versions, n.Version)
		}
	}
	switch {
	case c.LeaderID == "" && c.Voters > 0:
		return strings.Join(append(away, "Nothing that was accepted is lost. Clients are told to come back.",
			"Most providers send again, but GitHub and some others do not."), " ")
	case len(away) > 0:
		return strings.Join(append(away, sayLeader(c, now), "Nothing is lost."), " ")
	case c.Voters == 0:
		return "/readyz says why."
	default:
		return words.Number(int64(c.Voters)) + " of " + count(int64(len(c.Nodes)), "node votes", "nodes vote") + ". " + sayLeader(c, now) + " Version " +
			strings.Join(versions, " and ") + "."
	}
}

// sayLeader says since when the leader leads. If it began when a node went away, it says how long the change took.
func sayLeader(c *types.Cluster, now time.Time) string {
	gap := time.Duration(c.LeaderGapMs) * time.Millisecond
	wentThen := func(n types.Node) bool {
		return !n.Reachable && n.NodeReport != nil && (now.Sub(c.LeaderSince.Time)+gap-time.Duration(n.LastSeenMs)*time.Millisecond).Abs() < lateContact
	}
	switch {
	case c.LeaderSince.IsZero():
		return c.LeaderID + " leads."
	case gap > 0 && slices.ContainsFunc(c.Nodes, wentThen):
		return c.LeaderID + " took over after " + decimal(max(gap.Seconds(), 0.1)) + " s."
	default:
		return c.LeaderID + " has led since " + sayWhen(c.LeaderSince.Time, now) + "."
	}
}

// sayWhen writes the time of what happened within 24 hours, and else the day, in the zone of now.
func sayWhen(t, now time.Time) string {
	if t = t.In(now.Location()); now.Sub(t) < 24*time.Hour {
		return t.Format("15:04")
	}
	return t.Format("2 January")
}

// sayBackup describes the newest scheduled backup of all nodes.
func sayBackup(c *types.Cluster, now time.Time) string {
	text, newest := "No scheduled one so far. A node with --backup-dir or --backup-url makes them.", time.Time{}
	for _, n := range c.Nodes {
		if n.NodeReport != nil && n.LastBackupAt.After(newest) {
			newest = n.LastBackupAt.Time
			text = "Last one: " + sayWhen(newest, now) + ", " + words.Size(n.BackupBytes) + ", on " + n.ID + "."
		}
	}
	return text
}

// sayRestart says whether a node may be restarted, and why not, or what happens then.
func sayRestart(c *types.Cluster, n *types.Node) (yes bool, because string) {
	switch {
	case !n.Reachable:
		return true, "start here"
	case c.LeaderID == "" && responding(c) > c.Voters/2:
		return false, "wait for the leader"
	case c.LeaderID == "":
		return false, "start the others"
	case !n.Voter:
		return true, ""
	case !n.Healthy:
		return false, "let it catch up"
	case c.FailureTolerance <= 0:
		return false, "writes would stop"
	case n.ID == c.LeaderID:
		return true, "it hands over first"
	default:
		return true, ""
	}
}

// sayRemoval says what the removal of a node does to the others.
func sayRemoval(r *types.RemovedNode) string {
	left := count(int64(r.Voters), "node", "nodes")
	switch spare := r.HealthyVoters - r.Quorum; {
	case !r.Voter:
		return "It has no vote, so the others go on as before."
	case r.Voters == 0:
		return "It is the only node with a vote. Without it there is no cluster."
	case !r.Safe:
		return "Then " + left + " would be left, of which " + words.Number(int64(r.HealthyVoters)) + " would be healthy. " +
			words.Number(int64(r.Quorum)) + " are needed, so writes would stop. Start the others first."
	case spare == 0:
		return "The cluster goes on with " + left + ". None may fail until another has joined."
	default:
		return "The cluster goes on with " + left + ", and " + words.Number(int64(spare)) + " more may fail."
	}
}

// sayTenants is the sentence of the tenants: how many have a warning.
func sayTenants(warned, all int64) string {
	switch {
	case warned == 0 && all == 1:
		return "The only one has no problem."
	case warned == 0:
		return "None of " + words.Number(all) + " has a problem."
	case warned == 1:
		return "1 of " + words.Number(all) + " has a problem."
	default:
		return words.Number(warned) + " of " + words.Number(all) + " have a problem."
	}
}

// sayNearLimit is the sentence of the plans.
func sayNearLimit(near, all int64) string {
	switch near {
	case 0:
		return "No tenant is near its limit."
	case 1:
		return "1 of " + count(all, "tenant", "tenants") + " is near its limit."
	default:
		return words.Number(near) + " of " + words.Number(all) + " tenants are near their limits."
	}
}

// sayPlanUsers is the sentence of a plan.
func sayPlanUsers(tenants int64) string {
	if tenants == 0 {
		return "No tenant has it."
	}
	return count(tenants, "tenant has it.", "tenants have it.")
}

// sayPlan names the monthly limits of a plan.
func sayPlan(p *types.Plan) string {
	var limits []string
	if p.MonthlyClaims > 0 {
		limits = append(limits, count(p.MonthlyClaims, "claim", "claims"))
	}
	if p.MonthlyEvents > 0 {
		limits = append(limits, count(p.MonthlyEvents, "event", "events"))
	}
	if limits == nil {
		return "No monthly limit"
	}
	return strings.Join(limits, " and ") + " a month"
}

// sayPlanChange says what another plan does to a tenant. stops is set if the tenant has reached one of its limits.
func sayPlanChange(t *types.Tenant, p *types.Plan) (text string, stops bool) {
	text = sayPlan(p) + ", from now on."
	check := func(used, limit int64, has, then string) {
		if limit > 0 && used >= limit {
			text, stops = text+" "+t.Slug+" has "+has+", so "+then+".", true
		}
	}
	u, beyond := t.Usage, "refused"
	if p.OnExceed == "hold" {
		beyond = "held"
	}
	if t.MonthlyClaims > 0 {
		text += " Its own limit of " + count(t.MonthlyClaims, "claim", "claims") + " stays."
	}
	check(u.Claims, cmp.Or(t.MonthlyClaims, p.MonthlyClaims), "used "+count(u.Claims, "claim", "claims"), "new claims are refused")
	check(u.Events, p.MonthlyEvents, "used "+count(u.Events, "event", "events"), "new events are "+beyond)
	stored := u.StoredBytes - u.ReclaimableBytes
	check(stored, p.MaxStoredBytes, "stored "+words.Size(stored)+" of "+words.Size(p.MaxStoredBytes), "new records and events are refused")
	if !stops {
		text += " What " + t.Slug + " has used this month fits."
	}
	return text, stops
}

// saySuspension says what happens to a suspended tenant with so many queued events.
func saySuspension(queued int64) string {
	text := "It gets no new locks, but still gets saved results. "
	if queued > 0 {
		text += count(queued, "queued event", "queued events") + " will be held. "
	}
	return text + "Events that arrive meanwhile are ignored and lose their payload, so they cannot be replayed."
}

// saySources is the sentence of the sources. stopped are those that cannot deliver as they are set up.
func saySources(failing, stopped, all int) string {
	n, what := failing, "failing."
	if failing == 0 {
		n, what = stopped, "not delivering."
	}
	switch {
	case n == 0:
		return "None is failing."
	case all == 1:
		return "The only one is " + what
	case n == 1:
		return "1 of " + strconv.Itoa(all) + " is " + what
	default:
		return strconv.Itoa(n) + " of " + strconv.Itoa(all) + " are " + what
	}
}

// sayDelivered writes the share of delivered events. It rounds down, so that 100 % means all.
func sayDelivered(delivered, all int64) string {
	return strconv.FormatFloat(float64(delivered*1_000/all)/10, 'f', -1, 64) + " %"
}

// sayResponse writes the status that an attempt got.
func sayResponse(a *types.Attempt) string {
	if a.StatusCode == 0 {
		return "no response"
	}
	return strconv.Itoa(a.StatusCode)
}

// sayHeld says what happens to the events of a source that is turned off.
func sayHeld(waiting int64) string {
	with := ""
	if waiting > 0 {
		with = ", with the " + count(waiting, "that waits", "that wait") + " now,"
	}
	return "New events are still accepted. They are held" + with + " until you turn it on again."
}

// sayGivenUp is the end of a schedule.
func sayGivenUp(seconds []int64) string {
	var all time.Duration
	for _, n := range seconds {
		all += time.Duration(n) * time.Second
	}
	return "then the event is given up, after about " + strings.TrimSuffix(ago(all), " ago")
}

// sayKeys is the sentence of the keys: how many work, and how many of these end soon.
func sayKeys(work, soon int) string {
	text := words.Number(int64(work)) + " keys are active"
	switch work {
	case 0:
		return "No key is active."
	case 1:
		text = "1 key is active"
	}
	switch soon {
	case 0:
		return text + "."
	case 1:
		return text + ", 1 expires soon."
	default:
		return text + ", " + words.Number(int64(soon)) + " expire soon."
	}
}

// sayScopes says what a key may do.
func sayScopes(scopes []string) string {
	has := func(scope string) bool { return slices.Contains(scopes, scope) }
	if has("*") || len(scopes) == len(keyScopes) {
		return "Everything"
	}
	var may, read []string
	switch {
	case has("records:write") && has("records:read"):
		may = append(may, "records")
	case has("records:write"):
		may = append(may, "use records")
	case has("records:read"):
		read = append(read, "records")
	}
	if has("webhooks:write") {
		may = append(may, "run webhooks")
	}
	if has("admin:tenant") {
		may = append(may, "run the tenant")
	}
	if has("events:read") {
		read = append(read, "events")
	}
	if has("usage:read") {
		read = append(read, "usage")
	}
	if last := len(read) - 1; last > 0 {
		read = []string{strings.Join(read[:last], ", ") + " and " + read[last]}
	}
	if len(read) > 0 {
		may = append(may, "read "+read[0])
	}
	text := strings.Join(may, ", ")
	return strings.ToUpper(text[:min(1, len(text))]) + text[min(1, len(text)):]
}

// sayLastUse writes the hour in which a key was last used. The zero time is never.
func sayLastUse(used, now time.Time) string {
	days := func(t time.Time) string { return t.Format(time.DateOnly) }
	switch {
	case used.IsZero():
		return "never"
	case now.Sub(used) < time.Hour:
		return "this hour"
	case days(used) == days(now):
		return "today, " + used.Format("15:04")
	case days(used) == days(now.AddDate(0, 0, -1)):
		return "yesterday"
	case used.Year() == now.Year():
		return used.Format("2 Jan")
	default:
		return used.Format("2 Jan 2006")
	}
}

// sayEvents is the sentence of the events. within is a time range, such as "Last hour".
func sayEvents(failed, all int64, within string) string {
	switch {
	case all == 0 && within == anyTime:
		return "None found."
	case all == 0:
		return "None in the " + strings.ToLower(within) + "."
	case failed == 0:
		return "None failed."
	default:
		return words.Number(failed) + " of " + words.Number(all) + " failed."
	}
}

// sayNewEvents announces events that the list does not show yet.
func sayNewEvents(n int) string {
	if n >= 2*listedEvents {
		return words.Number(2*listedEvents) + " or more new events"
	}
	return count(int64(n), "new event", "new events")
}

// sayNoEvents names the filters that no event matches. Those that are "" match all.
func sayNoEvents(status, source, kind, within string) string {
	text := "No event"
	if source != "" {
		text += " from " + source
	}
	if kind != "" {
		text += " of the type " + kind
	}
	if within != anyTime {
		text += " in the " + strings.ToLower(within)
	}
	if status != "" {
		text += " has the status " + status
	}
	return text + "."
}

// sayOutcome is the end of an event's story.
func sayOutcome(e *types.Event) string {
	switch e.Status {
	case "processed":
		return "Delivered"
	case "delivery_failed":
		return "Given up: that was the last attempt of the schedule"
	case "held":
		return "Held: it waits for its source, or for a replay"
	case "ignored":
		if e.Unmatched && !e.Erased {
			next := "have the provider send it again: its payload is not stored"
			if e.PayloadForm == "raw" {
				next = "replay it"
			}
			return "Ignored: no destination takes it. Change the event types, the filter or the URL of one, then " + next
		}
		return "Ignored: it will not be delivered"
	case "queued":
		if e.NextAttemptAt.IsZero() {
			return "Queued"
		}
		return "Attempt " + words.Number(e.Attempts+1) + " is due"
	default:
		return ""
	}
}

// askReplay asks whether to replay the events that a dry run has found. status is their status, and source may be "".
func askReplay(found *types.ReplayedEvents, status, source string) (title, text, verb string) {
	const why = "the payload is not stored any more, or the source does not deliver now"
	if found.Matched == 0 && found.PassedOver == 0 {
		return "Nothing to replay", "There is no such " + status + " event.", ""
	}
	if found.Matched == 0 {
		return "None of these events can be replayed", "For each, " + why + ".", ""
	}
	events := count(found.Matched, "event", "events")
	title = "Replay " + count(found.Matched, status+" event", status+" events") + "?"
	to := "their sources' destinations"
	if source != "" {
		to = "the destination of " + source
	}
	text = "Delivered to " + to + ", oldest first. Each keeps its webhook-id, by which a destination recognises what it has seen."
	if found.More {
		title, events = "Replay all these "+status+" events?", "all these events"
		text += " There are too many to count here."
	}
	if found.PassedOver > 0 {
		text += " Left out: " + count(found.PassedOver, "event", "events") + ", because " + why + "."
	}
	return title, text, "Replay " + events
}

// sayReplayed is the notice after a replay of n events.
func sayReplayed(n int64) string {
	return words.Number(n) + words.Form(n, " event is", " events are") + " queued again."
}

// sayChart describes the bars of the events to those who cannot see them.
func sayChart(failed int64, within string) string {
	return "Events over the " + strings.ToLower(within) + ", " + words.Number(failed) + " failed"
}
