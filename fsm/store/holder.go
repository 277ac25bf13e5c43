package store

import "encoding/binary"

// Holder identifies the earlier holder of a lock that was taken over, or is "" if that holder is unknown. Locks, rows and
// snapshots store it in this form:
//
//	fence u64 · date i64 · owner
type Holder string

const (
	holderHeaderBytes = 8 + 8
	// MaxHolderBytes is the length of the longest Holder. This number fits into one byte.
	MaxHolderBytes = holderHeaderBytes + OwnerPrefixBytes + MaxOwnerBytes
)

// Holder returns the current holder of the lock.
func (l *Lock) Holder() Holder {
	b := binary.LittleEndian.AppendUint64(make([]byte, 0, MaxHolderBytes), l.Fence)
	b = binary.LittleEndian.AppendUint64(b, uint64(l.DateMs))
	return Holder(append(b, l.Owner...))
}

// Fields returns the holder's owner, its fence, and the wall-clock time at which it got the lock. The owner includes its
// prefix; see OwnerPrefixBytes. h must be valid.
func (h Holder) Fields() (owner string, fence uint64, dateMs int64) {
	head := []byte(h[:holderHeaderBytes])
	return string(h[holderHeaderBytes:]), binary.LittleEndian.Uint64(head), int64(binary.LittleEndian.Uint64(head[8:]))
}

// Valid reports whether h is well-formed and within the limits. Use it for a Holder that was read from a snapshot.
func (h Holder) Valid() bool {
	if len(h) <= holderHeaderBytes || len(h) > MaxHolderBytes {
		return false
	}
	_, _, dateMs := h.Fields()
	return dateMs >= 0 && dateMs <= MaxInstantMs
}

// size returns the number of bytes that appendTo appends.
func (h Holder) size() int {
	if h == "" {
		return 0
	}
	return 1 + len(h)
}

// appendTo appends the length of h, and then h. If h is "", it appends nothing, not even the length. That saves space,
// because most locks are never taken over, and so have no earlier holder.
func (h Holder) appendTo(b []byte) []byte {
	if h == "" {
		return b
	}
	return append(append(b, byte(len(h))), h...)
}

// cutHolder decodes a Holder from the start of b, where appendTo wrote it. That Holder must not have been "".
func cutHolder(b []byte) (h Holder, rest []byte) {
	end := 1 + int(b[0])
	return Holder(b[1:end]), b[end:]
}
