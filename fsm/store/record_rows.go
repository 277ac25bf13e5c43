package store

import (
	"bytes"
	"encoding/binary"
	"errors"
)

// A record has two rows. The small one is found by the record's id. The large one stands with the others that expire at about
// the same time, so that a disk writes it once, and drops them all together.
//
//	KindKey · tenant u16 · scope · 00 01 · key    →  expires · bucket end − expires · number, as uvarints
//	KindRecord · bucket end u64 · number u64      →  the encoded record
//
// Numbers in keys are big-endian, and a 00 in a scope is 00 FF. So key rows are ordered by tenant, scope and key.

var scopeEnd = []byte{0, 1}

var errRow = Failure{errors.New("a row of a record is malformed or missing")}

func appendTenantRow(b []byte, tenant TenantID) []byte {
	return binary.BigEndian.AppendUint16(append(b, KindKey), uint16(tenant))
}

// appendScopeRow appends what the key rows of a scope begin with.
func appendScopeRow[T string | []byte](b []byte, tenant TenantID, scope T) []byte {
	b = appendTenantRow(b, tenant)
	for i := range len(scope) {
		if b = append(b, scope[i]); scope[i] == 0 {
			b = append(b, 0xff)
		}
	}
	return append(b, scopeEnd...)
}

// keyRow returns the key of the small row for a store key.
func keyRow(key []byte) []byte {
	scope := storeKeyHeaderBytes + int(key[4])
	return append(appendScopeRow(make([]byte, 0, len(key)), tenantOf(key), key[storeKeyHeaderBytes:scope]), key[scope:]...)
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

// place is the value of a key row.
type place struct {
	expiresAtMs, bucketEndMs int64
	number                   uint64
}

func (p place) encode() []byte {
	b := binary.AppendUvarint(make([]byte, 0, 16), uint64(p.expiresAtMs))
	return binary.AppendUvarint(binary.AppendUvarint(b, uint64(p.bucketEndMs-p.expiresAtMs)), p.number)
}

func decodePlace(b []byte) place {
	expires, b := cutUvarint(b)
	later, b := cutUvarint(b)
	number, _ := cutUvarint(b)
	return place{int64(expires), int64(expires + later), number}
}

func cutUvarint(b []byte) (v uint64, rest []byte) {
	v, n := binary.Uvarint(b)
	if n <= 0 {
		panic(errRow)
	}
	return v, b[n:]
}

// recordRow returns the key of the large row.
func (p place) recordRow() []byte {
	b := binary.BigEndian.AppendUint64(append(make([]byte, 0, 17), KindRecord), uint64(p.bucketEndMs))
	return binary.BigEndian.AppendUint64(b, p.number)
}

// read returns the record at a place that has not expired.
func (p place) read(rows Reader) encodedRecord { return p.checked(rows.Get(p.recordRow())) }

// checked returns the value of the place's large row, which must be there.
func (p place) checked(b []byte, ok bool) encodedRecord {
	if !ok || len(b) < recordHeaderBytes || encodedRecord(b).expiresAtMs() != p.expiresAtMs {
		panic(errRow)
	}
	return b
}

// PrefixEnd returns the first key behind all that begin with prefix, which must have a byte below FF.
func PrefixEnd(prefix []byte) []byte {
	last := len(prefix) - 1
	for prefix[last] == 0xff {
		last--
	}
	return append(prefix[:last:last], prefix[last]+1)
}
