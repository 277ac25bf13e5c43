package store

import (
	"bytes"
	"encoding/binary"
	"errors"
)

// A record is stored in two rows. The small row, called the key row, is found by the record's id and points to the large row.
// The large row holds the record itself. Large rows are grouped into buckets of records that expire at about the same time, so
// that the disk store writes each large row only once, and can drop a whole bucket together.
//
//	KindKey · tenant u16 · scope · 00 01 · key    →  expires · bucket end − expires · number, as uvarints
//	KindRecord · bucket end u64 · number u64      →  the encoded record
//
// Numbers in keys are big-endian, and a byte 00 in a scope is escaped as 00 FF. So key rows are ordered by tenant, scope and key.

var scopeEnd = []byte{0, 1}

var errRow = Failure{errors.New("a row of a record is malformed or missing")}

func appendTenantRow(b []byte, tenant TenantID) []byte {
	return binary.BigEndian.AppendUint16(append(b, KindKey), uint16(tenant))
}

// appendScopeRow appends the common prefix of the key rows of a scope.
func appendScopeRow[T string | []byte](b []byte, tenant TenantID, scope T) []byte {
	b = appendTenantRow(b, tenant)
	for i := range len(scope) {
		b = append(b, scope[i])
		if scope[i] == 0 {
			b = append(b, 0xff)
		}
	}
	return append(b, scopeEnd...)
}

// keyRow returns the key of the small row for a store key.
func keyRow(key []byte) []byte {
	scopeEndsAt := storeKeyHeaderBytes + int(key[4])
	row := appendScopeRow(make([]byte, 0, len(key)), tenantOf(key), key[storeKeyHeaderBytes:scopeEndsAt])
	return append(row, key[scopeEndsAt:]...)
}

// splitKeyRow is the inverse of keyRow. Scope and key may alias row.
func splitKeyRow(row []byte) (tenant TenantID, scope, key []byte) {
	scope, key, ok := bytes.Cut(row[min(3, len(row)):], scopeEnd)
	if !ok {
		panic(errRow)
	}
	if bytes.IndexByte(scope, 0) >= 0 {
		scope = bytes.ReplaceAll(scope, []byte{0, 0xff}, []byte{0})
	}
	return TenantID(binary.BigEndian.Uint16(row[1:])), scope, key
}

// location is the value of a key row. It says when the record expires, and where its large row is.
type location struct {
	expiresAtMs, bucketEndMs int64
	number                   uint64
}

func (p location) encode() []byte {
	b := binary.AppendUvarint(make([]byte, 0, 16), uint64(p.expiresAtMs))
	b = binary.AppendUvarint(b, uint64(p.bucketEndMs-p.expiresAtMs))
	return binary.AppendUvarint(b, p.number)
}

func decodeLocation(b []byte) location {
	expires, b := cutUvarint(b)
	later, b := cutUvarint(b)
	number, _ := cutUvarint(b)
	return location{int64(expires), int64(expires + later), number}
}

func cutUvarint(b []byte) (v uint64, rest []byte) {
	v, n := binary.Uvarint(b)
	if n <= 0 {
		panic(errRow)
	}
	return v, b[n:]
}

// recordRow returns the key of the large row.
func (p location) recordRow() []byte {
	b := binary.BigEndian.AppendUint64(append(make([]byte, 0, 17), KindRecord), uint64(p.bucketEndMs))
	return binary.BigEndian.AppendUint64(b, p.number)
}

// read returns the record at p, which must not have expired.
func (p location) read(rows Reader) encodedRecord { return p.checked(rows.Get(p.recordRow())) }

// checked converts b to a record. b and ok are the return values of the Get that has read p's large row. It panics if the
// row is missing or does not match p.
func (p location) checked(b []byte, ok bool) encodedRecord {
	if !ok || len(b) < recordHeaderBytes || encodedRecord(b).expiresAtMs() != p.expiresAtMs {
		panic(errRow)
	}
	return b
}

// PrefixEnd returns the first key after all keys that begin with prefix. prefix must contain a byte below FF.
func PrefixEnd(prefix []byte) []byte {
	last := len(prefix) - 1
	for prefix[last] == 0xff {
		last--
	}
	return append(prefix[:last:last], prefix[last]+1)
}
