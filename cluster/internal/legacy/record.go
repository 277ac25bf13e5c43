package legacy

import "encoding/binary"

// record rewrites one record of a snapshot section. Its methods read fields from `rest`, and copy each field that they read
// to `out`.
type record struct {
	rest []byte // not read yet
	out  []byte // the rewritten record; if it ends up empty, the record is omitted
	bad  bool   // a field is incomplete
}

func (r *record) fixed(n uint64) []byte {
	if n > uint64(len(r.rest)) {
		r.bad = true
		r.rest = nil
		return nil
	}
	b := r.rest[:n]
	r.rest = r.rest[n:]
	r.out = append(r.out, b...)
	return b
}

// unsigned reads a uvarint. It also reads a flag or an enumeration, because their single byte is below 128.
func (r *record) unsigned() uint64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 {
		r.bad = true
		r.rest = nil
		return 0
	}
	r.fixed(uint64(n))
	return v
}

func (r *record) signed() int64 {
	v, _ := binary.Varint(r.rest) // r.unsigned below detects a malformed number, and copies the bytes
	r.unsigned()
	return v
}

func (r *record) text() []byte { return r.fixed(r.unsigned()) }

func (r *record) numbers(n int) {
	for range n {
		r.unsigned()
	}
}

func (r *record) texts(n int) {
	for range n {
		r.text()
	}
}

// list reads a count, and calls the function item that many times.
func (r *record) list(item func()) {
	for n := r.unsigned(); n > 0 && !r.bad; n-- {
		item()
	}
}

func (r *record) keepRest() { r.fixed(uint64(len(r.rest))) }

// drop calls the function read, and omits from the output all fields that this function consumes.
func (r *record) drop(read func()) {
	n := len(r.out)
	read()
	r.out = r.out[:n]
}

// insert appends signed numbers to the output. The number 0 has the same encoding as false and as the empty string, so it
// can stand for these too.
func (r *record) insert(values ...int64) {
	for _, v := range values {
		r.out = binary.AppendVarint(r.out, v)
	}
}

// replace drops the next len(values) numbers of the input, and writes the given values in their place.
func (r *record) replace(values ...int64) {
	r.drop(func() { r.numbers(len(values)) })
	r.insert(values...)
}
