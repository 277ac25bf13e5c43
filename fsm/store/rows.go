package store

import (
	"bytes"

	"github.com/syllecta/syllecta/fsm/internal/tree"
)

// The first byte of a row's key is its kind. Kinds and the forms of their rows are part of the format of checkpoints.
const (
	// KindEvents…KindEventsEnd-1 are the kinds of events and their indexes, which package fsm defines.
	KindEvents, KindEventsEnd byte = 'A', 'Z' + 1
	// KindPayload rows have the payloads of events, and KindRecord rows the completed records. Both are large, and written in
	// the order of their keys. A disk may cut its files by the numbers with which these begin: an event's Seq, and milliseconds.
	KindPayload byte = 'p'
	KindRecord  byte = 'v'
	// KindKey rows lead from the id of a record to its KindRecord row. The first of them have the hashes of these ids.
	KindKey byte = 'k'
	// KindSummary rows have what a start would otherwise have to count. The second byte names the owner.
	KindSummary byte = 's'
)

// Reader reads rows. If it cannot, it panics with a [Failure]: a failed read must never pass for an absent row.
type Reader interface {
	// Get returns the value of a row. Nobody changes its bytes, so they may be kept.
	Get(key []byte) (value []byte, ok bool)
	// Scan calls yield for the rows with from ≤ key < to, in order or backwards, until it returns false. The bytes are valid only
	// during that call, which may read but must not write.
	Scan(from, to []byte, backwards bool, yield func(key, value []byte) bool)
	// Walk is a forward Scan with bounded work. A disk keeps a deleted row until a compaction, and a Scan may pass millions of them.
	// Walk stops after most keys of rows and deleted rows together; most must be positive. rest is the key at which to go on: that
	// of the row that yield refused, if any. It is nil if the walk has reached to.
	Walk(from, to []byte, most int, yield func(key, value []byte) bool) (rest []byte)
}

// Disk keeps the committed rows. Any number of reads may run at once, but none beside Commit.
type Disk interface {
	Reader
	// Ready reports whether Commit may be called. It may wait instead of letting that many bytes stay in memory.
	Ready(pendingBytes int) bool
	// Commit applies writes, which are ordered by key, and then removes the ranges. It may keep keys and values. If it fails, it
	// panics with a [Failure].
	Commit(writes []Write, dropped []Range)
	// Freeze returns the rows as they are now. They may be read beside everything, until release is called.
	Freeze() (rows Reader, release func())
}

// Write sets or deletes a row.
type Write struct {
	Key, Value []byte
	Deleted    bool
}

// Range is the rows with From ≤ key < To.
type Range struct{ From, To []byte }

// Failure is the panic of a [Disk] that has failed. The state on top of it must not be used any more.
type Failure struct{ Err error }

func (f Failure) Error() string { return "the store of results and events failed: " + f.Err.Error() }

func (f Failure) Unwrap() error { return f.Err }

// Catch turns a [Failure] into an error. Defer it.
func Catch(err *error) {
	switch p := recover().(type) {
	case nil:
	case Failure:
		*err = p
	default:
		panic(p)
	}
}

// layers reads writes that are not committed, and below them the committed rows.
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
	order, start := 1, from
	if backwards {
		order, start = -1, to
	}
	w, some := l.nextWrite(start, !backwards, from, to, backwards)
	more := true
	// through yields the writes up to a key, or all for nil, and reports whether one of them replaces its row.
	through := func(key []byte) (replaced bool) {
		for more && some && (key == nil || order*bytes.Compare(w.Key, key) <= 0) {
			replaced, more = bytes.Equal(w.Key, key), w.Deleted || yield(w.Key, w.Value)
			w, some = l.nextWrite(w.Key, false, from, to, backwards)
		}
		return replaced
	}
	if l.committed != nil {
		l.committed.Scan(from, to, backwards, func(key, value []byte) bool {
			if !through(key) && more {
				more = yield(key, value)
			}
			return more
		})
	}
	through(nil)
}

// Walk implements Reader. The writes and the committed rows may each have most keys.
func (l *layers) Walk(from, to []byte, most int, yield func(key, value []byte) bool) (rest []byte) {
	w, some := l.nextWrite(from, true, from, to, false)
	left := most
	// before yields the writes before a key, and reports whether the walk goes on.
	before := func(key []byte) bool {
		for ; some && bytes.Compare(w.Key, key) < 0; w, some = l.nextWrite(w.Key, false, from, to, false) {
			if left--; left < 0 || !w.Deleted && !yield(w.Key, w.Value) {
				rest = w.Key
				return false
			}
		}
		return true
	}
	var stop []byte
	if l.committed != nil {
		stop = l.committed.Walk(from, to, most, func(key, value []byte) bool {
			return before(key) && (some && bytes.Equal(w.Key, key) || yield(key, value))
		})
	}
	if stop != nil {
		to = stop
	}
	if rest == nil && before(to) {
		return stop
	}
	return rest
}

// nextWrite returns the write that follows a key, or is at it, within from and to.
func (l *layers) nextWrite(key []byte, orAt bool, from, to []byte, backwards bool) (next Write, ok bool) {
	visit := func(w Write) bool {
		if !orAt && bytes.Equal(w.Key, key) {
			return true
		}
		next, ok = w, bytes.Compare(from, w.Key) <= 0 && bytes.Compare(w.Key, to) < 0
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
	dropped []Range
	bytes   int // of the pending writes
	batch   []Write
}

// rowTreeDegree is small, because an insertion moves half a node, and the tree is empty again after each entry.
const rowTreeDegree = 8

// NewRows returns the rows of a disk, which may be nil.
func NewRows(disk Disk) *Rows {
	pending := tree.New(rowTreeDegree, func(a, b Write) bool { return bytes.Compare(a.Key, b.Key) < 0 })
	return &Rows{layers: layers{pending, disk}, disk: disk}
}

// Set keeps key and value, which nobody may change afterwards.
func (r *Rows) Set(key, value []byte) { r.write(Write{Key: key, Value: value}) }

// Delete keeps key, too.
func (r *Rows) Delete(key []byte) {
	if r.disk == nil {
		tree.Of(r.pending).Delete(Write{Key: key})
		return
	}
	r.write(Write{Key: key, Deleted: true})
}

// writeBytes is about what a pending write takes without its key and value.
const writeBytes = 96

func (r *Rows) write(w Write) {
	tree.Of(r.pending).ReplaceOrInsert(w)
	r.bytes += writeBytes + len(w.Key) + len(w.Value)
}

// Drop removes a range of rows that nobody will read or write again. Until the next commit they may still be there.
func (r *Rows) Drop(from, to []byte) {
	if r.disk != nil {
		r.dropped = append(r.dropped, Range{from, to})
		return
	}
	for w, ok := r.nextWrite(from, true, from, to, false); ok; w, ok = r.nextWrite(from, true, from, to, false) {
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

// Commit hands the writes to the disk, unless that is not ready. It reports whether none are left.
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
	r.batch, r.dropped, r.bytes = r.batch[:0], nil, 0
	return true
}

// View is the rows at one moment. It may be read beside everything.
type View struct {
	layers
	release func()
}

// Freeze captures the rows. It must not run beside anything else.
func (r *Rows) Freeze() *View {
	v := &View{layers: layers{pending: tree.Clone(r.pending)}}
	if r.disk != nil {
		v.committed, v.release = r.disk.Freeze()
	}
	return v
}

// Close lets the disk forget the view. It may be called again, and on nil.
func (v *View) Close() {
	if v != nil && v.release != nil {
		v.release()
		v.release = nil
	}
}
