package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

func aDestination(name string, patterns ...string) PutSource {
	s := aSource()
	s.PublicID, s.Parent, s.Destination, s.EventTypes = "dst_"+name, "src_1", name, patterns
	return PutSource{Source: s}
}

// fannedJournal has a source with the destinations default for order.*, billing for invoice.*, and paid for *.paid.
func fannedJournal(tb testing.TB, plan Plan) *journal {
	j := connectedJournal(tb, Plan{})
	plan.Name = "p"
	j.apply(0, toLevel5)
	j.apply(0, PutPlan{plan})
	j.apply(0, aDestination("billing", "invoice.*"))
	j.apply(0, aDestination("paid", "*.paid"))
	j.apply(0, j.edit(1, func(s *Source) { s.EventTypes = []string{"order.*"} }))
	return j
}

func (j *journal) edit(id SourceID, change func(*Source)) PutSource {
	s := *j.m.Directory().SourceByID(id)
	change(&s)
	return PutSource{Source: s, IfRevision: s.Revision}
}

func typed(id, eventType string, nonce uint64) AcceptEvent {
	c := anEvent(id)
	c.Type, c.Nonce = eventType, nonce
	return c
}

// listed returns the selected events of the provider, oldest first.
func (j *journal) listed(q EventQuery) []*Event {
	log := j.m.EventLog()
	defer log.Close()
	q.Tenant, q.Provider, q.Limit = 1, "stripe", 10_000
	events := log.List(q).Events
	slices.Reverse(events)
	return events
}

// wantCopies checks the events of a webhook, each as destination:status.
func (j *journal) wantCopies(t *testing.T, id, want string) {
	t.Helper()
	var got []string
	for _, e := range j.listed(EventQuery{Name: id}) {
		got = append(got, e.Destination+":"+e.Status.String())
	}
	if strings.Join(got, " ") != want {
		t.Errorf("%s has the events %q, want %q", id, got, want)
	}
}

func (j *journal) wantUsage(t *testing.T, events, duplicates, rejected int64) {
	t.Helper()
	today := j.m.usage.days[0].today
	got := [3]int64{today.Count(MeterEvents), today.Count(MeterDuplicates), today.Count(MeterRejected)}
	if want := [3]int64{events, duplicates, rejected}; got != want {
		t.Errorf("events, duplicates and rejections: %v, want %v", got, want)
	}
}

func TestMatchesPattern(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		pattern, text string
		want          bool
	}{
		{"a.b", "a.b", true}, {"a.b", "a.bc", false}, {"a.b", "A.b", false}, {"*", "", true}, {"a.*", "a.b.c", true}, {"a.*", "a", false},
		{"a.*", "xa.b", false}, {"*.c", "a.b.c", true}, {"*.c", "a.cd", false}, {"a*b*c", "abbcbc", true}, {"a*b*c", "acb", false},
		{"ab*ba", "aba", false}, {"a**", "a", true}, {"orders/*", "orders/create", true},
	} {
		if got := MatchesPattern(c.pattern, c.text); got != c.want {
			t.Errorf("MatchesPattern(%q, %q) = %v, want %v", c.pattern, c.text, got, c.want)
		}
	}
}

func TestFanOut(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		eventType, rawType string
		synthetic          bool
		want               string
	}{
		{"order.made", "", false, "default:queued"},
		{"invoice.paid", "", false, "billing:queued paid:queued"},
		{"order.made", "invoice.paid", false, "default:queued billing:queued paid:queued"},
		{"other", "", false, "*:ignored"},
		{"syllecta.test", "", false, "*:ignored"},
		{"syllecta.test", "", true, "default:queued billing:queued paid:queued"},
	} {
		j := fannedJournal(t, Plan{})
		cmd := typed("e", c.eventType, 1)
		cmd.RawType, cmd.Synthetic = c.rawType, c.synthetic
		first, retried := j.apply(0, cmd), j.apply(0, cmd)
		assert.Equal(t, fmt.Sprintf("%+v: outcome", c), first.Outcome, EventAccepted)
		wantResult(t, fmt.Sprintf("%+v: the retried proposal", c), retried, first)
		j.wantUsage(t, 1, 0, 0)
		cmd.Nonce++
		for range 2 {
			if r := j.apply(0, cmd); r.Outcome != EventDuplicate || r.Event.Duplicates != 1 {
				t.Errorf("%+v: sent again: %v, %+v, want EventDuplicate with 1 duplicate", c, r.Outcome, r.Event)
			}
		}
		j.wantCopies(t, "e", c.want)
		j.wantUsage(t, 1, 1, 0)
	}
}

func TestFanOutAtThePlansLimit(t *testing.T) {
	t.Parallel()
	for hold, want := range map[bool]string{false: "", true: "billing:held paid:held"} {
		j := fannedJournal(t, Plan{MonthlyEvents: 1, HoldEvents: hold})
		j.apply(0, typed("last", "invoice.paid", 1))
		j.apply(0, typed("beyond", "invoice.paid", 2))
		j.wantCopies(t, "last", "billing:queued paid:queued")
		j.wantCopies(t, "beyond", want)
		if !hold {
			j.wantUsage(t, 1, 0, 1)
		}
	}
}

func TestFullDestinationStopsNoOther(t *testing.T) {
	t.Parallel()
	j := fannedJournal(t, Plan{MaxEvents: 30})
	var accepted int64
	for j.apply(0, typed(fmt.Sprint(accepted), "invoice.made", 1)).Outcome == EventAccepted {
		accepted++
	}
	if r := j.apply(0, typed("e", "invoice.paid", 1)); r.Outcome != StorageFull || r.Source.Destination != "billing" {
		t.Fatalf("while billing is full: outcome %v for %+v, want StorageFull for billing", r.Outcome, r.Source)
	}
	j.wantCopies(t, "e", "paid:queued")
	for _, e := range j.listed(EventQuery{Destination: "billing"}) {
		j.attempt(e, DeliverySucceeded)
	}
	if r := j.apply(0, typed("e", "invoice.paid", 2)); r.Outcome != EventAccepted {
		t.Fatalf("after billing has delivered its events: %+v, want EventAccepted", r)
	}
	j.wantCopies(t, "e", "paid:queued billing:queued")
	j.wantUsage(t, accepted+1, 1, 2)
}

var keepWholePayloads = UpdateTenant{Tenant: 1, SetPayloadPolicy: true, PayloadPolicy: PayloadRawDebugWindow}

// TestUnmatchedEventObeysThePayloadPolicy: without its payload, it still reaches a destination if the provider sends it again.
func TestUnmatchedEventObeysThePayloadPolicy(t *testing.T) {
	t.Parallel()
	for policy := range payloadPolicyEnd {
		j := fannedJournal(t, Plan{})
		j.apply(0, UpdateTenant{Tenant: 1, SetPayloadPolicy: true, PayloadPolicy: policy})
		e := j.apply(0, typed("e", "other", 1)).Event
		if got := j.m.EventPayload(1, e.ID); (len(got) > 0) != (policy == PayloadRawDebugWindow) {
			t.Errorf("%s keeps the payload %q, want one with %s only", policy, got, PayloadRawDebugWindow)
		}
		j.apply(0, typed("e", "other", 2))
		j.apply(0, j.edit(2, func(s *Source) { s.EventTypes = nil }))
		j.apply(0, typed("e", "other", 3))
		j.wantCopies(t, "e", "*:ignored billing:queued")
		j.wantUsage(t, 1, 1, 0)
	}
}

func TestUnmatchedEventReachesItsDestinationsOnce(t *testing.T) {
	t.Parallel()
	for _, byReplay := range []bool{true, false} {
		j := fannedJournal(t, Plan{})
		j.apply(0, keepWholePayloads)
		e := j.apply(0, typed("e", "other", 1)).Event
		j.apply(0, typed("matched", "order.made", 1))
		replay := ReplayEvents{Tenant: 1, Events: []EventID{e.ID}, Nonce: "rpl_1"}
		assert.MustEqual(t, "unmatched events", len(j.listed(EventQuery{Unmatched: true})), 1)
		assert.MustEqual(t, "replayed events while no destination matches", j.apply(0, replay).Count, 0)
		for _, id := range []SourceID{2, 3} {
			j.apply(0, j.edit(id, func(s *Source) { s.EventTypes = nil }))
		}
		want, duplicates := "*:ignored billing:queued paid:queued", int64(0)
		if byReplay {
			j.apply(0, replay)
			want, duplicates = "billing:queued paid:queued", 1
		}
		j.apply(0, typed("e", "other", 2))
		j.apply(0, replay)
		j.wantCopies(t, "e", want)
		j.wantUsage(t, 2, duplicates, 0)
		for _, e := range j.listed(EventQuery{Status: EventQueued}) {
			if got := j.m.EventPayload(1, e.ID); string(got) != "sealed" {
				t.Errorf("%s has the payload %q, want %q", e.Destination, got, "sealed")
			}
		}
	}
}

func TestFirstDestinationWithoutURLGetsNoCopies(t *testing.T) {
	t.Parallel()
	j := fannedJournal(t, Plan{})
	j.apply(0, j.edit(1, func(s *Source) { s.CallbackURL, s.EventTypes = "", nil }))
	j.apply(0, typed("e", "invoice.made", 1))
	j.wantCopies(t, "e", "billing:queued")
	if j.m.Arrivals(1).LastAtMs == 0 {
		t.Error("the source has no arrival")
	}
}

func TestDestinationsFollowTheirSource(t *testing.T) {
	t.Parallel()
	j := fannedJournal(t, Plan{})
	want := func(after, want string) {
		t.Helper()
		var got []string
		for _, s := range j.m.Directory().Sources(1) {
			got = append(got, fmt.Sprint(s.Disabled, s.Raw))
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("disabled and raw after %s: %q, want %q", after, got, want)
		}
	}
	j.attempt(j.apply(0, typed("e", "order.paid", 1)).Event, DeliveryDisable)
	want("410", "true false, false false, false false")
	put := j.edit(1, func(s *Source) { s.Raw = true })
	put.AllDestinations = true
	j.apply(0, put)
	want("a change of all", "true true, true true, true true")
	if r := j.apply(0, DeleteSource{1, "src_1"}); r.Outcome != Conflict || r.Count != 2 {
		t.Errorf("deleting a source with events: %+v, want Conflict with Count 2", r)
	}
	j.apply(0, DeleteSource{1, "dst_billing"})
	want("deleting one", "true true, true true")
	for _, e := range j.listed(EventQuery{}) {
		j.apply(0, IgnoreEvents{Tenant: 1, Events: []EventID{e.ID}})
	}
	j.apply(0, DeleteSource{1, "src_1"})
	want("deleting the source", "")
}

func TestDestinationsAreRefused(t *testing.T) {
	t.Parallel()
	j := fannedJournal(t, Plan{})
	with := func(change func(*Source)) PutSource {
		c := aDestination("new")
		change(&c.Source)
		return c
	}
	for name, c := range map[string]struct {
		cmd  Command
		want Outcome
	}{
		"no source":          {with(func(s *Source) { s.Parent = "src_9" }), NotFound},
		"of a destination":   {with(func(s *Source) { s.Parent = "dst_paid" }), NotFound},
		"a name twice":       {with(func(s *Source) { s.Destination = "paid" }), Conflict},
		"the first's name":   {aDestination(DefaultDestination), Conflict},
		"a new name":         {j.edit(2, func(s *Source) { s.Destination = "new" }), Conflict},
		"a provider's event": {AcceptEvent{Tenant: 1, Source: 2, Nonce: 1, ProviderID: "e"}, NotFound},
	} {
		if r := j.apply(0, c.cmd); r.Outcome != c.want {
			t.Errorf("%s: %+v, want outcome %d", name, r, c.want)
		}
	}
	for n := 4; n <= MaxDestinations+1; n++ {
		if r := j.apply(0, aDestination(fmt.Sprint(n))); (r.Outcome == LimitReached) != (n > MaxDestinations) {
			t.Errorf("destination %d: %+v, want LimitReached exactly above %d", n, r, MaxDestinations)
		}
	}
	for n := 2; n <= MaxSourcesPerTenant+1; n++ { // destinations take no source's place
		s := aSource()
		s.PublicID, s.Name = fmt.Sprint("src_", n), fmt.Sprint(n)
		if r := j.apply(0, PutSource{Source: s}); (r.Outcome == LimitReached) != (n > MaxSourcesPerTenant) {
			t.Errorf("source %d: %+v, want LimitReached exactly above %d", n, r, MaxSourcesPerTenant)
		}
	}
	assert.Equal(t, "level of a plain source", RequiredLevel(PutSource{Source: aSource()}), 1)
	assert.Equal(t, "level of a destination", RequiredLevel(aDestination("a")), Level5)
	assert.Equal(t, "level of a source with event types", RequiredLevel(j.edit(1, func(*Source) {})), Level5)
}

// TestRandomDestinations: whatever happens to the patterns, no destination gets a webhook twice, each webhook counts once, and a
// machine that is restored after each command does the same.
func TestRandomDestinations(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		j, restored := fannedJournal(t, Plan{}), fannedJournal(t, Plan{})
		kinds, sent := []string{"order.made", "order.paid", "invoice.paid", "other"}, map[int]bool{}
		if rapid.Bool().Draw(rt, "whole payloads") {
			j.apply(0, keepWholePayloads)
			restored.apply(0, keepWholePayloads)
		}
		filtered := rapid.Bool().Draw(rt, "filters")
		refused := func() []FilterID {
			if !filtered {
				return nil
			}
			return rapid.SliceOfN(rapid.SampledFrom([]FilterID{1, 2}), 0, 2).Draw(rt, "refused")
		}
		commands := 2
		if filtered {
			level := rapid.SampledFrom([]RaiseFeatureLevel{toLevel8, toLevel7, toLevel6}).Draw(rt, "level")
			j.apply(0, level)
			restored.apply(0, level)
		}
		// Levels 6 and 7 are released with a fault of ReplayTo: see TestReplayToAfterAResendOfAnUnmatchedEvent.
		if j.m.Directory().HasLevel(Level8) {
			commands++
		}
		for range 12 {
			var cmd Command
			switch n, events := rapid.IntRange(0, 3).Draw(rt, "n"), j.listed(EventQuery{}); rapid.IntRange(0, commands).Draw(rt, "command") {
			case 3:
				if cmd = j.replayAllTo(SourceID(1+n%3), fmt.Sprint("rpl", n)); len(events) > 0 {
					break
				}
				fallthrough
			case 0:
				cmd = j.edit(SourceID(1+n%3), func(s *Source) {
					s.EventTypes, s.Filter = rapid.SliceOfN(rapid.SampledFrom(kinds), 0, 2).Draw(rt, "types"), Filter{}
					for _, id := range refused() {
						s.Filter = aFilter(id)
					}
				})
			case 1:
				if len(events) > 0 {
					id := events[n%len(events)].ID
					cmd = ReplayEvents{Tenant: 1, Events: []EventID{id}, Nonce: "rpl", Refused: map[EventID][]FilterID{id: refused()}}
					break
				}
				fallthrough
			default:
				accept := typed(fmt.Sprint(n), kinds[n], rapid.Uint64Range(1, 3).Draw(rt, "nonce"))
				accept.Refused = refused()
				cmd, sent[n] = accept, true
			}
			cmd = withFilterVersion(j, func(int) int { return 0 }, cmd)
			j.apply(0, cmd)
			restored.apply(0, cmd)
			restored.m = mustRestore(t, written(t, restored.m.Snapshot()))
		}
		got := map[string]bool{}
		for _, e := range j.listed(EventQuery{Status: EventQueued}) {
			key := e.Destination + " " + e.ProviderID
			if got[key] {
				rt.Fatalf("%s is queued twice, want once", key)
			}
			got[key] = true
		}
		if n := j.m.monthlyEvents(1); n != int64(len(sent)) {
			rt.Fatalf("%d events in usage, want %d", n, len(sent))
		}
		if a, b := dump(j.m), dump(restored.m); a != b {
			rt.Fatalf("restored\n%s\nwant\n%s", diff(b, a), diff(a, b))
		}
	})
}

func aFilter(id FilterID) Filter {
	return Filter{ID: id, Fields: []FieldFilter{{"/currency", []string{"eur", ""}}}}
}

func filteredDestination(name string, id FilterID) PutSource {
	c := aDestination(name)
	c.Source.Filter, c.Source.OrderBy = aFilter(id), "/customer"
	return c
}

// filteredJournal is fannedJournal at level 6, where billing has the filter 1 and paid has the filter 2.
func filteredJournal(t *testing.T) *journal {
	j := fannedJournal(t, Plan{})
	j.apply(0, toLevel6)
	j.apply(0, j.edit(2, func(s *Source) { s.Filter = aFilter(1) }))
	j.apply(0, j.edit(3, func(s *Source) { s.Filter = aFilter(2) }))
	return j
}

func refusedBy(refused ...FilterID) AcceptEvent {
	c := typed("e", "invoice.paid", 1)
	c.Refused = refused
	return c
}

func TestFiltersRefuseOnlyWhatWasEvaluated(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name      string
		meanwhile func(*Source) // changes billing
		entries   []AcceptEvent // all with one nonce, as the proposer's retries have
		want      string
	}{
		{"one refuses", nil, []AcceptEvent{refusedBy(1), refusedBy(1)}, "paid:queued"},
		{"all refuse", nil, []AcceptEvent{refusedBy(1, 2), refusedBy(1, 2)}, "*:ignored"},
		{"no filter has the id 0", func(s *Source) { s.Filter = Filter{} }, []AcceptEvent{refusedBy(0, 1, 2)}, "billing:queued"},
		{"the filter changed", func(s *Source) { s.Filter = aFilter(3) }, []AcceptEvent{refusedBy(1, 2)}, "billing:queued"},
		{"the URL changed", func(s *Source) { s.CallbackURL += "/v2" }, []AcceptEvent{refusedBy(1)}, "paid:queued"},
		{"only the retry refuses", nil, []AcceptEvent{refusedBy(), refusedBy(1, 2)}, "billing:queued paid:queued"},
		{"only the retry takes", nil, []AcceptEvent{refusedBy(1), refusedBy()}, "paid:queued billing:queued"},
	} {
		t.Run(c.name, func(t *testing.T) {
			j := filteredJournal(t)
			if c.meanwhile != nil {
				j.apply(0, j.edit(2, c.meanwhile))
			}
			for _, cmd := range c.entries {
				if r := j.apply(0, cmd); r.Outcome != EventAccepted {
					t.Fatalf("the event refused by %v gave %+v, want EventAccepted", cmd.Refused, r)
				}
			}
			j.wantCopies(t, "e", c.want)
			j.wantUsage(t, 1, 0, 0)
		})
	}
}

func TestFiltersLetATestEventThrough(t *testing.T) {
	t.Parallel()
	j, cmd := filteredJournal(t), refusedBy(1, 2)
	cmd.Type, cmd.Synthetic = "syllecta.test", true
	j.apply(0, cmd)
	j.wantCopies(t, "e", "default:queued billing:queued paid:queued")
}

func TestFilterNeedsLevel6(t *testing.T) {
	t.Parallel()
	if r := fannedJournal(t, Plan{}).apply(0, filteredDestination("eu", 7)); r.Outcome == OK {
		t.Error("level 5 has stored a filter, which its snapshots would lose")
	}
}

func TestOnlyPatternsThatSpellOutItsNameMatchAFineType(t *testing.T) {
	t.Parallel()
	kind := EventKind{Type: "pipeline", RawType: "pipeline", FineType: "pipeline:job.failed"}
	for pattern, want := range map[string]bool{
		"pipeline": true, "pipe*": true, "pipeline:job.failed": true, "pipeline:*": true, "pipeline:*.failed": true,
		"pipeline:success": false, "*.failed": false, "*job*": false, "*:*": false, "pipe*:job.failed": false, "pipeline*failed": false,
	} {
		if got := kind.Matches(pattern); got != want {
			t.Errorf("Matches(%q) = %v, want %v", pattern, got, want)
		}
	}
	j, cmd := filteredJournal(t), typed("e", "failed", 1)
	cmd.FineType = "failed:x.paid"
	j.apply(0, j.edit(2, func(s *Source) { s.EventTypes = []string{"failed:x.*"} }))
	j.apply(0, cmd)
	j.wantCopies(t, "e", "billing:queued")
}
