package store

import (
	"bytes"
	"encoding/binary"
)

// Each record has a key row, by which the record is looked up. A starting node needs the hashes of all records' keys to build
// its Bloom filter, but reading every key row would take seconds. So the hashes are also stored together, in hash rows.
//
// Hash rows have the same kind (first byte) as key rows, but with tenant 0, so they sort before the key rows of tenant 1. If
// they had a kind of their own, each flush would write a tiny extra file for them. A hash row has this key and value:
//
//	KindKey · 00 00 · bucket end u64 · number of a record u64  →  hashes of the bucket's keys, each a little-endian u64
//
// A bucket groups the records that expire at about the same time. The number is that of the newest record when the row was
// written. The hash of a removed record stays until its bucket expires.

const hashBytes, hashRowBytes = 8, 4 << 10

// hashRowsEnd is the first key after all hash rows.
var hashRowsEnd = appendTenantRow(nil, 1)

func hashRow(bucketEndMs int64, number uint64) []byte {
	row := binary.BigEndian.AppendUint64(appendTenantRow(nil, 0), uint64(bucketEndMs))
	return binary.BigEndian.AppendUint64(row, number)
}

func isHashRow(row []byte) bool { return bytes.Compare(row, hashRowsEnd) < 0 }

// saveHashes writes the unsaved hashes of a bucket to a new hash row.
func (s *Records) saveHashes(bucketEndMs int64, b *recordBucket) {
	if len(b.hashes) > 0 {
		s.rows.Set(hashRow(bucketEndMs, s.last), b.hashes)
		b.hashes = nil
	}
}

// loadFilter builds the filter from the hash rows. It panics if there are fewer hashes than records, because a key that is
// missing from the filter would be treated as new.
func (s *Records) loadFilter() {
	s.filter = newFilter(filterGrowth * s.total.count)
	count := 0
	hashes := make([]uint64, 0, hashRowBytes/hashBytes)
	s.rows.Scan(hashRow(s.droppedMs+1, 0), hashRowsEnd, false, func(_, row []byte) bool {
		hashes = hashes[:0]
		for ; len(row) >= hashBytes; row = row[hashBytes:] {
			hashes = append(hashes, binary.LittleEndian.Uint64(row))
		}
		s.filter.addAll(hashes)
		count += len(hashes)
		return true
	})
	if count < s.total.count {
		panic(errRow)
	}
}
