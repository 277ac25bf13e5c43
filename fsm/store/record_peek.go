package store

import (
	"bytes"

	"github.com/syllecta/syllecta/fsm/internal/tree"
)

// SmallContentBytes is the largest content that [Records.Peek] still returns. The size of a record's content is that of its
// headers and body together.
const SmallContentBytes = 1 << 10

// peekBytes is how many bytes Peek reads of a row, which is a key-value pair on disk. That is enough for a whole record
// whose content has at most SmallContentBytes. For a larger record, it is enough for the head, which is the part before the
// saved response's headers.
const peekBytes = recordHeaderBytes + MaxScopeBytes + MaxKeyBytes + MaxFingerprintBytes + recordDeletionBytes + SmallContentBytes +
	recordLockBytes + 1 + MaxHolderBytes + OwnerPrefixBytes + MaxOwnerBytes

// Peeker is a [Disk] that can read the beginning of a row without copying the rest.
type Peeker interface {
	// Peek is like Get, but may return only the first n bytes of the value.
	Peek(key []byte, n int) (value []byte, ok bool)
}

// Omitted is a placeholder for the content of a large record: its headers, its body and its lock. It lets a caller learn the
// size first, and reserve that much memory before calling [Record.Load].
type Omitted struct {
	row  []byte        // the key of the row that holds the content
	head encodedRecord // the bytes of the record before its headers
}

// Sizes returns the lengths of Headers and Body, also if they are omitted.
func (rec *Record) Sizes() (headers, body int) {
	if rec.Omitted == nil {
		return len(rec.Headers), len(rec.Body)
	}
	_, _, _, headers, body = rec.Omitted.head.lens()
	return max(headers, len(emptyHeaders)), body
}

// Load reads the content of rec if Peek has omitted it. It returns false if the record is no longer in `rows`.
func (rec *Record) Load(rows Reader) bool {
	if rec.Omitted == nil {
		return true
	}
	// If a snapshot was installed since Peek, the row may belong to another record by now. So compare the head.
	b, ok := rows.Get(rec.Omitted.row)
	if !ok || !bytes.HasPrefix(b, rec.Omitted.head) {
		return false
	}
	rec.Omitted = nil
	encodedRecord(b).decodeContent(rec)
	return true
}

// Peek is like Get, but omits a content of more than SmallContentBytes.
func (s *Records) Peek(key Key, nowMs int64, rec *Record) bool {
	p, ok := s.find(key)
	if !ok || p.expiresAtMs <= nowMs {
		return false
	}
	row := p.recordRow()
	r := p.checked(s.rows.peek(row, peekBytes))
	if r.contentBytes() <= SmallContentBytes {
		r.decode(rec)
		return true
	}
	*rec = Record{Omitted: &Omitted{row, bytes.Clone(r[:r.headBytes()])}}
	r.decodeHead(rec)
	return true
}

// Whole returns rec with its content loaded. rec must come from Peek, and the store must not have changed since.
func (s *Records) Whole(rec Record) Record {
	if !rec.Load(s.rows) {
		panic(errRow)
	}
	return rec
}

func (r *Rows) peek(key []byte, n int) (value []byte, ok bool) {
	if disk, can := r.disk.(Peeker); can && !tree.Of(r.pending).Has(Write{Key: key}) {
		return disk.Peek(key, n)
	}
	return r.Get(key)
}

// Warm reads a row, so that it is in the disk's cache. Unlike Get, it does not copy a large value.
func (r *Rows) Warm(key []byte) { r.peek(key, 0) }

// Warm reads the rows that Peek or Purge would read for a key, so that they are in the disk's cache. Like Purge, it does not
// ask the filter, and also reads an expired record whose bucket still exists.
func (s *Records) Warm(key Key) {
	b, ok := s.rows.Get(keyRow(key.bytes))
	if !ok {
		return
	}
	if p := decodeLocation(b); p.bucketEndMs > s.droppedMs {
		s.rows.peek(p.recordRow(), peekBytes)
	}
}

// Preread warms the disk's cache with the rows that Peek needs for one record. keyRow is the key of the small row that
// points to the record's content. Preread returns the size of the content that Peek would omit. It returns no data from the
// rows, so it does not matter if they are outdated or missing.
func Preread(rows Peeker, keyRow []byte, nowMs int64) (omittedBytes int) {
	b, ok := rows.Peek(keyRow, peekBytes)
	if !ok {
		return 0
	}
	if p := decodeLocation(b); p.expiresAtMs > nowMs {
		b, _ = rows.Peek(p.recordRow(), peekBytes)
		if len(b) >= recordHeaderBytes && encodedRecord(b).contentBytes() > SmallContentBytes {
			return encodedRecord(b).contentBytes()
		}
	}
	return 0
}
