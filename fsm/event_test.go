package fsm

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/syllecta/syllecta/fsm/internal/tree"
	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

func aSource() Source {
	return Source{Tenant: 1, PublicID: "src_1", Provider: "stripe", Name: DefaultSourceName,
		CallbackURL: "https://example.com/hook", DedupeWindowMs: DefaultDedupeWindowMs}
}

func anEvent(id string) AcceptEvent {
	return AcceptEvent{Tenant: 1, Source: 1, Nonce: 7, ProviderID: id, RawType: "raw", Type: "payment.succeeded",
		BodyHash: [16]byte{1}, Payload: []byte("sealed")}
}

// repetition is the same event, as the provider sends it again.
func repetition(id string) AcceptEvent {
	c := anEvent(id)
	c.Nonce = 8
	return c
}

// connectedJournal has a tenant with a source.
func connectedJournal(tb testing.TB, plan Plan) *journal {
	j := newJournal(tb)
	plan.Name = "p"
	j.apply(noon2026, PutPlan{plan})
	j.apply(noon2026, UpdateTenant{Tenant: 1, SetPlan: true, Plan: "p"})
	j.apply(noon2026, PutSource{Source: aSource()})
	return j
}

// connected is governed with sources and events. A golden file holds it.
func connected(tb testing.TB) *journal {
	j := governed(tb)
	now := j.m.ClockMs()
	j.apply(0, PutDataKey{Tenant: 1, Wrapped: []byte("wrapped")})
	j.apply(0, UpdateTenant{Tenant: 1, SetPayloadPolicy: true, PayloadPolicy: PayloadRawDebugWindow})
	full := aSource()
	full.Secrets = []SourceSecret{{PublicID: "sec_1", Sealed: []byte("s"), Hint: "wxyz"}}
	full.SigningSecret, full.RetryDelaysMs, full.MaxPerSecond = []byte("k"), []int64{1, 2}, 3
	bare := Source{Tenant: 2, PublicID: "src_2", Provider: "github", Name: "n", DedupeWindowMs: MinDedupeWindowMs}
	gone := bare
	gone.PublicID, gone.Name = "src_3", "gone"
	j.apply(0, PutSource{Source: full})
	j.apply(0, PutSource{Source: bare})
	j.apply(0, PutSource{Source: gone})
	j.apply(0, DeleteSource{Tenant: 2, PublicID: "src_3"})
	for i := range 4 {
		j.apply(now+int64(i), anEvent(fmt.Sprint("e", i)))
	}
	j.apply(now+5, repetition("e1"))
	j.apply(now+6, AcceptEvent{Tenant: 2, Source: 2, Nonce: 9, ProviderID: "x", Payload: []byte("p")})
	j.apply(now+7, report(j, 1, DeliverySucceeded))
	j.apply(now+8, report(j, 2, DeliveryFailed))
	j.apply(now+9, report(j, 3, DeliveryRetry))
	j.apply(now+10, roll(j, "src_1", "k2", dayMs))
	return j
}

// report is the next report on a tenant's event.
func report(j *journal, seq uint64, v DeliveryResult) ReportAttempt {
	e := eventBySeq(j.m, seq)
	return ReportAttempt{Tenant: e.Tenant, Event: e.ID, Number: e.Attempts + 1, Result: v, NextAtMs: j.m.ClockMs() + 5_000,
		Attempt: Attempt{StartedAtMs: j.m.ClockMs(), LatencyMs: 3, StatusCode: 500, Replay: e.Replay, Answer: "sealed"}}
}

// roll gives a source of the first tenant another signing secret.
func roll(j *journal, id, secret string, overlapMs int64) PutSource {
	s := *j.m.Directory().Source(1, id)
	s.SigningSecret = []byte(secret)
	return PutSource{Source: s, IfRevision: s.Revision, OverlapMs: overlapMs}
}

func eventBySeq(m *Machine, seq uint64) *Event {
	for _, t := range m.Directory().Tenants() {
		if e := eventAt(m.rows, t.ID, seq); e != nil {
			return m.Event(t.ID, e.ID)
		}
	}
	return nil
}

// upTo has that many events of each source returned.
func upTo(n int) func(SourceID) int { return func(SourceID) int { return n } }

func TestAcceptEvent(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	r := j.apply(noon2026+1, anEvent("evt_1"))
	assert.MustEqual(t, "outcome of the first request", r.Outcome, EventAccepted)
	assert.MustEqual(t, "status", r.Event.Status, EventQueued)
	assert.MustEqual(t, "id", r.Event.ID, EventID{1, 7})
	assert.MustEqual(t, "NextAtMs", r.Event.NextAtMs, noon2026+1)
	assert.MustEqual(t, "form of the payload", r.Event.Form, PayloadWhole)
	for n := range 20 {
		again := anEvent("evt_1")
		again.Nonce = uint64(100 + n)
		if n == 5 {
			again.BodyHash[0]++
		}
		r = j.apply(noon2026+2+int64(n), again)
		what := fmt.Sprint("repetition ", n)
		assert.MustEqual(t, what+": outcome", r.Outcome, EventDuplicate)
		assert.MustEqual(t, what+": duplicates", r.Event.Duplicates, uint64(n+1))
		assert.MustEqual(t, what+": mismatch", r.Event.Mismatch, n >= 5)

		retried := j.apply(0, again)
		assert.MustEqual(t, what+", retried by its proposer: outcome", retried.Outcome, EventDuplicate)
		assert.MustEqual(t, what+", retried by its proposer: duplicates", retried.Event.Duplicates, uint64(n+1))
	}
	if got := r.Event.KeptDuplicates; len(got) != MaxKeptDuplicates || got[MaxKeptDuplicates-1] != noon2026+21 {
		t.Errorf("repetitions kept: %v, want %d that end with %d", got, MaxKeptDuplicates, noon2026+21)
	}
	other := aSource()
	other.PublicID, other.Name = "src_2", "other"
	j.apply(0, PutSource{Source: other})
	second := anEvent("evt_1")
	second.Source = 2
	if r := j.apply(0, second); r.Outcome != EventAccepted || r.Event.ID.Seq != 2 {
		t.Errorf("the same id at another source: %v, %+v, want EventAccepted with Seq 2", r.Outcome, r.Event)
	}
	if r := j.apply(noon2026+DefaultDedupeWindowMs, repetition("evt_1")); r.Outcome != EventDuplicate {
		t.Errorf("at the end of the window: %+v, want EventDuplicate", r)
	}
	if r := j.apply(noon2026+1+DefaultDedupeWindowMs, anEvent("evt_1")); r.Outcome != EventAccepted || r.Event.ID.Seq != 3 {
		t.Errorf("after the window: %v, %+v, want EventAccepted with Seq 3", r.Outcome, r.Event)
	}
	for name, c := range map[string]AcceptEvent{
		"no such source": {Tenant: 1, Source: 9, Nonce: 1, ProviderID: "x"},
		"another's":      {Tenant: 2, Source: 1, Nonce: 1, ProviderID: "x"},
		"no such tenant": {Tenant: 9, Source: 1, Nonce: 1, ProviderID: "x"},
	} {
		if r := j.apply(0, c); r.Outcome != NotFound {
			t.Errorf("%s: %+v, want NotFound", name, r)
		}
	}
}

// TestDedupeUsesARecord: an event's id is still known after a restore, and no client's command can change its record.
func TestDedupeUsesARecord(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	j.apply(noon2026, anEvent("evt_1"))
	m := mustRestore(t, written(t, j.m.Snapshot()))
	if v := m.View(dedupeID(1, 1, "evt_1")); v.State != StateCompleted || v.ExpiresAtMs != noon2026+DefaultDedupeWindowMs {
		t.Errorf("restored: %+v, want it completed until %d", v, noon2026+DefaultDedupeWindowMs)
	}
	if scope := dedupeID(1, 1, "x").Scope; !strings.HasPrefix(scope, "\x01") {
		t.Errorf("the scope is %q, want the prefix %q, which callers cannot name", scope, "\x01")
	}
}

func TestStatusOfNewEvents(t *testing.T) {
	t.Parallel()
	noCallback := aSource()
	noCallback.CallbackURL = ""
	for _, tt := range []struct {
		name    string
		plan    Plan
		before  []Command
		outcome Outcome
		status  EventStatus
		form    PayloadForm
	}{
		{"queued", Plan{}, nil, EventAccepted, EventQueued, PayloadWhole},
		{"suspended", Plan{}, []Command{UpdateTenant{Tenant: 1, SetSuspended: true, Suspended: true}}, EventAccepted, EventIgnored,
			PayloadNone},
		{"no destination", Plan{}, []Command{PutSource{Source: noCallback, IfRevision: 7}}, EventAccepted, EventIgnored, PayloadNone},
		{"no destination, payloads kept", Plan{}, []Command{PutSource{Source: noCallback, IfRevision: 7},
			UpdateTenant{Tenant: 1, SetPayloadPolicy: true, PayloadPolicy: PayloadRawDebugWindow}}, EventAccepted, EventIgnored,
			PayloadWhole},
		{"within the plan", Plan{MonthlyEvents: 2}, []Command{anEvent("a")}, EventAccepted, EventQueued, PayloadWhole},
		{"over the plan", Plan{MonthlyEvents: 1}, []Command{anEvent("a")}, UsageLimitExceeded, 0, 0},
		{"held over the plan", Plan{MonthlyEvents: 1, HoldEvents: true}, []Command{anEvent("a")}, EventAccepted, EventHeld,
			PayloadWhole},
		{"a repetition over the plan", Plan{MonthlyEvents: 1}, []Command{repetition("x")}, EventDuplicate, EventQueued, PayloadWhole},
	} {
		j := connectedJournal(t, tt.plan)
		if r := j.m.Directory().Sources(1)[0].Revision; r != j.index {
			t.Fatalf("revision = %d, want the index, %d", r, j.index)
		}
		for i, cmd := range tt.before {
			if c, ok := cmd.(PutSource); ok {
				c.IfRevision = j.m.Directory().Sources(1)[0].Revision
				tt.before[i] = c
			}
		}
		j.entry(noon2026, tt.before...)
		r := j.apply(noon2026, anEvent("x"))
		if !assert.Equal(t, tt.name+": outcome", r.Outcome, tt.outcome) {
			continue
		}
		if r.Event != nil {
			assert.Equal(t, tt.name+": status", r.Event.Status, tt.status)
			assert.Equal(t, tt.name+": form of the payload", r.Event.Form, tt.form)
		}
		if tt.outcome == UsageLimitExceeded {
			assert.Equal(t, tt.name+": limit", r.Limit, 1)
			if r.ResetAtMs <= noon2026 {
				t.Errorf("%s: ResetAtMs = %d, want it after %d", tt.name, r.ResetAtMs, noon2026)
			}
		}
	}
}

func TestReportAttempt(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	j.apply(noon2026, anEvent("e"))
	late := report(j, 1, DeliverySucceeded)
	r := j.apply(noon2026+10, report(j, 1, DeliveryRetry))
	assert.MustEqual(t, "outcome of the report", r.Outcome, AttemptNoted)
	assert.MustEqual(t, "NextAtMs after the first attempt", r.Event.NextAtMs, noon2026+5_000)
	assert.MustEqual(t, "Attempts after the first attempt", r.Event.Attempts, 1)
	assert.MustEqual(t, "ScheduleAttempts after the first attempt", r.Event.ScheduleAttempts, 1)
	if r := j.apply(noon2026+11, late); r.Outcome != Conflict {
		t.Errorf("a report of an attempt that was reported: %+v, want Conflict", r)
	}
	if due := j.m.DueEvents(noon2026+4_999, upTo(9)); len(due) != 0 {
		t.Errorf("due too early: %v, want none", due)
	}
	if due := j.m.DueEvents(noon2026+5_000, upTo(9)); len(due) != 1 {
		t.Errorf("due at the time of the retry: %v, want one event", due)
	}
	if r := j.apply(noon2026+12, report(j, 1, DeliveryFailed)); r.Event.Status != EventFailed || r.Event.NextAtMs != 0 {
		t.Errorf("after the last attempt: %+v, want EventFailed with NextAtMs 0", r.Event)
	}
	replay := ReplayEvents{Tenant: 1, Events: []EventID{{1, 7}, {1, 8}, {9, 9}}, Nonce: "n"}
	if r := j.apply(noon2026+13, replay); r.Outcome != EventsChanged || r.Count != 1 {
		t.Errorf("replay: %+v, want EventsChanged with Count 1", r)
	}
	replayed := eventBySeq(j.m, 1)
	assert.Equal(t, "Status after the replay", replayed.Status, EventQueued)
	assert.Equal(t, "ScheduleAttempts after the replay", replayed.ScheduleAttempts, 0)
	assert.Equal(t, "Attempts after the replay", replayed.Attempts, 2)
	assert.Equal(t, "Replay after the replay", replayed.Replay, "n")
	assert.Equal(t, "Replays after the replay", replayed.Replays, 1)
	if r := j.apply(noon2026+13, replay); r.Count != 0 {
		t.Errorf("replay of a queued event: %+v, want Count 0", r)
	}
	done := report(j, 1, DeliverySucceeded)
	done.SetPayload, done.Form, done.Payload = true, PayloadPartial, []byte("less")
	delivered := j.apply(noon2026+14, done).Event
	assert.Equal(t, "Status after the delivery", delivered.Status, EventProcessed)
	assert.Equal(t, "Payload after the delivery", string(delivered.Payload), "less")
	assert.Equal(t, "SweepAtMs after the delivery", delivered.SweepAtMs, noon2026+14+DefaultPayloadRetentionMs)
	u := j.m.UsageDays(1, 0, DayOf(MaxTimestampMs))[0]
	assert.Equal(t, "counted events", u.Count(MeterEvents), 1)
	assert.Equal(t, "counted deliveries", u.Count(MeterDeliveries), 1)
	assert.Equal(t, "counted delivery failures", u.Count(MeterDeliveryFailures), 2)
}

// TestDisabledDestination: the cluster disables a source whose destination is gone. Its events wait until it is
// enabled.
func TestDisabledDestination(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	j.apply(noon2026, anEvent("e"))
	j.apply(noon2026, report(j, 1, DeliveryDisable))
	s := j.m.Directory().SourceByID(1)
	assert.MustEqual(t, "Disabled of the source", s.Disabled, true)
	assert.MustEqual(t, "DisabledReason of the source", s.DisabledReason, goneReason)
	assert.MustEqual(t, "status of the event", eventBySeq(j.m, 1).StatusIn(j.m.Directory()), EventHeld)
	if entries := entriesOf(j.m); entries[len(entries)-1].Action != "source.update" || entries[len(entries)-1].By != clusterActor {
		t.Errorf("audited as %+v, want source.update by %+v", entries[len(entries)-1], clusterActor)
	}
	if due := j.m.DueEvents(MaxTimestampMs, upTo(9)); len(due) != 0 {
		t.Errorf("due while disabled: %v, want none", due)
	}
	if r := j.apply(0, DeleteSource{Tenant: 1, PublicID: "src_1"}); r.Outcome != Conflict || r.Count != 1 {
		t.Errorf("deleting the source while an event waits: %+v, want Conflict with Count 1", r)
	}
	enabled := *s
	enabled.Disabled, enabled.DisabledReason = false, ""
	if r := j.apply(0, PutSource{Source: enabled, IfRevision: s.Revision}); r.Outcome != OK {
		t.Fatalf("enabling the source: %+v, want OK", r)
	}
	if due := j.m.DueEvents(MaxTimestampMs, upTo(9)); len(due) != 1 {
		t.Errorf("due after the source is enabled: %v, want one event", due)
	}
	j.apply(0, UpdateTenant{Tenant: 1, SetSuspended: true, Suspended: true})
	if due := j.m.DueEvents(MaxTimestampMs, upTo(9)); len(due) != 0 {
		t.Errorf("due while suspended: %v, want none", due)
	}
	j.apply(0, IgnoreEvents{Tenant: 1, Events: []EventID{{1, 7}}})
	if r := j.apply(0, DeleteSource{Tenant: 1, PublicID: "src_1"}); r.Outcome != OK {
		t.Errorf("deleting the source after its event is ignored: %+v, want OK", r)
	}
}

// TestSweepEvents: payloads are removed before their events, and queued events never.
func TestSweepEvents(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{EventRetentionMs: 10 * dayMs, PayloadRetentionMs: 2 * dayMs})
	j.apply(noon2026, UpdateTenant{Tenant: 1, SetPayloadPolicy: true, PayloadPolicy: PayloadRawDebugWindow})
	for i := range 3 {
		j.apply(noon2026, anEvent(fmt.Sprint(i)))
	}
	j.apply(noon2026, report(j, 1, DeliverySucceeded))
	j.apply(noon2026, report(j, 2, DeliveryFailed))
	j.advance(noon2026 + 2*dayMs - 1)
	if e := eventBySeq(j.m, 1); e.Form != PayloadWhole {
		t.Errorf("just before the payload expires: %+v, want the whole payload", e)
	}
	if due, ok := j.m.ReapDueMs(); !ok || due > noon2026+2*dayMs {
		t.Errorf("the sweep is due at %d, %t, want by %d", due, ok, noon2026+2*dayMs)
	}
	j.advance(noon2026 + 2*dayMs)
	if e := eventBySeq(j.m, 1); e.Form != PayloadNone || e.Payload != nil {
		t.Errorf("when the payload expires: %+v, want no payload", e)
	}
	j.advance(noon2026 + 10*dayMs)
	if e := eventBySeq(j.m, 1); e != nil {
		t.Errorf("when the event expires: %+v, want nil", e)
	}
	j.advance(noon2026 + 1_000*dayMs)
	if e := eventBySeq(j.m, 3); e == nil || e.Form != PayloadWhole {
		t.Errorf("the event with attempts to come is %+v, want it kept with the whole payload", e)
	}
}

// TestRoomForEvents: the oldest settled events are removed first, then the oldest that failed or are held, after a
// warning. Only queued events keep a new one out.
func TestRoomForEvents(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	j := connectedJournal(t, Plan{})
	j.apply(noon2026, UpdateTenant{Tenant: 1, SetPayloadPolicy: true, PayloadPolicy: PayloadRawDebugWindow})
	other := aSource()
	other.PublicID, other.Name = "src_2", "other"
	j.apply(noon2026, PutSource{Source: other})
	sent := 0
	send := func(source SourceID) Result {
		sent++
		c := anEvent(fmt.Sprint(sent))
		c.Source, c.Payload = source, make([]byte, MaxEventPayloadBytes)
		return j.apply(noon2026, c)
	}
	const most = MaxEventBytesPerTenant/MaxEventPayloadBytes - 1
	for n := range most {
		if got := warningsOf(j.m); n == most*8/10 && got != "" {
			t.Errorf("warned too early: %s, want no warning", got)
		}
		if r := send(1); r.Outcome != EventAccepted {
			t.Fatalf("event %d: %+v, want EventAccepted", n, r)
		}
	}
	if got := warningsOf(j.m); got != "events.waiting.80_percent" {
		t.Errorf("warnings are %q, want events.waiting.80_percent", got)
	}
	if r := send(2); r.Outcome != StorageFull || r.Limit != MaxEventsPerTenant {
		t.Errorf("while all events have attempts to come: %+v, want StorageFull with Limit %d", r, MaxEventsPerTenant)
	}
	wantRoom := func(what string, dropped, kept uint64) {
		t.Helper()
		assert.Equal(t, what+": outcome", send(2).Outcome, EventAccepted)
		if eventBySeq(j.m, dropped) != nil {
			t.Errorf("%s: event %d is kept, want it evicted", what, dropped)
		}
		if eventBySeq(j.m, kept) == nil {
			t.Errorf("%s: event %d is evicted, want it kept", what, kept)
		}
	}
	j.apply(noon2026, report(j, 1, DeliveryFailed))
	j.apply(noon2026, report(j, 4, DeliverySucceeded))
	j.apply(noon2026, report(j, 3, DeliverySucceeded))
	wantRoom("delivered", 3, 4)
	wantRoom("delivered", 4, 1)
	wantRoom("a dead letter", 1, 2)
	if r := send(2); r.Outcome != StorageFull {
		t.Errorf("nothing is left that may be dropped: %+v, want StorageFull", r)
	}
	j.apply(noon2026, report(j, 5, DeliveryDisable))
	if r := send(1); r.Outcome != StorageFull {
		t.Errorf("an event for the source that is disabled: %+v, want StorageFull", r)
	}
	wantRoom("of a source that is disabled", 2, 6)
}

func TestWarnings(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{MonthlyEvents: 5, MonthlyClaims: 10})
	own := aSource()
	own.PublicID, own.Provider = "src_own", OwnProvider
	for i := range 6 {
		j.apply(noon2026, anEvent(fmt.Sprint(i)))
	}
	j.apply(noon2026, PutSource{Source: own})
	for i := range 12 {
		j.apply(noon2026, Claim{ID: recordID(fmt.Sprint(i)), Owner: "o", Token: tok(1), LeaseMs: 1_000, TTLMs: ttlMs})
	}
	var got []string
	eachEvent(j.m.rows, func(e *Event) bool {
		if e.Provider == OwnProvider {
			got = append(got, fmt.Sprintf("%s %s %s", e.Type, e.Status, e.Detail))
		}
		return true
	})
	want := []string{
		`usage.events.80_percent ignored {"meter":"events","month":"2026-11","count":4,"limit":5,"percent":80}`,
		`usage.events.100_percent ignored {"meter":"events","month":"2026-11","count":5,"limit":5,"percent":100}`,
		`usage.claims.80_percent queued {"meter":"claims","month":"2026-11","count":8,"limit":10,"percent":80}`,
		`usage.claims.100_percent queued {"meter":"claims","month":"2026-11","count":10,"limit":10,"percent":100}`,
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("warnings are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestListEvents(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	for i := range 10 {
		c := anEvent(fmt.Sprint(i))
		if i%2 == 1 {
			c.Type = "refund.created"
		}
		j.apply(noon2026+int64(i), c)
	}
	j.apply(noon2026+10, repetition("3"))
	j.apply(noon2026+11, report(j, 5, DeliverySucceeded))
	seqs := func(p EventPage) (list []uint64) {
		for _, e := range p.Events {
			list = append(list, e.ID.Seq)
		}
		return list
	}
	for _, tt := range []struct {
		name string
		q    EventQuery
		want string
	}{
		{"all", EventQuery{Limit: 99}, "[10 9 8 7 6 5 4 3 2 1] 0"},
		{"a page", EventQuery{Limit: 4}, "[10 9 8 7] 7"},
		{"the next", EventQuery{Limit: 4, Before: 7}, "[6 5 4 3] 3"},
		{"the last", EventQuery{Limit: 2, Before: 3}, "[2 1] 0"},
		{"a type", EventQuery{Limit: 9, Type: "refund.created"}, "[10 8 6 4 2] 0"},
		{"types", EventQuery{Limit: 2, Type: "payment.*"}, "[9 7] 7"},
		{"processed", EventQuery{Limit: 9, Status: EventProcessed}, "[5] 0"},
		{"repeated", EventQuery{Limit: 9, HasDuplicates: true}, "[4] 0"},
		{"a time", EventQuery{Limit: 9, FromMs: noon2026 + 2, ToMs: noon2026 + 5}, "[5 4 3] 0"},
		{"a provider", EventQuery{Limit: 9, Provider: "github"}, "[] 0"},
		{"a source", EventQuery{Limit: 1, Source: DefaultSourceName}, "[10] 10"},
		{"another tenant", EventQuery{Tenant: 2, Limit: 9}, "[] 0"},
	} {
		if tt.q.Tenant == 0 {
			tt.q.Tenant = 1
		}
		page := j.m.EventLog().List(tt.q)
		if got := fmt.Sprint(seqs(page), page.Next); got != tt.want {
			t.Errorf("%s: %s, want %s", tt.name, got, tt.want)
		}
	}
	got := fmt.Sprint(j.m.EventLog().Count(EventQuery{Tenant: 1, Status: EventFailed, Before: 2, FromMs: noon2026 + 1}))
	if want := "[{stripe 0 queued 0 8 1 1} {stripe 0 processed 0 1 0 0}]"; got != want {
		t.Errorf("counts are %s, want %s", got, want)
	}
}

// TestListEventsOfAWrongClock: one event has a date a day too early, which hides none of the others.
func TestListEventsOfAWrongClock(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	j.apply(noon2026, anEvent("1"))
	j.apply(noon2026, SetWallOffset{-dayMs})
	j.apply(noon2026, anEvent("2"))
	j.apply(noon2026, SetWallOffset{0})
	j.apply(noon2026, anEvent("3"))
	if page := j.m.EventLog().List(EventQuery{Tenant: 1, FromMs: noon2026, Limit: 9}); len(page.Events) != 2 {
		t.Errorf("%d events are listed, want the first and the last", len(page.Events))
	}
}

func TestEventIDs(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		id := EventID{rapid.Uint64().Draw(rt, "seq"), rapid.Uint64().Draw(rt, "nonce")}
		text := id.String()
		if got, ok := ParseEventID(text); !ok || got != id {
			rt.Fatalf("ParseEventID(%q) = %v, %t, want %v, true", text, got, ok, id)
		}
		if len(text) != 30 {
			rt.Fatalf("%q has %d bytes, want 30", text, len(text))
		}
	})
	for _, bad := range []string{"", "evt_", "evt_1", "evt_" + strings.Repeat("0", 25) + "1", "evt_" + strings.Repeat("W", 26),
		"ev_" + strings.Repeat("0", 26), "evt_" + strings.Repeat("0", 27), "evt_" + strings.Repeat("0", 24) + "\n0"} {
		if id, ok := ParseEventID(bad); ok {
			t.Errorf("%q is taken for %v, want it refused", bad, id)
		}
	}
}

// TestEventsProperty: after any changes of events, the trees agree with each other, and a restored machine behaves like
// the original.
func TestEventsProperty(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		j := connectedJournal(t, Plan{MonthlyEvents: 12, HoldEvents: true, EventRetentionMs: 3 * dayMs, PayloadRetentionMs: dayMs})
		own := aSource()
		own.PublicID, own.Provider = "src_own", OwnProvider
		j.apply(noon2026, PutSource{Source: own})
		if rapid.Bool().Draw(rt, "level 5") {
			j.apply(noon2026, toLevel5)
			if rapid.Bool().Draw(rt, "level 6") {
				j.apply(noon2026, toLevel6)
			}
		}
		for range rapid.IntRange(1, 60).Draw(rt, "commands") {
			j.apply(j.m.ClockMs()+rapid.SampledFrom([]int64{0, 1, 5_000, dayMs}).Draw(rt, "later"), drawEventCommand(rt, j))
		}
		checkEventIndexes(rt, j.m)
		m := mustRestore(t, written(t, j.m.Snapshot()))
		if dump(m) != dump(j.m) {
			rt.Fatalf("restored\n%s\nwant\n%s", diff(dump(m), dump(j.m)), diff(dump(j.m), dump(m)))
		}
		checkEventIndexes(rt, m)
		for i := range 10 {
			entry := encodeEntry(j.m.ClockMs()+int64(i)*dayMs/2, drawEventCommand(rt, j))
			index := j.m.Index() + 1
			for _, x := range []*Machine{m, j.m} {
				if _, _, err := x.Apply(index, 1, entry); err != nil {
					rt.Fatal(err)
				}
			}
			if got, want := dump(m), dump(j.m); got != want {
				rt.Fatalf("after entry %d, the restored machine has\n%s\nwant\n%s", i, diff(got, want), diff(want, got))
			}
			if got, want := m.Digest(), j.m.Digest(); got != want {
				rt.Fatalf("after entry %d, the restored machine has the digest %#x, want %#x", i, got, want)
			}
		}
	})
}

func drawEventCommand(rt *rapid.T, j *journal) Command {
	id := EventID{uint64(rapid.IntRange(1, int(j.m.acceptedEvents)+1).Draw(rt, "seq")), 7}
	number := uint32(1)
	if e := j.m.Event(1, id); e != nil {
		number = e.Attempts + 1
	}
	switch rapid.IntRange(0, 17).Draw(rt, "kind") {
	default:
		c := anEvent(fmt.Sprint(rapid.IntRange(0, 30).Draw(rt, "id")))
		c.Nonce = uint64(rapid.IntRange(7, 9).Draw(rt, "nonce"))
		return c
	case 0, 1, 2:
		result := DeliveryResult(rapid.IntRange(1, int(deliveryResultEnd)-1).Draw(rt, "result"))
		return ReportAttempt{Tenant: 1, Event: id, Number: number, Result: result, NextAtMs: j.m.ClockMs() + 5_000,
			SetPayload: rapid.Bool().Draw(rt, "set"), Form: PayloadPartial, Payload: []byte("x")}
	case 3:
		return ReplayEvents{Tenant: 1, Events: []EventID{id}, Nonce: "n"}
	case 4:
		return IgnoreEvents{Tenant: 1, Events: []EventID{id}}
	case 5:
		s := *j.m.Directory().SourceByID(1)
		s.Disabled = rapid.Bool().Draw(rt, "disabled")
		return PutSource{Source: s, IfRevision: s.Revision}
	case 6:
		return roll(j, "src_1", rapid.SampledFrom([]string{"a", "b", "c"}).Draw(rt, "secret"),
			rapid.SampledFrom([]int64{0, 1, 5_000, dayMs, MaxSigningOverlapMs}).Draw(rt, "overlap"))
	case 7:
		return HoldDeliveries{Held: rapid.Bool().Draw(rt, "held")}
	case 8:
		return SetWallOffset{rapid.SampledFrom([]int64{0, -40 * dayMs, 40 * dayMs}).Draw(rt, "offset")}
	case 9:
		return UpdateTenant{Tenant: 1, SetSuspended: true, Suspended: rapid.Bool().Draw(rt, "suspended")}
	case 10:
		return ForgetEvent{Tenant: 1, Event: id}
	case 12:
		return EraseEvents{Tenant: 1, Events: []EventID{id}}
	case 11:
		return j.edit(1, func(s *Source) {
			s.CallbackURL = rapid.SampledFrom([]string{"", "https://example.com"}).Draw(rt, "url")
		})
	}
}

// checkEventIndexes compares what is kept beside the events with what follows from them.
func checkEventIndexes(rt *rapid.T, m *Machine) {
	got, want := m.events, newEventStore(store.NewRows(nil))
	eachEvent(m.rows, func(e *Event) bool {
		if e.Erased() {
			switch {
			case e.PayloadBytes() > 0 || e.hasFullPayload():
				rt.Fatalf("the erased event is %+v, want it without a payload", e)
			case !e.Status.Settled():
				rt.Fatalf("the erased event is %+v, want it settled", e)
			case e.Forgotten:
				rt.Fatalf("the erased event is %+v, want Forgotten false", e)
			}
		}
		want.put(e, nil)
		return true
	})
	if a, b := indexKeys(got), indexKeys(want); a != b {
		rt.Fatalf("indexes:\n%s\nwant\n%s", a, b)
	}
	checkOverlaps(rt, m)
	if fmt.Sprint(got.awaiting) != fmt.Sprint(want.awaiting) {
		rt.Fatalf("%v await a destination, want %v", got.awaiting, want.awaiting)
	}
	if got.byStatus != want.byStatus {
		rt.Fatalf("statuses %v, want %v", got.byStatus, want.byStatus)
	}
	if fmt.Sprint(got.sources) != fmt.Sprint(want.sources) || fmt.Sprint(got.tenants) != fmt.Sprint(want.tenants) {
		rt.Fatalf("counts %v %v, want %v %v", got.sources, got.tenants, want.sources, want.tenants)
	}
}

// indexKeys writes out the keys of payloads and indexes, and those of the queues as their readers see them.
func indexKeys(s *eventStore) string {
	var b bytes.Buffer
	write := func(key, _ []byte) bool {
		fmt.Fprintf(&b, "%x\n", key)
		return true
	}
	s.rows.Scan([]byte{store.KindPayload}, []byte{store.KindPayload + 1}, false, write)
	s.rows.Scan([]byte{kindProviderID}, []byte{store.KindEventsEnd}, false, write)
	tree.Of(s.queues.byID).Ascend(func(q *rowQueue) bool { return write(q.first(), nil) && s.queues.each(q.id, write) })
	return b.String()
}

func TestSourceQueue(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{MonthlyEvents: 3, HoldEvents: true})
	other := aSource()
	other.PublicID, other.Name = "src_2", "other"
	j.apply(noon2026, PutSource{Source: other})
	queue := func(what string, id SourceID, queued, dueMs int64) {
		t.Helper()
		if n, at := j.m.SourceQueue(id); n != queued || at != dueMs {
			t.Errorf("%s: %d queued, due at %d; want %d at %d", what, n, at-noon2026, queued, dueMs-noon2026)
		}
	}
	queue("nothing came", 1, 0, 0)
	for i := range 4 { // the last is held for the plan's limit
		j.apply(noon2026+int64(i), anEvent(fmt.Sprint("e", i)))
	}
	queue("three came", 1, 3, noon2026)
	queue("the other source", 2, 0, 0)
	j.apply(0, report(j, 1, DeliveryRetry)) // comes again in 5 s
	queue("the first is put off", 1, 3, noon2026+1)
	j.apply(0, report(j, 2, DeliverySucceeded))
	j.apply(0, report(j, 3, DeliveryFailed))
	queue("the others are done", 1, 1, eventBySeq(j.m, 1).NextAtMs)
	if r := j.apply(0, DeleteSource{Tenant: 1, PublicID: "src_1"}); r.Outcome != Conflict || r.Count != 3 {
		t.Errorf("deleting the source while one event is queued, one failed and one held: %+v, want Conflict with Count 3", r)
	}
	j.apply(0, UpdateTenant{Tenant: 1, SetSuspended: true, Suspended: true})
	queue("the tenant is suspended", 1, 1, 0)
	queue("there is no such source", 9, 0, 0)
}

// TestRetriedProposalIsNoDuplicate: a proposer that lost the result proposes the same command again. That does not
// count as a duplicate.
func TestRetriedProposalIsNoDuplicate(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	put := j.apply(noon2026, PutSource{Source: Source{
		Tenant: 1, PublicID: "src_1", Provider: "stripe", Name: DefaultSourceName, CallbackURL: "https://a.example/",
		DedupeWindowMs: DefaultDedupeWindowMs,
	}})
	if put.Outcome != OK {
		t.Fatalf("creating the source: %+v, want OK", put)
	}
	accept := AcceptEvent{Tenant: 1, Source: put.Source.ID, Nonce: 7, ProviderID: "evt_1", Payload: []byte("sealed")}
	first := j.apply(noon2026, accept)
	again := j.apply(noon2026+1, accept)
	assert.MustEqual(t, "outcome of the proposal", first.Outcome, EventAccepted)
	assert.Equal(t, "outcome of the retried proposal", again.Outcome, EventAccepted)
	if !sameEvent(again.Event, first.Event) {
		t.Errorf("event of the retried proposal = %+v, want %+v", again.Event, first.Event)
	}
	accept.Nonce = 8
	repeated := j.apply(noon2026+2, accept)
	if assert.Equal(t, "outcome of the repetition", repeated.Outcome, EventDuplicate) {
		assert.Equal(t, "event of the repetition", repeated.Event.ID, first.Event.ID)
		assert.Equal(t, "duplicates", repeated.Event.Duplicates, 1)
	}
	if _, events := j.m.EventUsage(1); events != 1 {
		t.Errorf("%d events are counted, want 1", events)
	}
}

// warningsOf are the types of the events that the cluster itself has made.
func warningsOf(m *Machine) string {
	var types []string
	eachEvent(m.rows, func(e *Event) bool {
		if e.Provider == OwnProvider {
			types = append(types, e.Type)
		}
		return true
	})
	return strings.Join(types, " ")
}

// TestDeadLettersExpire: a dead letter is kept as long as a delivered event, from its last attempt on. Its tenant is
// warned before, even if nothing was applied for a long time, and only once for several events.
func TestDeadLettersExpire(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{EventRetentionMs: 100 * dayMs, PayloadRetentionMs: 10 * dayMs})
	for i := range 3 {
		j.apply(noon2026, anEvent(fmt.Sprint(i)))
	}
	failed := noon2026 + 3*dayMs
	j.apply(failed, report(j, 1, DeliveryFailed))
	j.apply(failed+1, report(j, 2, DeliveryFailed))
	j.advance(failed + 8*dayMs - 1)
	if got := warningsOf(j.m); got != "" {
		t.Errorf("warned too early: %s, want no warning", got)
	}
	j.advance(failed + 50*dayMs) // as if the cluster had been down
	assert.Equal(t, "warnings", warningsOf(j.m), "events.undelivered.expiring")
	assert.Equal(t, "form of the payload after the warning", eventBySeq(j.m, 1).Form, PayloadWhole)
	j.advance(failed + 52*dayMs)
	if e := eventBySeq(j.m, 1); e == nil || e.Form != PayloadNone {
		t.Errorf("two days after the warning: %+v, want the event without its payload", e)
	}
	j.advance(failed + 101*dayMs)
	assert.Equal(t, "first dead letter after the retention", eventBySeq(j.m, 1), nil)
	assert.Equal(t, "second dead letter after the retention", eventBySeq(j.m, 2), nil)
	if e := eventBySeq(j.m, 3); e == nil || e.Form != PayloadWhole {
		t.Errorf("the event with attempts to come is %+v, want it kept with the whole payload", e)
	}
}

// TestReplayBringsTheNextAttemptForward: a replayed event that waits for its next attempt is due at once, with a new
// schedule. Events of a disabled source stay held.
func TestReplayBringsTheNextAttemptForward(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	j.apply(noon2026, anEvent("e"))
	j.apply(noon2026, report(j, 1, DeliveryRetry))
	replay := ReplayEvents{Tenant: 1, Events: []EventID{eventBySeq(j.m, 1).ID}, Nonce: "n"}
	r := j.apply(noon2026+1, replay)
	assert.Equal(t, "replayed events", r.Count, 1)
	e := eventBySeq(j.m, 1)
	assert.Equal(t, "NextAtMs after the replay", e.NextAtMs, noon2026+1)
	assert.Equal(t, "ScheduleAttempts after the replay", e.ScheduleAttempts, 0)
	assert.Equal(t, "Attempts after the replay", e.Attempts, 1)
	assert.Equal(t, "replayed events while the event is due", j.apply(noon2026+2, replay).Count, 0)
	j.apply(noon2026+3, report(j, 1, DeliveryRetry))
	s := *j.m.Directory().SourceByID(1)
	s.Disabled = true
	j.apply(noon2026+4, PutSource{Source: s, IfRevision: s.Revision})
	assert.Equal(t, "replayed events while the source is disabled", j.apply(noon2026+5, replay).Count, 0)
}

// TestIgnoredEventsCanBeReplayed: an event that was ignored by mistake can still be delivered, whatever the payload
// policy is.
func TestIgnoredEventsCanBeReplayed(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	j.apply(noon2026, anEvent("e"))
	ids := []EventID{eventBySeq(j.m, 1).ID}
	j.apply(noon2026, IgnoreEvents{Tenant: 1, Events: ids})
	assert.Equal(t, "replayed events", j.apply(noon2026, ReplayEvents{Tenant: 1, Events: ids, Nonce: "n"}).Count, 1)
	assert.Equal(t, "form of the payload after the replay", eventBySeq(j.m, 1).Form, PayloadWhole)
	j.apply(noon2026, IgnoreEvents{Tenant: 1, Events: ids})
	j.advance(noon2026 + DefaultPayloadRetentionMs)
	assert.Equal(t, "form of the payload after the retention", eventBySeq(j.m, 1).Form, PayloadNone)
}
