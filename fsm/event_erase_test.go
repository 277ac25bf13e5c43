package fsm

import (
	"bytes"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

const personal = "ada@example.com"

func personalEvent(id, eventType string, nonce uint64) AcceptEvent {
	c := typed(id, eventType, nonce)
	c.Payload, c.BodyHash[1] = []byte(personal), byte(nonce) // a provider's resend may have another body
	return c
}

func (j *journal) erase(e *Event) int64 {
	return j.apply(0, Audited{ada, EraseEvents{1, []EventID{e.ID}}}).Count
}

func (j *journal) holdsPersonal() (found bool) {
	j.m.rows.Scan([]byte{0}, []byte{0xff}, false, func(_, row []byte) bool {
		found = bytes.Contains(row, []byte(personal))
		return !found
	})
	return found
}

func erasingJournal(t *testing.T) *journal {
	j := fannedJournal(t, Plan{})
	j.apply(0, toLevel6)
	j.apply(0, keepWholePayloads)
	return j
}

func TestErasedEventsStayDuplicates(t *testing.T) {
	t.Parallel()
	answered := func(result DeliveryResult) func(*journal, *Event) {
		return func(j *journal, e *Event) {
			c := report(j, e.ID.Seq, result)
			c.Attempt.Answer = personal
			j.apply(0, c)
		}
	}
	for name, c := range map[string]struct {
		eventType string
		before    func(*journal, *Event)
		want      EventStatus
	}{
		"queued":      {"order.made", func(*journal, *Event) {}, EventIgnored},
		"retried":     {"order.made", answered(DeliveryRetry), EventIgnored},
		"dead letter": {"order.made", answered(DeliveryFailed), EventIgnored},
		"delivered":   {"order.made", answered(DeliverySucceeded), EventProcessed},
		"unmatched":   {"other", func(*journal, *Event) {}, EventIgnored},
		"forgotten": {"order.made", func(j *journal, e *Event) {
			j.attempt(e, DeliverySucceeded)
			j.apply(0, ForgetEvent{1, e.ID})
		}, EventProcessed},
	} {
		t.Run(name, func(t *testing.T) {
			j := erasingJournal(t)
			e := j.apply(0, personalEvent("e", c.eventType, 1)).Event
			c.before(j, e)
			inFlight := report(j, e.ID.Seq, DeliverySucceeded)
			inFlight.SetPayload, inFlight.Form, inFlight.Payload, inFlight.Attempt.Answer = true, PayloadWhole, []byte(personal), personal
			ids, stored := j.m.stored.of(1, j.m.ClockMs()), j.m.StoredBytes(1)
			assert.MustEqual(t, "personal data is stored before the erasure", j.holdsPersonal(), true)
			assert.MustEqual(t, "events changed by the first erasure", j.erase(e), 1)
			assert.MustEqual(t, "events changed by the second erasure", j.erase(e), 0)
			assert.Equal(t, "bytes of the dedupe records", j.m.stored.of(1, j.m.ClockMs()), ids)
			assert.AtMost(t, "stored bytes", j.m.StoredBytes(1), stored-int64(len(personal)))
			assert.Equal(t, "waiting events", j.m.events.waiting(1), 0)
			j.m = mustRestore(t, written(t, j.m.Snapshot()))
			j.apply(0, aDestination("late"))
			for _, cmd := range []Command{
				inFlight, ForgetEvent{1, e.ID}, ReplayEvents{Tenant: 1, Events: []EventID{e.ID}, Nonce: "n"},
				ReplayTo{Tenant: 1, Destination: 4, Events: []EventID{e.ID}, PayloadBytes: 100, Nonce: "n"},
			} {
				if r := j.apply(0, cmd); r.Count != 0 || r.Outcome == AttemptNoted {
					t.Errorf("%T gave %+v", cmd, r)
				}
			}
			resend := j.apply(0, personalEvent("e", c.eventType, 2))
			if assert.Equal(t, "outcome of the resend", resend.Outcome, EventDuplicate) {
				assert.Equal(t, "erased after the resend", resend.Event.Erased(), true)
				assert.Equal(t, "status after the resend", resend.Event.Status, c.want)
			}
			j.m.removeEvent(j.m.events.find(1, e.ID))
			if r := j.apply(0, personalEvent("e", c.eventType, 3)); r.Outcome != EventDuplicate || j.holdsPersonal() {
				t.Errorf("the resend after an eviction gave %v, or the contents are stored", r.Outcome)
			}
		})
	}
}

func TestErasureFindsCopies(t *testing.T) {
	t.Parallel()
	const afterWindowMs = DefaultDedupeWindowMs + 1
	for name, c := range map[string]struct {
		prepare func(*journal)
		want    int64
	}{
		"of one request": {func(j *journal) { j.apply(0, personalEvent("e", "order.paid", 1)) }, 2},
		"of a deleted destination": {func(j *journal) {
			j.apply(0, personalEvent("e", "order.paid", 1))
			j.attempt(j.listed(EventQuery{Destination: "paid"})[0], DeliverySucceeded)
			j.apply(0, DeleteSource{1, "dst_paid"})
		}, 2},
		"of a replay after the window": {func(j *journal) {
			e := j.apply(0, personalEvent("e", "order.made", 1)).Event
			j.apply(j.m.ClockMs()+afterWindowMs, ReplayTo{Tenant: 1, Destination: 2, Events: []EventID{e.ID}, PayloadBytes: 100, Nonce: "n"})
		}, 2},
		"of a resend to a new destination": {func(j *journal) {
			j.apply(0, personalEvent("e", "order.made", 1))
			j.apply(0, aDestination("late"))
			j.apply(0, personalEvent("e", "order.made", 2))
		}, 2},
		"of a resend that was let through": {func(j *journal) {
			e := j.apply(0, personalEvent("e", "order.made", 1)).Event
			j.attempt(e, DeliverySucceeded)
			j.apply(0, ForgetEvent{1, e.ID})
			j.apply(0, personalEvent("e", "order.made", 2))
		}, 2},
		"with a longer id, after the window": {func(j *journal) {
			other, own := typed("e", "order.made", 1), personalEvent("e", "order.paid", 2)
			other.Distinction, own.Distinction = "a", "b"
			j.apply(0, other)
			j.apply(0, own)
			j.entry(j.m.ClockMs() + afterWindowMs)
		}, 2},
		"but no other webhook of that id": {func(j *journal) {
			j.apply(0, typed("e", "order.paid", 1))
			j.apply(j.m.ClockMs()+afterWindowMs, personalEvent("e", "order.made", 2))
		}, 1},
	} {
		for nth := range c.want { // whichever copy is named
			j := erasingJournal(t)
			c.prepare(j)
			events := j.listed(EventQuery{})
			if got := j.erase(events[len(events)-1-int(nth)]); got != c.want || j.holdsPersonal() {
				t.Errorf("%s, copy %d: %d events were erased, want %d; contents are left: %v", name, nth, got, c.want, j.holdsPersonal())
			}
		}
	}
}

func TestErasureNeedsLevel6AndItsTenant(t *testing.T) {
	t.Parallel()
	j := fannedJournal(t, Plan{})
	e := j.apply(0, personalEvent("e", "order.made", 1)).Event
	early := j.erase(e)
	j.apply(0, toLevel6)
	j.apply(0, CreateTenant{PublicID: "ten_2", Slug: "other"})
	assert.Equal(t, "events erased at level 5", early, 0)
	assert.Equal(t, "events erased by another tenant", j.apply(0, EraseEvents{2, []EventID{e.ID}}).Count, 0)
	assert.Equal(t, "events erased by their own tenant", j.erase(e), 1)
	if entries := entriesOf(j.m); entries[len(entries)-1].Action != "event.erase" {
		t.Errorf("the audit log ends with %+v", entries[len(entries)-1])
	}
}

func TestErasureKeepsTheEndOfTheDedupeWindow(t *testing.T) {
	t.Parallel()
	for _, offsetMs := range []int64{0, hourMs, -hourMs} {
		j := erasingJournal(t)
		j.entry(noon2026)
		j.must(SetWallOffset{OffsetMs: offsetMs})
		e := j.apply(0, personalEvent("e", "order.made", 1)).Event
		id := dedupeID(e.Tenant, e.Source, e.ProviderID)
		before := j.m.View(id)
		j.erase(e)
		if after := j.m.View(id); after.Record.Status != statusErased || after.ChangesAtMs != before.ChangesAtMs {
			t.Errorf("offset %d: the status is %d, and the end has moved by %d ms", offsetMs, after.Record.Status, after.ChangesAtMs-before.ChangesAtMs)
		}
	}
}
