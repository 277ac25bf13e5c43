package store

import (
	"bytes"

	"github.com/syllecta/syllecta/fsm/internal/tree"
)

// The first byte of a row's key is the row's kind. The kinds, and the encoding of each kind's rows, are part of the
// checkpoint format.
const (
	// KindEvents…KindEventsEnd-1 are the kinds of events and their indexes, which package fsm defines.
	KindEvents, KindEventsEnd byte = 'A', 'Z' + 1
	// KindPayload rows hold the payloads of events, and KindRecord rows hold the completed records. Rows of both kinds are
	// large, and are written in the order of their keys. Their keys begin with a number, which a Disk may use to decide
	// where to split its files. For a payload, the number is the event's Seq. For a record, it is the end, in milliseconds,
	// of the time bucket in which the record expires.
	KindPayload byte = 'p'
	KindRecord  byte = 'v'
	// KindKey rows map the id of a record to its KindRecord row. The same kind has a second type of row, the hash rows,
	// which sort before the others. Hash rows hold hashes of the records' keys, from which a starting node builds its filter
	// of existing keys.
	KindKey byte = 'k'
	// KindSummary rows hold totals that a node would otherwise have to count when it starts. The second byte of the key says
	// which totals the row holds.
	KindSummary byte = 's'
)

// Reader reads rows. If a read fails, it panics with a [Failure], so that the failure is never mistaken for an absent row.
type Reader interface {
	// Get returns the value of a row. The bytes never change, so the caller may retain them, but must not modify them.
	Get(key []byte) (value []byte, ok bool)
	// Scan calls yield for the rows with from ≤ key < to, in order or backwards, until yield returns false. The bytes are
	// valid only during that call of yield. yield may read rows, but must not write any.
	Scan(from, to []byte, backwards bool, yield func(key, value []byte) bool)
	// Walk is a forward Scan with bounded work. A disk keeps deleted rows until a compaction, so a Scan may step over
	// millions of them. Walk stops once it has visited `most` keys, including those of deleted rows. The parameter `most`
	// must be positive.
	//
	// The result `rest` is the key at which to continue. If yield returned false for a row, `rest` is that row's key. If the
	// walk has reached the end of the range, `rest` is nil.
	Walk(from, to []byte, most int, yield func(key, value []byte) bool) (rest []byte)
}

// Disk keeps the committed rows. Reads may run concurrently with each other, but not with Commit.
type Disk interface {
	Reader
	// Ready reports whether Commit may be called. If the pending writes, whose size is pendingBytes, are too large to stay
	// in memory, Ready may block until the disk is ready.
	Ready(pendingBytes int) bool
	// Commit applies the writes, which are ordered by key, and then removes the ranges in `dropped`. It may retain keys and
	// values. If it fails, it panics with a [Failure].
	Commit(writes []Write, dropped []Range)
	// Freeze returns an immutable view of the current rows. It is safe for concurrent use, also with Commit, until release
	// is called.
	Freeze() (rows Reader, release func())
}

// Write sets or deletes a row.
type Write struct {
	Key, Value []byte
	Deleted    bool
}

// Range is the rows with From ≤ key < To.
type Range struct{ From, To []byte }

// Failure is the value with which a failed [Disk] panics. The state on top of that disk must not be used any more.
type Failure struct{ Err error }

func (f Failure) Error() string { return "the store of results and events failed: " + f.Err.Error() }

func (f Failure) Unwrap() error { return f.Err }

// Catch recovers from a panic with a [Failure], and stores it in *err. Other panics continue. It must be called with defer.
func Catch(err *error) {
	switch p := recover().(type) {
	case nil:
	case Failure:
		*err = p
	default:
		panic(p)
	}
}

// layers is a Reader that overlays the committed rows with the pending writes.
type layers struct {
	pending   tree.Handle[Write]
	committed Reader // nil if there are none
}

// Get implements Reader.
func (l *layers) Get(key []byte) (value []byte, ok bool) {
	if w, found := tree.Of(l.pending).Get(Write{Key: key}); found || l.committed == nil {
		return w.Value, found && !w.Deleted
	}
	return l.committed.Get(key)
}

// Scan implements Reader.
func (l *layers) Scan(from, to []byte, backwards bool, yield func(key, value []byte) bool) {
	order := 1
	start := from
	if backwards {
		order = -1
		start = to
	}
	w, hasWrite := l.nextWrite(start, !backwards, from, to, backwards)
	more := true // false once yield has ended the scan

	// yieldThrough yields the pending writes up to and including key, or all of them if key is nil. It reports whether one
	// of them replaces or deletes the committed row with that key.
	yieldThrough := func(key []byte) (replaced bool) {
		for more && hasWrite {
			if key != nil && order*bytes.Compare(w.Key, key) > 0 {
				break
			}
			replaced = bytes.Equal(w.Key, key)
			if !w.Deleted {
				more = yield(w.Key, w.Value)
			}
			w, hasWrite = l.nextWrite(w.Key, false, from, to, backwards)
		}
		return replaced
	}
	if l.committed != nil {
		l.committed.Scan(from, to, backwards, func(key, value []byte) bool {
			if replaced := yieldThrough(key); !replaced && more {
				more = yield(key, value)
			}
			return more
		})
	}
	yieldThrough(nil)
}

// Walk implements Reader. The limit applies to the pending writes and to the committed rows separately.
func (l *layers) Walk(from, to []byte, most int, yield func(key, value []byte) bool) (rest []byte) {
	w, hasWrite := l.nextWrite(from, true, from, to, false)
	left := most

	// yieldBefore yields the pending writes before key. If the walk must stop among them, it sets rest and returns false.
	yieldBefore := func(key []byte) bool {
		for hasWrite && bytes.Compare(w.Key, key) < 0 {
			left--
			if left < 0 || !w.offerTo(yield) {
				rest = w.Key
				return false
			}
			w, hasWrite = l.nextWrite(w.Key, false, from, to, false)
		}
		return true
	}

	var stop []byte // where the walk over the committed rows has stopped
	if l.committed != nil {
		stop = l.committed.Walk(from, to, most, func(key, value []byte) bool {
			if !yieldBefore(key) {
				return false
			}
			replaced := hasWrite && bytes.Equal(w.Key, key) // the next yieldBefore handles that write
			return replaced || yield(key, value)
		})
	}
	if stop != nil {
		to = stop
	}
	if rest == nil && yieldBefore(to) {
		return stop
	}
	return rest
}

// offerTo calls yield for w, unless w is a deletion. It returns false if yield does.
func (w *Write) offerTo(yield func(key, value []byte) bool) bool {
	return w.Deleted || yield(w.Key, w.Value)
}

// nextWrite returns the first pending write after `key` in the direction of the scan. If orAt is true, a write at `key`
// itself also counts. ok is false if there is no such write, or if that write is outside [from, to).
func (l *layers) nextWrite(key []byte, orAt bool, from, to []byte, backwards bool) (next Write, ok bool) {
	visit := func(w Write) bool {
		if !orAt && bytes.Equal(w.Key, key) {
			return true
		}
		next = w
		ok = bytes.Compare(from, w.Key) <= 0 && bytes.Compare(w.Key, to) < 0
		return false
	}
	if backwards {
		tree.Of(l.pending).DescendLessOrEqual(Write{Key: key}, visit)
	} else {
		tree.Of(l.pending).AscendGreaterOrEqual(Write{Key: key}, visit)
	}
	return next, ok
}

// Rows is an ordered map. Reads see each write at once. Writes stay in memory until Commit, and for ever if there is no disk.
type Rows struct {
	layers
	disk    Disk
	dropped []Range // the ranges that the next commit removes
	bytes   int     // the size of the pending writes
	batch   []Write // a buffer that Commit reuses
}

// rowTreeDegree is the degree of the B-tree of pending writes. It is small, because an insertion moves half of a tree node's
// items. The tree does not grow deep, because it is emptied after each log entry.
const rowTreeDegree = 8

// NewRows returns the rows of a disk, which may be nil.
func NewRows(disk Disk) *Rows {
	pending := tree.New(rowTreeDegree, func(a, b Write) bool { return bytes.Compare(a.Key, b.Key) < 0 })
	return &Rows{layers: layers{pending, disk}, disk: disk}
}

// Set writes a row. It retains key and value, so the caller must not modify them.
func (r *Rows) Set(key, value []byte) { r.write(Write{Key: key, Value: value}) }

// Delete removes a row. It retains key, so the caller must not modify it.
func (r *Rows) Delete(key []byte) {
	if r.disk == nil {
		tree.Of(r.pending).Delete(Write{Key: key})
		return
	}
	r.write(Write{Key: key, Deleted: true})
}

// writeBytes is roughly the memory that a pending write needs in addition to its key and value.
const writeBytes = 96

func (r *Rows) write(w Write) {
	tree.Of(r.pending).ReplaceOrInsert(w)
	r.bytes += writeBytes + len(w.Key) + len(w.Value)
}

// Drop removes a range of rows, which must never be read or written again. The rows may remain visible until the next
// commit.
func (r *Rows) Drop(from, to []byte) {
	if r.disk != nil {
		r.dropped = append(r.dropped, Range{from, to})
		return
	}
	for {
		w, ok := r.nextWrite(from, true, from, to, false)
		if !ok {
			return
		}
		tree.Of(r.pending).Delete(w)
	}
}

// PendingBytes is the size of the writes that wait for a commit.
func (r *Rows) PendingBytes() int {
	if r.disk == nil {
		return 0
	}
	return r.bytes + writeBytes*len(r.dropped)
}

// Commit passes the pending writes to the disk. If the disk is not ready, they stay pending, and Commit returns false.
func (r *Rows) Commit() (done bool) {
	if r.PendingBytes() == 0 {
		return true
	}
	if !r.disk.Ready(r.PendingBytes()) {
		return false
	}
	tree.Of(r.pending).Ascend(func(w Write) bool {
		r.batch = append(r.batch, w)
		return true
	})
	r.disk.Commit(r.batch, r.dropped)
	clear(r.batch)
	tree.Of(r.pending).Clear(true)
	r.batch = r.batch[:0]
	r.dropped = nil
	r.bytes = 0
	return true
}

// View holds the rows as they were at one moment. It is immutable, so it may be read concurrently with any use of the Rows.
type View struct {
	layers
	release func()
}

// Freeze returns a View of the current rows. It must not run concurrently with any other method of r.
func (r *Rows) Freeze() *View {
	v := &View{layers: layers{pending: tree.Clone(r.pending)}}
	if r.disk != nil {
		v.committed, v.release = r.disk.Freeze()
	}
	return v
}

// Close releases the view on the disk. It is safe to call more than once, and on nil.
func (v *View) Close() {
	if v != nil && v.release != nil {
		v.release()
		v.release = nil
	}
}
