package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// The log and the snapshots are encoded with the same primitives: fixed little-endian numbers, signed and unsigned varints,
// and byte strings with a varint length. Hand-written code is fast, which matters because every node decodes every command,
// and a format this small is easy to fuzz.

// ErrMalformed means that bytes are not a valid entry, command or snapshot record.
var ErrMalformed = errors.New("malformed encoding")

// ErrUnsupported means that this build does not know a version, command type or feature level. The node must stop: if it
// skipped the entry, its state would differ from the others'.
var ErrUnsupported = errors.New("written by a newer version")

// Limits of names and slugs.
const (
	MaxNameBytes = 128
	MaxSlugBytes = 64
)

func appendString[T string | []byte](b []byte, s T) []byte {
	b = binary.AppendUvarint(b, uint64(len(s)))
	return append(b, s...)
}

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

// decoder reads the primitives from a byte slice. Each call consumes input, so the order of the calls defines the format. If
// the calls are in a composite literal, the order of its fields therefore matters, too. The decoder remembers the first
// error, and the method `finish` returns it. The parameter `what` of each method is the field name to use in that error.
type decoder struct {
	b   []byte
	err error
	// version is the format version of the command or section that is being read.
	version uint16
}

func (d *decoder) fail(what string) {
	if d.err == nil {
		d.err = fmt.Errorf("%w: %s", ErrMalformed, what)
		d.b = nil
	}
}

// finish returns the first error. Left-over bytes are an error, too.
func (d *decoder) finish() error {
	if d.err == nil && len(d.b) != 0 {
		d.fail("trailing bytes")
	}
	return d.err
}

func (d *decoder) take(n int, what string) []byte {
	if d.err != nil || n > len(d.b) {
		d.fail(what)
		return nil
	}
	taken := d.b[:n:n]
	d.b = d.b[n:]
	return taken
}

func (d *decoder) uvarint(what string) uint64 {
	if len(d.b) > 0 && d.b[0] < 0x80 { // Fast path: most values are lengths and small numbers.
		v := d.b[0]
		d.b = d.b[1:]
		return uint64(v)
	}
	return d.longUvarint(what)
}

func (d *decoder) longUvarint(what string) uint64 {
	v, n := binary.Uvarint(d.b)
	if n <= 0 {
		d.fail(what)
		return 0
	}
	d.b = d.b[n:]
	return v
}

// integer reads a signed varint that must lie in [lo, hi].
func (d *decoder) integer(lo, hi int64, what string) int64 {
	v, n := binary.Varint(d.b)
	if n <= 0 || v < lo || v > hi {
		d.fail(what)
		return 0
	}
	d.b = d.b[n:]
	return v
}

// bytes reads a byte string of lo…hi bytes. The result aliases the input.
func (d *decoder) bytes(lo, hi int, what string) []byte {
	n := d.uvarint(what)
	if d.err != nil || n < uint64(lo) || n > uint64(hi) || n > uint64(len(d.b)) {
		d.fail(what)
		return nil
	}
	taken := d.b[:n:n]
	d.b = d.b[n:]
	return taken
}

func (d *decoder) string(lo, hi int, what string) string {
	return string(d.bytes(lo, hi, what))
}

func (d *decoder) bool(what string) bool {
	b := d.take(1, what)
	if len(b) == 1 && b[0] > 1 {
		d.fail(what)
	}
	return len(b) == 1 && b[0] == 1
}

func (d *decoder) token() (t Token) {
	copy(t[:], d.take(len(t), "token"))
	return t
}

func (d *decoder) hash() (h [32]byte) {
	copy(h[:], d.take(len(h), "hash"))
	return h
}

func (d *decoder) tenant() TenantID {
	v := d.uvarint("tenant")
	if v == 0 || v > MaxTenants {
		d.fail("tenant")
		return 0
	}
	return TenantID(v)
}

// length reads the length of a list, and fails if it exceeds the parameter `most`.
func (d *decoder) length(most uint64, what string) int {
	n := d.uvarint(what)
	if n > most {
		d.fail(what)
		return 0
	}
	return int(n)
}

// small reads a byte in [lo, end).
func (d *decoder) small(lo, end byte, what string) byte {
	b := d.take(1, what)
	if len(b) != 1 || b[0] < lo || b[0] >= end {
		d.fail(what)
		return lo
	}
	return b[0]
}

// kept is like bytes, but returns a copy, which stays valid when the input is reused. It returns nil for an empty string.
func (d *decoder) kept(lo, hi int, what string) []byte {
	return append([]byte(nil), d.bytes(lo, hi, what)...)
}
