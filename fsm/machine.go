package fsm

import (
	"cmp"
	"fmt"
	"hash/maphash"

	"github.com/syllecta/syllecta/fsm/internal/tree"
	"github.com/syllecta/syllecta/fsm/store"
)

// MaxReapPerEntry is how many expired locks one entry removes at most, plus two for each of its commands. So
// commands never add them faster than entries remove them.
const MaxReapPerEntry = 64

// Config configures a Machine.
type Config struct {
	// HashSeed spreads record keys over the index. It must come from maphash.MakeSeed. It differs between processes and
	// has no effect on any result.
	HashSeed maphash.Seed
	// FeatureLevel is the highest level that the machine supports; 0 means the constant [FeatureLevel]. Tests of upgrades
	// set it to stand in for a later release.
	FeatureLevel uint32
	// Disk keeps the completed records and the events. It must be empty, except for Open. If it is nil, they stay in memory.
	Disk store.Disk
}

// Machine is the replicated state. The package comment says what may be used concurrently.
type Machine struct {
	progress
	supports  uint32 // the highest feature level
	directory *Directory
	usage     usageTable
	audit     auditLog
	hasher    *store.Hasher
	locks     *store.Locks
	rows      *store.Rows
	records   *store.Records
	events    *eventStore
	overlaps  signingOverlaps
	stored    storedBytes
	inflows   inflows
	matched   matchedTypes
	fitted    int    // events that fitPlan has removed in this entry
	erased    uint64 // see ErasedIndex
	keyBuf    []byte

	deletions  deletions
	cleanAudit cleanAudit
}

// progress says how far the log has been applied.
type progress struct {
	clockMs int64 // the cluster clock: the largest timestamp applied
	index   uint64
	term    uint64
	epoch   uint64 // see RaiseEpoch
	grants  uint64 // in this epoch
	digest  uint64
	// acceptedEvents counts the events since the cluster was bootstrapped. It is the Seq of the newest event's id.
	acceptedEvents uint64
}

// New returns the empty state of a new cluster.
func New(cfg Config) *Machine {
	h, rows := store.NewHasher(cfg.HashSeed), store.NewRows(cfg.Disk)
	return &Machine{
		progress:  progress{epoch: 1},
		supports:  cmp.Or(cfg.FeatureLevel, FeatureLevel),
		directory: newDirectory(),
		hasher:    h,
		locks:     store.NewLocks(h),
		rows:      rows,
		records:   store.NewRecords(h, rows),
		events:    newEventStore(rows),
		overlaps:  newSigningOverlaps(),
	}
}

// Apply applies one log entry and returns a result for each of its commands. An error means that nothing was applied,
// and that the caller must not apply later entries. It wraps ErrMalformed if the entry is damaged, and ErrUnsupported
// if the entry, or the feature level that it raises, is too new for this build. After a [store.Failure], a part of the entry may be
// applied, and the machine must not be read either.
//
// The returned Entry has no Commands; Entry.Decode reads them. They alias data, but nothing else that is returned or
// kept does. The results omit the contents of large records (see [Machine.Load]), and large payloads that the entry does not
// contain. So an entry needs little memory, whatever it replays.
func (m *Machine) Apply(index, term uint64, data []byte) (Entry, []Result, error) {
	return m.ApplyInto(nil, index, term, data)
}

// ApplyInto is like Apply, but puts the results into the memory of earlier ones if they fit.
func (m *Machine) ApplyInto(results []Result, index, term uint64, data []byte) (_ Entry, _ []Result, err error) {
	defer store.Catch(&err)
	e, err := readEntry(data, m.checkApplicable)
	if err != nil {
		return Entry{}, nil, fmt.Errorf("log entry %d of term %d: %w", index, term, err)
	}
	m.index, m.term, m.fitted = index, term, 0
	beforeMs := m.clockMs
	m.clockMs = max(m.clockMs, e.TimestampMs)
	clear(results) // they may refer to records and events
	results = append(results[:0], make([]Result, e.count)...)
	rest := e.frames
	for i := range results {
		if i%prefetchedCommands == 0 && len(results)-i > 1 {
			m.prefetch(rest, min(prefetchedCommands, len(results)-i))
		}
		var frame []byte
		frame, rest = splitFrame(rest)
		m.apply(frame, &results[i])
		m.chain(frame, &results[i])
	}
	m.reap(MaxReapPerEntry + 2*len(results))
	m.trimSettled(beforeMs)
	m.rows.Commit()
	return e, results, nil
}

// chain adds a command and its result to the digest. The digest covers a replayed content and an event's payload. Large ones are
// held only for this moment, because a small command can name them.
func (m *Machine) chain(frame []byte, r *Result) {
	if r.Record.Omitted != nil {
		whole := *r
		whole.Record = m.records.Whole(r.Record)
		m.digest = chainDigest(m.digest, m.clockMs, frame, &whole)
		return
	}
	m.digest = chainDigest(m.digest, m.clockMs, frame, r)
	if r.Event != nil && len(r.Event.Payload) > max(store.SmallContentBytes, len(frame)) {
		bare := *r.Event
		bare.Payload, bare.unreadBytes = nil, len(bare.Payload)
		r.Event = &bare
	}
}

// prefetchedCommands is how many commands one prefetch covers.
const prefetchedCommands = 32

// prefetch prepares the lookups of the claims among the next count commands. It changes no result.
func (m *Machine) prefetch(frames []byte, count int) {
	hashes := make([]store.Hashes, 0, prefetchedCommands)
	for range count {
		var frame []byte
		if frame, frames = splitFrame(frames); CommandType(frame[0]) == TypeClaim {
			d := payloadOf(frame)
			hashes = append(hashes, m.storeKey(d.recordID()).Hash())
		}
	}
	store.Prefetch(m.locks, m.records, hashes)
}

// apply applies a command that checkApplicable accepted, and fills in r, which must be zero.
func (m *Machine) apply(frame []byte, r *Result) {
	row := &commands[frame[0]]
	m.noteErasure(row)
	if row.apply != nil {
		row.apply(m, payloadOf(frame), r)
		return
	}
	*r = m.control(row.decode(new(payloadOf(frame))))
}

// control applies a command of the control plane, or one about a record that a person requested, and records its changes in the
// audit log.
func (m *Machine) control(cmd Command) Result {
	by := clusterActor
	if a, ok := cmd.(Audited); ok {
		by, cmd = a.By, a.Command
	}
	if m.aboutDeletedTenant(cmd) {
		return Result{Outcome: NotFound}
	}
	if r, ok := m.mayAudit(by, cmd); !ok {
		return r
	}
	m.noteErasure(&commands[cmd.commandType()])
	if c, ok := cmd.(recordCommand); ok {
		return m.changeRecord(by, c)
	}
	c := cmd.(controlCommand)
	before := m.directory
	r := c.apply(m)
	m.note(by, c, before, &r)
	return r
}

// changeRecord applies a command about a record. It changes something only if the record's state is another one afterwards.
func (m *Machine) changeRecord(by Actor, c recordCommand) (r Result) {
	was := m.Peek(c.record(), 0).State
	commands[c.commandType()].apply(m, decoder{b: c.appendPayload(nil), version: versionOf(c)}, &r)
	if m.Peek(c.record(), 0).State != was {
		m.enter(by, c, m.directory, &r)
	}
	return r
}

// reap removes what has expired. Which locks and records it removes may differ between nodes, because every lookup
// checks for expiry itself. Events and previous signing secrets are visible until they are removed, so their number
// must depend on nothing else that is removed here.
func (m *Machine) reap(limit int) {
	m.locks.Reap(m.clockMs, limit)
	m.records.Reap(m.clockMs)
	m.sweepEvents(maxSweptPerEntry)
	m.sweepPreviousSecrets(maxSweptPerEntry)
}

// ReapDueMs returns the time on the cluster clock from which even an empty entry would remove something; ok is false if
// nothing is going to expire. There may be less to remove than expected, because locks were completed or released.
func (m *Machine) ReapDueMs() (dueMs int64, ok bool) {
	note := func(atMs int64, any bool) {
		if any && (!ok || atMs < dueMs) {
			dueMs, ok = atMs, true
		}
	}
	note(m.locks.ReapDueMs())
	note(m.records.ReapDueMs())
	note(m.trimDueMs())
	note(m.events.firstAtMs(sweepQueue))
	if s, any := tree.Of(m.overlaps).Min(); any {
		note(s.Previous.EndsAtMs, true)
	}
	return dueMs, ok
}

// Index is the log index of the last entry applied.
func (m *Machine) Index() uint64 { return m.index }

// ErasedIndex is the last entry that this machine has applied with a command that erases data, or 0. Such a command counts even if it
// finds nothing, because the log may still have the data. The index is no part of the replicated state.
func (m *Machine) ErasedIndex() uint64 { return m.erased }

func (m *Machine) noteErasure(r *row) {
	if r.erases {
		m.erased = m.index
	}
}

// Term is the term of the last entry applied.
func (m *Machine) Term() uint64 { return m.term }

// ClockMs is the cluster clock in milliseconds. It started as Unix time, but stands still while the cluster is down.
// See [Directory.WallMs] for dates.
func (m *Machine) ClockMs() int64 { return m.clockMs }

// Digest is a rolling hash over all commands since the cluster was bootstrapped, and their results. Machines that
// applied the same entries have the same digest. If two differ at the same index, one of them is damaged.
func (m *Machine) Digest() uint64 { return m.digest }

// Directory returns the tenants, keys, plans, sources and members. It may be kept and read while Apply runs.
func (m *Machine) Directory() *Directory { return m.directory }

// Locks is the number of locks in memory, including lapsed ones.
func (m *Machine) Locks() int { return m.locks.Len() }

// Records is the number of completed records, including expired ones that are not removed yet.
func (m *Machine) Records() int { return m.records.Len() }

// RecordBytes is their size before compression.
func (m *Machine) RecordBytes() int { return m.records.Bytes() }
