package cluster

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync/atomic"
	"testing"

	"github.com/syllecta/syllecta/cluster/internal/rowstore"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/internal/assert"
)

// newSource adds a source of the tenant.
func newSource(t *testing.T, leader *Node, tenant fsm.TenantID) fsm.SourceID {
	t.Helper()
	results, _, err := leader.Propose(t.Context(), Call{Command: fsm.PutSource{Source: fsm.Source{
		Tenant: tenant, PublicID: "src_1", Provider: "stripe", Name: fsm.DefaultSourceName, CallbackURL: "https://example.com/",
		DedupeWindowMs: fsm.DefaultDedupeWindowMs,
	}}})
	if err != nil || results[0].Outcome != fsm.OK {
		t.Fatalf("%+v, %v", results, err)
	}
	return results[0].Source.ID
}

// TestEvents: the leader alone lists events, all nodes are told that there are some, and what is due is.
func TestEvents(t *testing.T) {
	t.Parallel()
	leader, followers := newCluster(t)
	tenant := newTenant(t, leader)
	source := newSource(t, leader, tenant)
	for _, n := range append(followers, leader) {
		select {
		case <-n.EventsChanged():
		default:
		}
	}
	var first fsm.EventID
	for i := range 3 {
		results, _, err := leader.Propose(t.Context(), Call{Command: fsm.AcceptEvent{
			Tenant: tenant, Source: source, Nonce: uint64(i + 1), ProviderID: fmt.Sprint(i), Payload: []byte("p"),
		}})
		if err != nil || results[0].Outcome != fsm.EventAccepted {
			t.Fatalf("%+v, %v", results, err)
		}
		if i == 0 {
			first = results[0].Event.ID
		}
	}
	for _, n := range append(followers, leader) {
		<-n.EventsChanged()
	}
	page, err := leader.ListEvents(t.Context(), fsm.EventQuery{Tenant: tenant, Limit: 2})
	if assert.NoError(t, "list events", err) {
		assert.Equal(t, "listed events", len(page.Events), 2)
		assert.NotEqual(t, "next page", page.Next, 0)
	}
	var scanned string
	for query, pages := (fsm.EventQuery{Tenant: tenant}), 0; pages == 0 || query.Before != 0; pages++ {
		query.Before, err = leader.ScanEvents(t.Context(), query, func(e *fsm.Event) (int, bool) {
			scanned += e.ProviderID + string(e.Payload)
			return 0, e.ProviderID != "1"
		})
		if scanned += "|"; err != nil {
			t.Fatal(err)
		}
	}
	if scanned != "2p1p|0p|" {
		t.Errorf("the scan has visited %s", scanned)
	}
	counts, err := leader.CountEvents(t.Context(), fsm.EventQuery{Tenant: tenant})
	if assert.NoError(t, "count events", err) && assert.Equal(t, "counts", len(counts), 1) {
		assert.Equal(t, "counted events", counts[0].Events, 3)
	}
	event, err := leader.Event(t.Context(), tenant, first)
	if assert.NoError(t, "read the first event", err) && assert.NotEqual(t, "first event", event, nil) {
		assert.Equal(t, "provider's id", event.ProviderID, "0")
	}
	if grown := leader.TakeGrownQueues(false); len(grown) != 1 || grown[0] != source {
		t.Errorf("the queues of %v have grown", grown)
	}
	if grown, all := leader.TakeGrownQueues(false), leader.TakeGrownQueues(true); len(grown) != 0 || len(all) != 1 {
		t.Errorf("asked again, the queues of %v have grown, and those of %v have events", grown, all)
	}
	if dueMs, ok := leader.NextEventDueMs(); !ok || dueMs > leader.ClusterNowMs() {
		t.Errorf("next at %d, %t", dueMs, ok)
	}
	if events := leader.Usage(tenant).Events; events != 3 {
		t.Errorf("%d events this month", events)
	}
	if _, err := followers[0].ListEvents(t.Context(), fsm.EventQuery{Tenant: tenant, Limit: 1}); !errors.Is(err, ErrNotLeader) {
		t.Errorf("a follower lists events: %v", err)
	}
	if _, err := followers[0].Event(t.Context(), tenant, first); !errors.Is(err, ErrNotLeader) {
		t.Errorf("a follower shows an event: %v", err)
	}
}

// TestManyDueEvents: a read from a position finds the rest of the queue. A store that has failed finds none,
// and does not say that a payload is gone.
func TestManyDueEvents(t *testing.T) {
	t.Parallel()
	n := newHosts(t, 1, 1)[0].start(t)
	waitFor(t, "the node to lead", n.IsLeader)
	tenant := newTenant(t, n)
	source := newSource(t, n, tenant)
	const events = 200
	for from := 0; from < events; from += 100 {
		calls := make([]Call, 100)
		for i := range calls {
			calls[i].Command = fsm.AcceptEvent{Tenant: tenant, Source: source, Nonce: 1, ProviderID: fmt.Sprint(from + i), Payload: []byte("p")}
		}
		if _, _, err := n.Propose(t.Context(), calls...); err != nil {
			t.Fatal(err)
		}
	}
	due := func(from fsm.DuePosition) (found []*fsm.Event, err error) {
		err = n.ReadDue(source, func(log fsm.DueLog) {
			log.Scan(from, func(e *fsm.Event) bool {
				found = append(found, e)
				return true
			})
		})
		return found, err
	}
	all, err := due(fsm.DuePosition{})
	if err != nil || len(all) != events {
		t.Fatalf("%d events, %v", len(all), err)
	}
	for _, i := range []int{0, 1, 150, events - 1} {
		if rest, err := due(all[i].DuePosition()); err != nil || !reflect.DeepEqual(rest, all[i:]) {
			t.Errorf("from event %d on: %d events, %v", i, len(rest), err)
		}
	}
	n.State.failed.Store(true)
	defer n.State.failed.Store(false)
	if _, err := n.EventToDeliver(tenant, fsm.EventID{Seq: 2 * events}); !errors.Is(err, ErrUnavailable) {
		t.Errorf("an event after a failure: %v", err)
	}
	if found, err := due(fsm.DuePosition{}); !errors.Is(err, ErrUnavailable) || found != nil {
		t.Errorf("the queue after a failure: %d events, %v", len(found), err)
	}
}

// TestLead: what only a leader does begins and ends with each leadership.
func TestLead(t *testing.T) {
	t.Parallel()
	var running, started atomic.Int64
	hosts := newHosts(t, 3, 3)
	for _, h := range hosts {
		h.cfg.OnLeader = func(ctx context.Context, n *Node) {
			started.Add(1)
			running.Add(1)
			defer running.Add(-1)
			if !n.IsLeader() {
				t.Errorf("it runs on %s, which does not lead", n.clusterView.self)
			}
			<-ctx.Done()
		}
	}
	leader, followers := formed(t, startAll(t, hosts))
	waitFor(t, "it runs", func() bool { return running.Load() == 1 && started.Load() == 1 })
	leader.Drain()
	waitForLeader(t, followers...)
	waitFor(t, "it runs on the next leader alone", func() bool { return running.Load() == 1 && started.Load() == 2 })
}

// TestHoldDeliveries: a node that is set to hold deliveries does so from its first entry as leader, and releases none. The
// hold outlives the setting, until somebody releases them.
func TestHoldDeliveries(t *testing.T) {
	t.Parallel()
	h := newHosts(t, 1, 1)[0]
	h.cfg.HoldDeliveries = true
	n := h.start(t)
	waitFor(t, "the node to lead", n.IsLeader)
	by := fsm.Actor{Name: "ada", Role: "admin"}
	var refused *Refusal
	if _, err := n.ReleaseDeliveries(t.Context(), by); !errors.As(err, &refused) || refused.Reason != ReasonDeliveriesHeld {
		t.Errorf("released against the setting: %v", err)
	}
	if err := n.Shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}
	h.cfg.HoldDeliveries = false
	n = h.start(t)
	waitFor(t, "the node to lead again", n.IsLeader)
	if !n.Status().DeliveriesHeld {
		t.Fatal("a restart has released the deliveries")
	}
	if _, err := n.ReleaseDeliveries(t.Context(), by); err != nil || n.Status().DeliveriesHeld {
		t.Errorf("the deliveries are not released: %v", err)
	}
}

// spiedDisk reports each Get, also those of its views.
type spiedDisk struct {
	store.Disk
	onGet func()
}

func (d *spiedDisk) Get(key []byte) ([]byte, bool) { return spiedReader{d.Disk, d}.Get(key) }

func (d *spiedDisk) Freeze() (store.Reader, func()) {
	rows, release := d.Disk.Freeze()
	return spiedReader{rows, d}, release
}

type spiedReader struct {
	store.Reader
	disk *spiedDisk
}

func (r spiedReader) Get(key []byte) ([]byte, bool) {
	r.disk.onGet()
	return r.Reader.Get(key)
}

func TestPayloadIsReadWithoutTheLock(t *testing.T) {
	t.Parallel()
	db, err := rowstore.Open(t.TempDir(), rowstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	disk, config := &spiedDisk{db, func() {}}, fsmConfig()
	config.Disk = disk
	s := &State{machine: fsm.New(config)}
	_, results, err := s.machine.Apply(1, 1, fsm.EncodeEntry(1, fsm.BatchID{1},
		fsm.Encode(fsm.CreateTenant{PublicID: "ten_1", Slug: "shop"}),
		fsm.Encode(fsm.PutSource{Source: fsm.Source{Tenant: 1, PublicID: "src_1", Provider: "stripe", Name: fsm.DefaultSourceName,
			CallbackURL: "https://example.com/", DedupeWindowMs: fsm.DefaultDedupeWindowMs}}),
		fsm.Encode(fsm.AcceptEvent{Tenant: 1, Source: 1, Nonce: 1, ProviderID: "e", Payload: []byte("sealed")})))
	if err != nil {
		t.Fatal(err)
	}
	id, reads := results[2].Event.ID, 0
	disk.onGet = func() {
		if reads++; !s.mu.TryLock() {
			t.Error("a row is read under the lock")
			return
		}
		s.mu.Unlock()
	}
	event, err := s.EventToDeliver(1, id)
	if assert.NoError(t, "read the event", err) && assert.NotEqual(t, "event", event, nil) {
		assert.Equal(t, "payload", string(event.Payload), "sealed")
		assert.NotEqual(t, "reads of the disk", reads, 0)
	}
	if e, err := s.EventToDeliver(1, fsm.EventID{Seq: id.Seq, Nonce: 2}); e != nil || err != nil {
		t.Errorf("another id has %+v: %v", e, err)
	}
}
