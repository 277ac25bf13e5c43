package store

import (
	"bytes"

	"github.com/syllecta/syllecta/fsm/internal/tree"
)

// SmallContentBytes is the size of headers and body up to which [Records.Peek] returns them.
const SmallContentBytes = 1 << 10

// peekBytes of a row hold a whole record with a small content, and the head of any other.
const peekBytes = recordHeaderBytes + MaxScopeBytes + MaxKeyBytes + MaxFingerprintBytes + recordDeletionBytes + SmallContentBytes +
	recordLockBytes + 1 + MaxHolderBytes + OwnerPrefixBytes + MaxOwnerBytes

// Peeker is a [Disk] that can read the beginning of a row without a copy of the rest.
type Peeker interface {
	// Peek is like Get, but may return only the first n bytes of the value.
	Peek(key []byte, n int) (value []byte, ok bool)
}

// Omitted stands for the content of a large record: its headers, its body and its lock. A caller learns the size first, and can
// wait for that much memory before it calls [Record.Load].
type Omitted struct {
	row  []byte
	head encodedRecord // before the headers
}

// Sizes returns the lengths of Headers and Body, also if they are omitted.
func (rec *Record) Sizes() (headers, body int) {
	if rec.Omitted == nil {
		return len(rec.Headers), len(rec.Body)
	}
	_, _, _, headers, body = rec.Omitted.head.lens()
	return max(headers, len(emptyHeaders)), body
}

// Load fills in an omitted content. It returns false if the rows no longer have this record.
func (rec *Record) Load(rows Reader) bool {
	if rec.Omitted == nil {
		return true
	}
	// After a snapshot, the row may be that of another record.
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

// Whole returns a record that Peek has returned since the last change of the store, with its content.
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

// Preread reads what Peek needs for the record with that key row, so that the disk has it at hand. It returns the size of the
// content that Peek would omit. Nobody gets the rows, so they may be outdated or missing.
func Preread(rows Peeker, keyRow []byte, nowMs int64) (omittedBytes int) {
	b, ok := rows.Peek(keyRow, peekBytes)
	if !ok {
		return 0
	}
	if p := decodePlace(b); p.expiresAtMs > nowMs {
		if b, _ = rows.Peek(p.recordRow(), peekBytes); len(b) >= recordHeaderBytes && encodedRecord(b).contentBytes() > SmallContentBytes {
			return encodedRecord(b).contentBytes()
		}
	}
	return 0
}
