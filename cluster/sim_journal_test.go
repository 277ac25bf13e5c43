package cluster

import (
	"bytes"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/fsm"
)

// simJournal is the committed log as the nodes of a simulated cluster applied it, and when they did in true time.
type simJournal struct {
	mu      sync.Mutex
	entries map[uint64]*simEntry
	// calls holds when a client made the call that a command stems from.
	calls map[simIdentity]time.Time
	// leaders holds who led each term, and logged what leaders have sent as the entry at an index and term.
	leaders map[uint64]raft.ServerID
	logged  map[simPosition]uint64
	// states holds the restored states that nodes have loaded, committed or not.
	states map[simPosition]simLoaded
	// backups holds the index at which each backup was taken, by the name of the operator who restores it.
	backups map[string]uint64
	broken  []string
}

// simPosition is where an entry is in the log.
type simPosition struct{ index, term uint64 }

// simEntry is an entry as the first node to apply it saw it.
type simEntry struct {
	index, term uint64
	at          time.Time
	by          raft.ServerID
	from        simPosition // of the state that it met
	digest      uint64      // of the state that it left
	fsm.Entry
	results []fsm.Result
}

// simIdentity recognises a client's command in the log: every claim has a token of its own, every complete a body,
// every renewal a lease; a token is released once, and an owner withdraws once.
type simIdentity struct {
	kind string
	name string
}

func identify(cmd fsm.Command) simIdentity {
	switch c := cmd.(type) {
	case fsm.Claim:
		return simIdentity{"claim", fmt.Sprintf("%x", c.Token)}
	case fsm.Complete:
		return simIdentity{"complete", string(c.Body)}
	case fsm.Renew:
		return simIdentity{"renew", fmt.Sprintf("%x %d", c.Token, c.LeaseMs)}
	case fsm.Release:
		return simIdentity{"release", fmt.Sprintf("%x", c.Token)}
	case fsm.Withdraw:
		return simIdentity{"withdraw", c.Owner}
	}
	return simIdentity{}
}

func newSimJournal() *simJournal {
	return &simJournal{
		entries: make(map[uint64]*simEntry),
		calls:   make(map[simIdentity]time.Time),
		leaders: make(map[uint64]raft.ServerID),
		states:  make(map[simPosition]simLoaded),
		backups: make(map[string]uint64),
		logged:  make(map[simPosition]uint64),
	}
}

var simHashSeed = maphash.MakeSeed()

// sent notes what one raft asks of another. A term has one leader, and an index and term name one entry: raft's own
// invariants, without which nothing holds that is built on them.
func (j *simJournal) sent(command any) {
	request, ok := command.(*raft.AppendEntriesRequest)
	if !ok {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	leader := raft.ServerID(request.ID)
	if first, ok := j.leaders[request.Term]; ok && first != leader {
		j.broken = append(j.broken, fmt.Sprintf("%s and %s both lead term %d", first, leader, request.Term))
	}
	j.leaders[request.Term] = leader
	for _, e := range request.Entries {
		at, hash := simPosition{e.Index, e.Term}, maphash.Bytes(simHashSeed, append([]byte{byte(e.Type)}, e.Data...))
		if first, ok := j.logged[at]; ok && first != hash {
			j.broken = append(j.broken, fmt.Sprintf("%s sends another entry at index %d of term %d than was there", leader, e.Index, e.Term))
		}
		j.logged[at] = hash
	}
}

// called notes that a client is about to make a call.
func (j *simJournal) called(cmd fsm.Command) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.calls[identify(cmd)] = time.Now()
}

// record notes what a node applied. All nodes, whenever they apply an index, must find the same there.
func (j *simJournal) record(by raft.ServerID, index, term, digest uint64, from simPosition, e fsm.Entry, results []fsm.Result) {
	j.mu.Lock()
	defer j.mu.Unlock()
	first := j.entries[index]
	if first == nil {
		j.entries[index] = &simEntry{index, term, time.Now(), by, from, digest, e, results}
		return
	}
	same := first.term == term && first.TimestampMs == e.TimestampMs && first.BatchID == e.BatchID &&
		first.from == from && first.digest == digest && slices.EqualFunc(first.results, results, sameResult)
	if !same {
		j.broken = append(j.broken, fmt.Sprintf("%s and %s applied different entries at index %d", first.by, by, index))
	}
}

func sameResult(a, b fsm.Result) bool {
	return a.Outcome == b.Outcome && a.Fence == b.Fence && a.Token == b.Token && a.LeaseEndMs == b.LeaseEndMs &&
		a.Reentered == b.Reentered && a.Existed == b.Existed && bytes.Equal(a.Record.Body, b.Record.Body)
}

func (j *simJournal) last() uint64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Max(slices.Collect(maps.Keys(j.entries)))
}

// ordered returns the entries in log order.
func (j *simJournal) ordered() []*simEntry {
	j.mu.Lock()
	defer j.mu.Unlock()
	var all []*simEntry
	for _, index := range slices.Sorted(maps.Keys(j.entries)) {
		all = append(all, j.entries[index])
	}
	return all
}

// replay applies the journal to a new state machine and compares every result.
func (j *simJournal) replay(t *testing.T) (index, digest uint64) {
	t.Helper()
	config := fsmConfig()
	config.FeatureLevel = fsm.MaxFeatureLevel
	m := fsm.New(config)
	for _, e := range j.ordered() {
		if restored, ok := j.restoredBefore(e); ok {
			m = restored.load(t, config)
		}
		var frames [][]byte
		for _, cmd := range e.Commands {
			frames = append(frames, fsm.Encode(cmd))
		}
		_, results, err := m.Apply(e.index, e.term, fsm.EncodeEntry(e.TimestampMs, e.BatchID, frames...))
		if err != nil {
			t.Fatal(err)
		}
		if !slices.EqualFunc(results, e.results, sameResult) {
			t.Errorf("index %d: a replay gives %+v, %s had %+v", e.index, results, e.by, e.results)
		}
	}
	return m.Index(), m.Digest()
}

// simLock is who holds a key, as the journal tells it.
type simLock struct {
	owner       string
	atMostOnce  bool
	shared      bool // another owner has held it before
	takenOver   bool // it has replaced a lapsed lock, even one of the same owner
	newAttempt  bool // the holder has sent NewAttempt
	fingerprint string
	resultTTLMs int64 // what a result with InheritTTL gets from the lock; 0 is nothing
	token       fsm.Token
	leaseEndMs  int64
	// protected is until when in true time nobody else may be granted the lock: the lease from when its holder asked.
	protected time.Time
	lease     time.Duration
}

// simInheritedTTLMs returns the TTL that the lock of a claim passes on to its result, or 0 if it passes on none.
func simInheritedTTLMs(c fsm.Claim) int64 {
	if c.LockOnlyTTL || c.TTLMs == fsm.LeaseOnlyTTLMs {
		return 0
	}
	return c.TTLMs
}

// simResultTTLMs returns how long a result is kept, given the TTL that its lock passes on.
func simResultTTLMs(c fsm.Complete, inheritedMs int64) int64 {
	if c.InheritTTL && inheritedMs != 0 {
		return inheritedMs
	}
	return c.TTLMs
}

// simRecord is a completed record, as the journal tells it.
type simRecord struct {
	body        []byte
	expiresAtMs int64
	kept        time.Time // until when in true time it must be there: its life from when it was stored
	life        time.Duration
}

// simEndings counts the cases of rule L8 in a journal.
type simEndings struct{ lapsedTakeovers, freedTakeovers, refusedDeletions int }

// simLedger goes through the journal once and checks what must hold at every index. It applies the rules of the highest
// feature level, so a simulation at a lower level must not release or delete protected locks.
type simLedger struct {
	t       *testing.T
	journal *simJournal
	locks   map[fsm.RecordID]*simLock
	records map[fsm.RecordID]simRecord
	clockMs int64
	fence   uint64
	entry   *simEntry
	endings simEndings
}

// check goes through the journal and reports every breach of an invariant.
func (j *simJournal) check(t *testing.T) simEndings {
	t.Helper()
	for _, b := range j.broken {
		t.Error(b)
	}
	l := &simLedger{t: t, journal: j, locks: make(map[fsm.RecordID]*simLock), records: make(map[fsm.RecordID]simRecord)}
	saved := make(map[uint64]simLedger) // at the index of each backup
	for _, e := range j.ordered() {
		l.entry = e
		if restored, ok := j.restoredBefore(e); ok {
			l.copyState(saved[restored.backup]) // but fences go on rising
		}
		l.clockMs = max(l.clockMs, e.TimestampMs)
		for i, cmd := range e.Commands {
			l.command(cmd, e.results[i])
		}
		for _, index := range j.backups {
			if index == e.index {
				var backup simLedger
				backup.copyState(*l)
				saved[index] = backup
			}
		}
	}
	return l.endings
}

// copyState takes over what a backup holds.
func (l *simLedger) copyState(from simLedger) {
	l.clockMs, l.records, l.locks = from.clockMs, maps.Clone(from.records), maps.Clone(from.locks)
	for id, lock := range l.locks {
		l.locks[id] = clone(lock)
	}
}

func (l *simLedger) errorf(format string, args ...any) {
	l.t.Helper()
	l.t.Errorf("index %d, %v: %s", l.entry.index, l.entry.at.Format("15:04:05.000000"), fmt.Sprintf(format, args...))
}

func (l *simLedger) command(cmd fsm.Command, r fsm.Result) {
	l.t.Helper()
	switch c := cmd.(type) {
	case fsm.StartTerm:
		for _, lock := range l.locks {
			if l.live(lock) {
				lock.leaseEndMs += c.GraceMs
			}
		}
	case fsm.Claim:
		l.claim(c, r)
	case fsm.Complete:
		l.complete(c, r)
	case fsm.Renew:
		l.renew(c, r)
	case fsm.Release:
		l.release(c, r)
	case fsm.Withdraw:
		l.withdraw(c, r)
	case fsm.Delete:
		l.delete(c, r)
	}
}

func (l *simLedger) live(lock *simLock) bool {
	return lock != nil && (lock.leaseEndMs == fsm.NeverMs || l.clockMs < lock.leaseEndMs)
}

// record returns the completed record of a key unless it has expired.
func (l *simLedger) record(id fsm.RecordID) (simRecord, bool) {
	r, ok := l.records[id]
	return r, ok && l.clockMs < r.expiresAtMs
}

func (l *simLedger) claim(c fsm.Claim, r fsm.Result) {
	l.t.Helper()
	lock := l.locks[c.ID]
	switch rec, completed := l.record(c.ID); {
	case r.Outcome == fsm.FingerprintMismatch && lock != nil && lock.fingerprint != r.Fingerprint:
		l.errorf("%v: a claim met the fingerprint %q at the lock %+v", c.ID, r.Fingerprint, lock)
	case r.Outcome == fsm.FingerprintMismatch:
		if c.Fingerprint == "" || c.Fingerprint == r.Fingerprint {
			l.errorf("%v: fingerprint %q does not go with %q", c.ID, c.Fingerprint, r.Fingerprint)
		}
	case completed && (r.Outcome != fsm.Cached || !bytes.Equal(r.Record.Body, rec.body)):
		l.errorf("%v holds a record, yet a claim met outcome %d, body %q", c.ID, r.Outcome, r.Record.Body)
	case completed:
	case r.Outcome == fsm.Cached:
		l.errorf("%v holds no record, yet a claim met one: %q", c.ID, r.Record.Body)
	case r.Outcome == fsm.Granted && r.Reentered:
		if lock == nil || lock.token != r.Token {
			l.errorf("%v: a claim re-entered %x, held by %+v", c.ID, r.Token, lock)
			return
		}
		lock.atMostOnce = r.AtMostOnce
		l.protect(lock, c, r)
	case r.Outcome == fsm.Blocked && (lock == nil || l.live(lock)):
		l.errorf("%v: a claim is blocked without a lapsed lock: %+v", c.ID, lock)
	case r.Outcome == fsm.Granted:
		l.grant(c, r, lock)
	case r.Outcome == fsm.InProgress && !l.live(lock):
		l.errorf("%v: a claim met a lock that nobody holds: %+v", c.ID, lock)
	}
}

// grant checks that at most one token is live (L1), that none is taken over early (L2), that fences rise (L4), and that only a
// claim that reconciles takes a protected lock over (L7).
func (l *simLedger) grant(c fsm.Claim, r fsm.Result, held *simLock) {
	l.t.Helper()
	if l.live(held) {
		l.errorf("%v: %x is granted while %x is live until %d, and it is %d",
			c.ID, r.Token, held.token, held.leaseEndMs, l.clockMs)
	}
	if held != nil && (held.atMostOnce || c.AtMostOnce) && !c.Reconcile {
		l.errorf("%v: the protected lock %x is taken over by %x, which does not reconcile", c.ID, held.token, r.Token)
	}
	if wasTakeover := r.Attempt > 1; held != nil && held.atMostOnce && !wasTakeover {
		l.errorf("%v: %x is told nothing of the protected lock %x", c.ID, r.Token, held.token)
	} else if held == nil && wasTakeover {
		l.errorf("%v: %x takes over a lock that is gone", c.ID, r.Token)
	}
	if held != nil {
		if early := held.protected.Sub(l.entry.at); early > 0 {
			l.errorf("%v: %x is taken over %v before its lease of %v is over", c.ID, held.token, early, held.lease)
		}
	}
	if rec, ok := l.records[c.ID]; ok {
		delete(l.records, c.ID)
		if early := rec.kept.Sub(l.entry.at); early > 0 {
			l.errorf("%v: %q is forgotten %v before its life of %v is over", c.ID, rec.body, early, rec.life)
		}
	}
	if r.Fence <= l.fence {
		l.errorf("%v: fence %d is granted after %d", c.ID, r.Fence, l.fence)
	}
	l.fence = r.Fence
	l.locks[c.ID] = &simLock{
		owner: c.Owner, token: r.Token, leaseEndMs: r.LeaseEndMs, atMostOnce: r.AtMostOnce,
		shared:    held != nil && (held.shared || held.owner != c.Owner),
		takenOver: held != nil, fingerprint: r.Fingerprint, resultTTLMs: simInheritedTTLMs(c),
	}
	l.protect(l.locks[c.ID], c, r)
}

// protect has a lock respected for what its holder was told, from when it asked.
func (l *simLedger) protect(lock *simLock, c fsm.Claim, r fsm.Result) {
	lease := time.Duration(r.LeaseMs) * time.Millisecond
	if r.LeaseMs == fsm.NeverMs {
		lease = 1 << 40 // of nanoseconds, some minutes: longer than a simulation waits
	}
	asked, ok := l.journal.calls[identify(c)]
	if !ok {
		return
	}
	if until := asked.Add(lease); until.After(lock.protected) {
		lock.protected, lock.lease = until, lease
	}
}

func (l *simLedger) complete(c fsm.Complete, r fsm.Result) {
	l.t.Helper()
	rec, completed := l.record(c.ID)
	lock := l.locks[c.ID]
	switch {
	case completed && bytes.Equal(rec.body, c.Body):
	case completed && r.Outcome != fsm.AlreadyCompleted:
		l.errorf("%v holds %q, yet storing %q had outcome %d", c.ID, rec.body, c.Body, r.Outcome)
	case completed:
	case !c.Token.IsZero() && (lock == nil || lock.token != c.Token):
		if r.Outcome != fsm.LockLost {
			l.errorf("%v: a complete with outdated token %x had outcome %d", c.ID, c.Token, r.Outcome)
		}
	case r.Outcome != fsm.Stored:
		l.errorf("%v: a complete that nothing opposes had outcome %d", c.ID, r.Outcome)
	default:
		delete(l.locks, c.ID)
		ttlMs := c.TTLMs
		if lock != nil {
			ttlMs = simResultTTLMs(c, lock.resultTTLMs)
		}
		life := time.Duration(ttlMs) * time.Millisecond
		l.records[c.ID] = simRecord{c.Body, l.clockMs + ttlMs, l.journal.calls[identify(c)].Add(life), life}
	}
}

func (l *simLedger) renew(c fsm.Renew, r fsm.Result) {
	l.t.Helper()
	lock := l.locks[c.ID]
	if holds := lock != nil && lock.token == c.Token; holds != (r.Outcome == fsm.Renewed) {
		l.errorf("%v: renewing %x, held by %+v, had outcome %d", c.ID, c.Token, lock, r.Outcome)
		return
	}
	if r.Outcome == fsm.Renewed {
		lock.newAttempt = lock.newAttempt || c.NewAttempt
		lock.leaseEndMs = r.LeaseEndMs
		lock.lease = time.Duration(c.LeaseMs) * time.Millisecond
		lock.protected = l.journal.calls[identify(c)].Add(lock.lease)
	}
}

func (l *simLedger) withdraw(c fsm.Withdraw, r fsm.Result) {
	l.t.Helper()
	lock := l.locks[c.ID]
	holds := lock != nil && lock.owner == c.Owner
	switch {
	case holds != r.Existed:
		l.errorf("%v: the withdrawal of %q found a lock: %v; it is held by %+v", c.ID, c.Owner, r.Existed, lock)
	case holds && lock.shared:
		l.lapse(lock)
	case holds:
		delete(l.locks, c.ID)
	}
}

func (l *simLedger) release(c fsm.Release, r fsm.Result) {
	l.t.Helper()
	lock := l.locks[c.ID]
	switch {
	case r.Outcome == fsm.OK && r.Existed && (lock == nil || lock.token != c.Token):
		l.errorf("%v: %x is released, held by %+v", c.ID, c.Token, lock)
	case r.Outcome == fsm.OK && r.Existed:
		l.endLock(c.ID, lock)
	case r.Outcome == fsm.LockLost && (lock == nil || lock.token == c.Token):
		l.errorf("%v: %x is lost to its releaser, held by %+v", c.ID, c.Token, lock)
	}
}

// endLock applies the holder's release. A protected lock that was taken over lapses without its fingerprint, unless its holder
// has begun a new attempt (L8).
func (l *simLedger) endLock(id fsm.RecordID, lock *simLock) {
	switch {
	case !lock.atMostOnce || !lock.takenOver:
		delete(l.locks, id)
	case lock.newAttempt:
		delete(l.locks, id)
		l.endings.freedTakeovers++
	default:
		l.lapse(lock)
		lock.fingerprint = ""
		l.endings.lapsedTakeovers++
	}
}

func (l *simLedger) lapse(lock *simLock) {
	lock.leaseEndMs = min(lock.leaseEndMs, l.clockMs)
	lock.protected = time.Time{}
}

// delete checks that a live protected lock is deleted only with its state (L8), and that no other deletion is refused without
// a reason.
func (l *simLedger) delete(c fsm.Delete, r fsm.Result) {
	l.t.Helper()
	lock := l.locks[c.ID]
	mustRefuse := c.IfState != l.state(c.ID)
	if c.IfState == fsm.StateAbsent {
		mustRefuse = l.live(lock) && lock.atMostOnce
	}
	switch refused := r.Outcome == fsm.Conflict; {
	case refused != mustRefuse:
		l.errorf("%v: a deletion with IfState %v had outcome %d at the lock %+v", c.ID, c.IfState, r.Outcome, lock)
	case !refused:
		delete(l.locks, c.ID)
		delete(l.records, c.ID)
	case c.IfState == fsm.StateAbsent:
		l.endings.refusedDeletions++
	}
}

func (l *simLedger) state(id fsm.RecordID) fsm.State {
	switch _, completed := l.record(id); {
	case completed:
		return fsm.StateCompleted
	case l.live(l.locks[id]):
		return fsm.StateLocked
	case l.locks[id] != nil:
		return fsm.StateLapsed
	default:
		return fsm.StateAbsent
	}
}
