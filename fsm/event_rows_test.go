package fsm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

var shortRetention = Plan{EventRetentionMs: 2 * dayMs, PayloadRetentionMs: dayMs}

func allEvents(m *Machine) (all []*Event) {
	eachEvent(m.rows, func(e *Event) bool {
		all = append(all, e)
		return true
	})
	return all
}

func (x *eventTraffic) checkQueries(n int) {
	x.tb.Helper()
	all, log := allEvents(x.m), x.m.EventLog()
	defer log.Close()
	for range n {
		q := x.query()
		page, counts := answerSlowly(all, x.m.Directory(), q)
		if got := log.List(q); got.Next != page.Next || !slices.EqualFunc(got.Events, page.Events, func(a, b *Event) bool {
			return a.ID == b.ID && a.Payload == nil && a.PayloadBytes() == len(b.Payload)
		}) {
			x.tb.Fatalf("%+v: %d events up to %d, want %d up to %d", q, len(got.Events), got.Next, len(page.Events), page.Next)
		}
		if got := log.Count(q); !slices.Equal(got, counts) {
			x.tb.Fatalf("%+v: counts %v, want %v", q, got, counts)
		}
		q.Limit = len(all)
		want := log.List(q).Events
		q.OldestFirst, q.After = true, q.Before/2
		want = slices.DeleteFunc(want, func(e *Event) bool { return e.ID.Seq <= q.After })
		if slices.Reverse(want); !slices.EqualFunc(log.List(q).Events, want, func(a, b *Event) bool { return a.ID == b.ID }) {
			x.tb.Fatalf("%+v: the oldest events do not come first", q)
		}
	}
}

// watchedDisk counts the reads by the kind of row, and the payloads that are written.
type watchedDisk struct {
	*testDisk
	gets, scans [256]int
	payloads    int
}

func (d *watchedDisk) Get(key []byte) ([]byte, bool) {
	d.gets[key[0]]++
	return d.testDisk.Get(key)
}

func (d *watchedDisk) Scan(from, to []byte, backwards bool, yield func(key, value []byte) bool) {
	d.scans[from[0]]++
	d.testDisk.Scan(from, to, backwards, yield)
}

func (d *watchedDisk) Freeze() (store.Reader, func()) { return d, func() {} }

func (d *watchedDisk) Commit(writes []store.Write, dropped []store.Range) {
	for _, w := range writes {
		if w.Key[0] == store.KindPayload && !w.Deleted {
			d.payloads++
		}
	}
	d.testDisk.Commit(writes, dropped)
}

func (d *watchedDisk) eventReads() (n int) {
	for kind := store.KindEvents; kind < store.KindEventsEnd; kind++ {
		n += d.gets[kind] + d.scans[kind]
	}
	return n + d.gets[store.KindPayload]
}

// reopen moves a journal to a new disk, by way of a checkpoint.
func reopen(t *testing.T, j *journal) *watchedDisk {
	t.Helper()
	s, err := j.m.Checkpoint()
	if err != nil {
		t.Fatal(err)
	}
	d, cfg := &watchedDisk{testDisk: (&testDisk{Rows: j.m.rows}).clone()}, testConfig()
	cfg.Disk = d
	if j.m, err = Open(cfg, readerOf(t, written(t, s))); err != nil {
		t.Fatal(err)
	}
	return d
}

// TestEventsAcrossCheckpoints: a machine that starts from checkpoints again and again reads no event for that, goes on like one that
// never stops, and answers queries as if it had looked at every event.
func TestEventsAcrossCheckpoints(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	x, steady := newEventTraffic(t, 1, shortRetention), newEventTraffic(t, 1, shortRetention)
	x.apply(0, toLevel5)
	steady.apply(0, toLevel5)
	state := func(m *Machine) string {
		s := m.events
		return fmt.Sprint(m.Digest(), s.byStatus, s.tenants, s.sources, s.arrivals, indexKeys(s))
	}
	for range 6 {
		for range 400 {
			x.step()
			steady.step()
		}
		d := reopen(t, x.journal)
		x.m.ReapDueMs()
		x.m.NextEventDueMs()
		if n := d.eventReads(); n > 0 {
			t.Errorf("a start reads events %d times", n)
		}
		if got, want := state(x.m), state(steady.m); got != want {
			t.Fatal(diff(got, want))
		}
		x.checkQueries(60)
		steady.checkQueries(60)
	}
	fresh := mustRestore(t, written(t, x.m.Snapshot()))
	if got, want := indexKeys(x.m.events), indexKeys(fresh.events); got != want {
		t.Error(diff(got, want))
	}
}

// backlog returns a journal on a disk with that many queued events. The first has failed.
func backlog(t *testing.T, events int) (*journal, *watchedDisk) {
	j := connectedJournal(t, shortRetention)
	j.apply(0, toLevel5)
	for i := range events {
		j.apply(0, anEvent(fmt.Sprint("e", i)))
	}
	j.apply(0, report(j, 1, DeliveryFailed))
	return j, reopen(t, j)
}

func TestEventsAreReadSparingly(t *testing.T) {
	t.Parallel()
	const events = 1_024
	j, d := backlog(t, events)
	if j.advance(noon2026 + 1); d.eventReads() > 0 {
		t.Error("an empty entry reads events")
	}
	log := j.m.EventLog()
	defer log.Close()
	counts := log.Count(EventQuery{Tenant: 1})
	if assert.Equal(t, "number of counts", len(counts), 2) {
		assert.Equal(t, "events of the first count", counts[0].Events, events-1)
	}
	assert.AtMost(t, "blocks read to count", d.scans[kindEvent], 0)
	for _, q := range []EventQuery{{Tenant: 1, Limit: 9, Status: EventFailed}, {Tenant: 1, Limit: 9, Name: "e7"}} {
		if page := log.List(q); len(page.Events) != 1 || d.scans[kindEvent] != 1 {
			t.Errorf("%d blocks are read for %d events of %+v", d.scans[kindEvent], len(page.Events), q)
		}
	}
	due := j.m.DueEvents(j.m.ClockMs(), upTo(events))
	j.apply(0, IgnoreEvents{Tenant: 1, Events: []EventID{due[1].ID}})
	if j.advance(noon2026 + dayMs); len(due) != events-1 || d.gets[store.KindPayload] > 0 {
		t.Errorf("%d payloads are read for %d due events and a sweep", d.gets[store.KindPayload], len(due))
	}
	j.apply(0, ReportAttempt{Tenant: 1, Event: due[0].ID, Number: 1, Result: DeliveryRetry})
	if payload := j.m.EventPayload(1, due[0].ID); string(payload) != "sealed" || d.payloads > 0 {
		t.Errorf("payload %q; written again %d times", payload, d.payloads)
	}
}

// TestQueriesAcrossWideBlocks: blocks of both tiers end by their number of events and by their size, and lose events.
func TestQueriesAcrossWideBlocks(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	// The blocks of level 5 lack the provider's own name of a type, so a filter on the type cannot skip them.
	t.Run("level 5", func(t *testing.T) { queryWideBlocks(t, false, EventQuery{Tenant: 1, Limit: 9, Source: "none"}) })
	t.Run("level 6", func(t *testing.T) { queryWideBlocks(t, true, EventQuery{Tenant: 1, Limit: 9, Type: "none"}) })
}

func queryWideBlocks(t *testing.T, level6 bool, empty EventQuery) {
	t.Parallel()
	x := newEventTraffic(t, 1, shortRetention)
	if x.apply(0, toLevel5); level6 {
		x.apply(0, toLevel6)
	}
	x.step()
	x.advance(noon2026 + dayMs)
	s, events := x.m.events, 3*blockTiers[0].events
	for i := range events {
		e := &Event{Tenant: 1, ID: EventID{Seq: uint64(len(x.ids) + 1)}, Provider: "github", SourceName: "n0", Status: EventIgnored,
			ProviderID: fmt.Sprint("e", i), Type: pickOf(x, "order.paid", "payment.made"), ReceivedAtMs: noon2026 + int64(i*dayMs/events)}
		if e.allTypesGrouped = level6; i/1_000 == 5 {
			e.Type = fmt.Sprint("rare.", i*i, strings.Repeat("x", 50))
		}
		s.put(e, nil)
		x.ids = append(x.ids, e.ID)
	}
	for i, e := range allEvents(x.m) {
		if i/1_000 == 4 || i%7 == 0 {
			s.remove(e)
		} else if changed := *e; i%100 == 0 {
			changed.Duplicates += 2
			s.put(&changed, e)
		}
	}
	d := reopen(t, x.journal)
	log := x.m.EventLog()
	defer log.Close()
	log.Count(EventQuery{Tenant: 1})
	if log.List(empty); d.eventReads() != 2 {
		t.Errorf("%d reads for a count and an empty page", d.eventReads())
	}
	x.checkQueries(100)
}

func TestNameOfVeryManyEvents(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	m := New(testConfig())
	for seq := range uint64(maxNamedEvents + 2) {
		m.events.put(&Event{Tenant: 1, ID: EventID{Seq: seq + 1}, Provider: "p", SourceName: "s", Status: EventIgnored,
			ProviderID: fmt.Sprint([]string{"other/", "order/"}[min(seq, 1)], seq)}, nil)
	}
	log, q := m.EventLog(), EventQuery{Tenant: 1, Name: "order", Limit: 2}
	defer log.Close()
	if page, counts := log.List(q), log.Count(q); page.Next != maxNamedEvents+1 || counts[0].Events != maxNamedEvents+1 {
		t.Errorf("page up to %d, counts %v", page.Next, counts)
	}
	for prefix, want := range map[string]bool{"order/": true, eventIDPrefix: true, "order/1": false} {
		if got := log.List(EventQuery{Tenant: 1, NamePrefix: prefix, Limit: 1}).Partial; got != want {
			t.Errorf("the search for %q is partial: %t", prefix, got)
		}
	}
}

func TestLostPayloadIsNoAnswer(t *testing.T) {
	t.Parallel()
	j, d := backlog(t, 2)
	e, cmd := eventBySeq(j.m, 2), report(j, 2, DeliverySucceeded)
	d.Delete(payloadKey(e))
	read := func() (err error) {
		defer store.Catch(&err)
		j.m.EventPayload(1, e.ID)
		return nil
	}
	if err := read(); !errors.As(err, new(store.Failure)) {
		t.Errorf("read: %v", err)
	}
	if _, _, err := j.m.Apply(j.index+1, 1, encodeEntry(0, cmd)); !errors.As(err, new(store.Failure)) {
		t.Errorf("applied: %v", err)
	}
}
