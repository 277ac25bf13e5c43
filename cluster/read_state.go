package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/syllecta/syllecta/cluster/internal/rowstore"
	"github.com/syllecta/syllecta/cluster/internal/snaplog"
	"github.com/syllecta/syllecta/cluster/internal/snapstore"
	"github.com/syllecta/syllecta/cluster/logstore"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/fsm/store"
)

// State is this node's copy of the cluster's state. Its methods read what this node has applied; they do not ask the
// leader.
type State struct {
	roster *roster // receives the directory after each entry
	clock  *clusterClock

	mu      sync.RWMutex
	machine *fsm.Machine
	rows    atomic.Pointer[snapstore.Rows] // of the machine; nil if it keeps them in memory
	slots   readSlots
	// failed says that the rows cannot be read, or are closed. Nothing that is read from the machine is an answer then.
	failed    atomic.Bool
	onFailure func(error) // must not wait; nil if nobody asks
	digests   digestLog
	// uncommitted is the restored snapshot that the machine was loaded from, until an entry follows it.
	uncommitted *snaplog.Meta

	// dropped describes the last machine while mu stays locked for the loading of the next one. Take dropping before mu.
	dropped  *outline
	dropping sync.RWMutex

	applied   broadcastIndex
	staleness staleness
	listing   atomic.Pointer[listing] // of the machine
	// eventsChanged holds a value when events or sources have changed.
	eventsChanged chan struct{}

	lapsed lapsedCount
}

// Directory returns the tenants and API keys that this node has applied.
func (s *State) Directory() *fsm.Directory { return s.roster.directory() }

func (s *State) extraWork(cmd fsm.Command) int { return s.Directory().ExtraWork(cmd) }

// errStoreFailed is returned by a node that is about to exit. Another one can answer.
var errStoreFailed = fmt.Errorf("%w: this node cannot read its results and events", ErrUnavailable)

// read calls f with the machine while no entry is applied. If the store fails, f ends in the middle, and the node halts. A caller
// that reads no rows, or asks afterwards whether this node still leads, may ignore the error.
func (s *State) read(f func(*fsm.Machine)) (err error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	defer s.catch(&err)
	f(s.machine)
	return nil
}

// outline is what a node's status says of its machine.
type outline struct {
	index, digest, epoch   uint64
	clockMs                int64
	records, locks, queued int
}

func outlineOf(m *fsm.Machine) outline {
	return outline{m.Index(), m.Digest(), m.Epoch(), m.ClockMs(), m.Records(), m.Locks(), m.Events(fsm.EventQueued)}
}

// glance is read for the callers that show that this node is alive. They must not wait while a snapshot replaces a dropped machine,
// which can take half an hour. It then returns the outline of that machine, and does not call f.
func (s *State) glance(f func(*fsm.Machine)) (dropped *outline) {
	s.dropping.RLock()
	defer s.dropping.RUnlock()
	if s.dropped == nil {
		s.read(f)
	}
	return s.dropped
}

func (s *State) setDropped(o *outline) {
	s.dropping.Lock()
	defer s.dropping.Unlock()
	s.dropped = o
}

func (s *State) isDropped() bool {
	s.dropping.RLock()
	defer s.dropping.RUnlock()
	return s.dropped != nil
}

func (s *State) outline() (o outline) {
	if dropped := s.glance(func(m *fsm.Machine) { o = outlineOf(m) }); dropped != nil {
		return *dropped
	}
	return o
}

// capture is like read, while nothing else uses the machine.
func (s *State) capture(f func(*fsm.Machine)) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.catch(&err)
	f(s.machine)
	return nil
}

// catch ends the panic of a store, and sets err if the store has failed at any time. Defer it.
func (s *State) catch(err *error) {
	switch p := recover().(type) {
	case nil:
	case store.Failure:
		*err = fmt.Errorf("%w: %w", ErrUnavailable, p)
		if !errors.Is(p, rowstore.ErrClosed) { // a view may outlast its store
			s.fail(p)
		}
	default:
		panic(p)
	}
	if *err == nil && s.failed.Load() {
		*err = errStoreFailed
	}
}

// fail halts the node because its store has failed.
func (s *State) fail(err error) {
	s.roster.halted.Store(true)
	if !s.failed.Swap(true) && s.onFailure != nil {
		s.onFailure(fmt.Errorf("%w; %s", err, adviceFor(err)))
	}
}

// adviceFor says what to do about a failure of the store. All nodes may print it at once, so it must be safe if all follow it.
func adviceFor(err error) string {
	if logstore.OutOfSpace(err) {
		return "nothing is lost: keep the data directory, free or add disk space, and start the node again"
	}
	return "if this node stops again after a restart, check its disk. Only while a majority of the other nodes is healthy, replace it " +
		"by a node with a new id and a new data directory. Otherwise keep all data directories: they may hold the only copies. " +
		"A cluster of one node with damaged files needs its latest backup"
}

// closeRows ends all reads of rows.
func (s *State) closeRows() {
	s.failed.Store(true)
	s.rows.Load().Close()
}

func (s *State) view(id fsm.RecordID) (v fsm.View, at Receipt, err error) {
	s.prereadRecord(id)
	err = s.read(func(m *fsm.Machine) { v, at = m.Peek(id, 0), Receipt{Index: m.Index(), Term: m.Term()} })
	return v, at, err
}

// checkpoints returns the digests to compare with other nodes.
func (s *State) checkpoints() (all []digestCheckpoint) {
	s.glance(func(*fsm.Machine) { all = slices.Clone(s.digests.checkpoints) })
	return all
}

// Clock returns the cluster's time. known is false until this node leads or has heard from a leader.
func (s *State) Clock() (now time.Time, known bool) {
	now, term := s.clock.reading()
	return now, term != 0
}

// ClusterNowMs returns this node's cluster clock in Unix milliseconds.
func (s *State) ClusterNowMs() int64 { return s.clock.nowMs() }

// wallOffset returns how far the wall clocks are ahead of the cluster clock.
func (s *State) wallOffset() time.Duration {
	return time.Duration(s.roster.directory().WallOffsetMs) * time.Millisecond
}

// date returns the cluster's date: the cluster clock plus the wall offset.
func (s *State) date() time.Time { return s.clock.now().Add(s.wallOffset()) }

// reapDue reports whether an entry with the current time would remove something, or whether the time itself is due to
// be committed.
func (s *State) reapDue() bool {
	var due, stamped int64
	var any bool
	s.read(func(m *fsm.Machine) {
		due, any = m.ReapDueMs()
		stamped = m.ClockMs()
	})
	return any && min(due, stamped+stampEvery.Milliseconds()) <= s.clock.nowMs()
}

// epoch returns the epoch of this node's state.
func (s *State) epoch() (epoch uint64) {
	if dropped := s.glance(func(m *fsm.Machine) { epoch = m.Epoch() }); dropped != nil {
		return dropped.epoch
	}
	return epoch
}

func (s *State) identity() (id fsm.Identity) {
	s.read(func(m *fsm.Machine) { id = m.Identity() })
	return id
}

func (s *State) waitApplied(ctx context.Context, index uint64) error {
	for {
		grown := s.applied.wait(index)
		if grown == nil {
			return nil
		}
		select {
		case <-grown:
		case <-ctx.Done():
			return ErrUnavailable
		}
	}
}

// behind returns how long this node has lacked entries that the leader had applied; 0 on the leader.
func (s *State) behind() time.Duration {
	if s.roster.IsLeader() {
		return 0
	}
	return s.staleness.behind(s.applied.get())
}

// Usage is what counts against a tenant's limits. Claims and Events are those of one month (UTC) of the cluster's date.
type Usage struct {
	Month          string // "2026-11"
	Claims, Events int64
	StoredBytes    int64
	// ReclaimableBytes is the part of StoredBytes that makes room when the plan is full.
	ReclaimableBytes int64
}

// Usage returns a tenant's usage.
func (s *State) Usage(t fsm.TenantID) Usage {
	var u Usage
	s.read(func(m *fsm.Machine) {
		month, claims := m.Usage(t)
		_, events := m.EventUsage(t)
		u = Usage{fmt.Sprintf("%04d-%02d", month/100, month%100), claims, events, m.StoredBytes(t), m.ReclaimableBytes(t)}
	})
	return u
}

// UsageDays returns a tenant's usage on the days (UTC) from … to.
func (s *State) UsageDays(t fsm.TenantID, from, to fsm.Day) (days []fsm.DayUsage) {
	s.read(func(m *fsm.Machine) { days = m.UsageDays(t, from, to) })
	return days
}

// UsageHours returns a tenant's usage in the 24 hours up to a date, or nil below feature level 5.
func (s *State) UsageHours(t fsm.TenantID, dateMs int64) (hours []fsm.HourUsage) {
	s.read(func(m *fsm.Machine) { hours = m.UsageHours(t, dateMs) })
	return hours
}

// AuditLog returns at most limit entries that follow the entry with the given number, and the total number of entries.
// after is 0 for the first page.
func (s *State) AuditLog(after uint64, limit int) (entries []fsm.AuditEntry, total uint64) {
	s.read(func(m *fsm.Machine) { entries, total = m.AuditLog(after, limit) })
	return entries, total
}

// TakeGrownQueues is [fsm.Machine.TakeGrownQueues], for the one goroutine that receives from EventsChanged.
func (s *State) TakeGrownQueues(all bool) (ids []fsm.SourceID) {
	s.read(func(m *fsm.Machine) { ids = m.TakeGrownQueues(all) })
	return ids
}

// ReadDue calls read with the queue of a source, while entries are applied. If the store fails, read ends in the middle.
func (s *State) ReadDue(id fsm.SourceID, read func(fsm.DueLog)) (err error) {
	var log fsm.DueLog
	err = s.capture(func(m *fsm.Machine) { log = m.DueLog(id) })
	defer log.Close()
	if err != nil {
		return err
	}
	defer s.catch(&err)
	read(log)
	return nil
}

// EventToDeliver returns an event with its payload, or nil if it was removed. It reads while entries are applied.
func (s *State) EventToDeliver(tenant fsm.TenantID, id fsm.EventID) (_ *fsm.Event, err error) {
	var events fsm.EventLog
	err = s.capture(func(m *fsm.Machine) { events = m.EventLog() })
	defer events.Close()
	if err != nil {
		return nil, err
	}
	defer s.catch(&err)
	return events.Event(tenant, id), nil
}

// NextEventDueMs returns when the next queued event is due. ok is false if none is queued.
func (s *State) NextEventDueMs() (dueMs int64, ok bool) {
	s.read(func(m *fsm.Machine) { dueMs, ok = m.NextEventDueMs() })
	return dueMs, ok
}

// SourceQueue returns how many events of a source are queued and when the first one is due. See
// [fsm.Machine.SourceQueue].
func (s *State) SourceQueue(id fsm.SourceID) (queued, dueMs int64) {
	s.read(func(m *fsm.Machine) { queued, dueMs = m.SourceQueue(id) })
	return queued, dueMs
}

// AwaitingEvents describes the events of a source that keep their payload until a destination takes them.
func (s *State) AwaitingEvents(id fsm.SourceID) (a fsm.AwaitingEvents) {
	s.read(func(m *fsm.Machine) { a = m.AwaitingEvents(id) })
	return a
}

// EventAt returns a destination's event of the same webhook as e. See [fsm.Machine.EventAt].
func (s *State) EventAt(e *fsm.Event, to *fsm.Source) (own *fsm.Event, has bool) {
	s.read(func(m *fsm.Machine) { own, has = m.EventAt(e, to) })
	return own, has
}

// Arrivals returns what the stored events of a source tell about its provider.
func (s *State) Arrivals(id fsm.SourceID) (a fsm.Arrivals) {
	s.read(func(m *fsm.Machine) { a = m.Arrivals(id) })
	return a
}

// MixedVersions returns the API versions in which a source has recently got one event. See [fsm.Machine.MixedVersions].
func (s *State) MixedVersions(source *fsm.Source) (versions []string) {
	s.read(func(m *fsm.Machine) { versions = m.MixedVersions(source) })
	return versions
}

// HistorySinceMs returns the date of a tenant's oldest delivered, ignored or unmatched event, or 0.
func (s *State) HistorySinceMs(tenant fsm.TenantID) (atMs int64) {
	s.read(func(m *fsm.Machine) { atMs = m.HistorySinceMs(tenant) })
	return atMs
}

// SourceRoom returns how much more a source can keep of undelivered events. See [fsm.Machine.SourceRoom].
func (s *State) SourceRoom(id fsm.SourceID, nowMs int64) (room fsm.SourceRoom, ok bool) {
	s.read(func(m *fsm.Machine) { room, ok = m.SourceRoom(id, nowMs) })
	return room, ok
}

// Undelivered counts a tenant's events that wait for a person.
func (s *State) Undelivered(t fsm.TenantID) (u fsm.Undelivered) {
	s.read(func(m *fsm.Machine) { u = m.Undelivered(t) })
	return u
}

// EventsChanged returns a channel that receives a value after events or sources have changed.
func (s *State) EventsChanged() <-chan struct{} { return s.eventsChanged }

// queuedEvents returns how many events wait for an attempt.
func (s *State) queuedEvents() (queued int) {
	s.read(func(m *fsm.Machine) { queued = m.Events(fsm.EventQueued) })
	return queued
}

// broadcastIndex is a number that only grows and that others can wait for.
type broadcastIndex struct {
	mu    sync.Mutex
	value uint64
	grown chan struct{} // closed and replaced when value grows
}

func (b *broadcastIndex) init() { b.grown = make(chan struct{}) }

func (b *broadcastIndex) get() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.value
}

func (b *broadcastIndex) advance(to uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if to > b.value {
		b.value = to
		close(b.grown)
		b.grown = make(chan struct{})
	}
}

// wait returns a channel that is closed when the value may have reached target; nil if it has.
func (b *broadcastIndex) wait(target uint64) <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.value >= target {
		return nil
	}
	return b.grown
}

// Staleness is how old a state may be that was read without asking the leader.
type Staleness struct {
	Known bool          // false before contact with a leader, and while the state may never be committed
	Max   time.Duration // the state includes everything that was acknowledged longer ago
	// Failed says that Known is false because the node cannot read its store, and is about to exit.
	Failed bool
}

// staleness remembers what the leader had applied, and when, to tell how old this node's state may be.
type staleness struct {
	mu      sync.Mutex
	asOf    time.Time  // this node has applied everything acknowledged before
	pending peerStatus // the leader's status with which this node has not caught up yet
	waiting bool       // pending is set
	reached bool       // asOf was set at least once
	// restored is the index of a restored state until a later entry shows that the cluster continues from it. That
	// never happens if the leader that restored it was cut off.
	restored uint64
}

// replaced notes that a restored state has replaced this node's.
func (s *staleness) replaced(index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asOf, s.waiting, s.restored = time.Time{}, false, index
}

// heard notes a reply of the leader. applied is what this node had applied then.
func (s *staleness) heard(h peerStatus, applied uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settle(applied)
	if !s.waiting {
		s.pending, s.waiting = h, true
		s.settle(applied)
	}
}

// led notes that this node was the only leader at that instant.
func (s *staleness) led(at time.Time, applied uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settle(applied)
	if s.restored == 0 && at.After(s.asOf) {
		s.asOf, s.reached = at, true
	}
}

// caughtUp reports whether this node has, at any time since its start, applied everything that the leader had applied
// when it was asked.
func (s *staleness) caughtUp(applied uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settle(applied)
	return s.reached
}

func (s *staleness) bound(applied uint64) Staleness {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settle(applied)
	if s.asOf.IsZero() {
		return Staleness{}
	}
	return Staleness{Known: true, Max: time.Since(s.asOf)}
}

// behind returns how long this node has lacked entries that the leader had applied.
func (s *staleness) behind(applied uint64) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settle(applied)
	if !s.waiting {
		return 0
	}
	return time.Since(s.pending.at)
}

func (s *staleness) settle(applied uint64) {
	if s.restored != 0 && applied <= s.restored {
		return
	}
	s.restored = 0
	if s.waiting && applied >= s.pending.reply.Applied {
		s.asOf, s.reached = s.pending.asked.Add(-s.pending.reply.QuorumAge), true
		s.waiting = false
	}
}
