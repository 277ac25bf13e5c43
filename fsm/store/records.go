package store

import (
	"encoding/binary"
	"iter"
)

// Records holds the completed records in [Rows], an ordered map that is usually on disk. Only two things are in memory: a
// Bloom filter of the keys, and a count for each expiry bucket, which groups the records that expire at about the same time.
// Most claims are for new keys, and the filter lets those claims skip the disk.
//
// The filter always contains the key of every unexpired record, and the field total is the sum of all buckets.
type Records struct {
	hasher  *Hasher
	rows    *Rows
	buckets expiryBuckets[*recordBucket]
	total   recordTotals
	last    uint64 // the number of the newest record
	// droppedMs is the end time of the last bucket that was dropped. The next range deletion begins after that time, because
	// overlapping range deletions would slow the disk down.
	droppedMs int64
	filter    filter
	sweep     sweep
}

type recordTotals struct{ count, bytes int }

type recordBucket struct {
	recordTotals
	// hashes buffers the hashes of keys that were added to the bucket, until they are saved together in one row, called a
	// hash row. Load rebuilds the filter from the hash rows.
	hashes []byte
}

// NewRecords returns an empty store on top of rows. If rows already contain records, call Load next.
func NewRecords(h *Hasher, rows *Rows) *Records {
	return &Records{hasher: h, rows: rows, filter: newFilter(0)}
}

// Len is the number of records, including expired ones that are not reaped yet.
func (s *Records) Len() int { return s.total.count }

// Bytes is the size of the records that Len counts, before compression.
func (s *Records) Bytes() int { return s.total.bytes }

// MayHave asks only the filter. If it returns false, the key has no record, and a lookup reads no row.
func (s *Records) MayHave(key Key) bool { return s.filter.mayHave(key.stored) }

// FirstRow returns the key of the first row that a lookup of key would read, so that the caller can pass it to [Preread]. It
// returns nil if the lookup would read no row.
func (s *Records) FirstRow(key Key) []byte {
	if !s.MayHave(key) {
		return nil
	}
	return keyRow(key.bytes)
}

// Get fills in the record of a key, and returns false if there is none or it has expired at nowMs. The byte slices of
// rec never change, even after the record is gone.
func (s *Records) Get(key Key, nowMs int64, rec *Record) bool {
	p, ok := s.find(key)
	if !ok || p.expiresAtMs <= nowMs {
		return false
	}
	p.read(s.rows).decode(rec)
	return true
}

// Has reports whether a key has a record that has not expired at nowMs.
func (s *Records) Has(key Key, nowMs int64) bool {
	p, ok := s.find(key)
	return ok && p.expiresAtMs > nowMs
}

// find returns the location of a key's record, which may have expired.
func (s *Records) find(key Key) (p location, ok bool) {
	if !s.MayHave(key) {
		return p, false
	}
	b, ok := s.rows.Get(keyRow(key.bytes))
	if ok {
		p = decodeLocation(b)
	}
	return p, ok
}

// Put stores a record under its key. It may replace a record that has expired.
func (s *Records) Put(key Key, rec *Record, nowMs int64) {
	s.put(key, encodeRecord(key.bytes, rec), nowMs)
}

// Import stores a copy of an encoded record, which must be valid. It returns false if the key has a record already.
func (s *Records) Import(b []byte, nowMs int64) bool {
	key := s.hasher.Key(encodedRecord(b).appendStoreKey(make([]byte, 0, 128)))
	if _, twice := s.find(key); twice {
		return false
	}
	s.put(key, append(encodedRecord(nil), b...), nowMs)
	s.sweepIfDue(nowMs)
	return true
}

func (s *Records) put(key Key, r encodedRecord, nowMs int64) {
	s.last++
	p := location{r.expiresAtMs(), bucketEnd(nowMs, r.expiresAtMs()), s.last}
	s.rows.Set(keyRow(key.bytes), p.encode())
	s.rows.Set(p.recordRow(), r)
	b := s.count(p.bucketEndMs, recordTotals{1, len(r)})
	b.hashes = binary.LittleEndian.AppendUint64(b.hashes, key.stored)
	if len(b.hashes) >= hashRowBytes {
		s.saveHashes(p.bucketEndMs, b)
	}
	s.filter.add(key.stored)
	s.sweep.next.add(key.stored)
	s.sweep.owed += sweptPerPut
}

// count adds the amounts in the parameter more to the totals of the store and to those of one bucket. It returns that
// bucket.
func (s *Records) count(bucketEndMs int64, more recordTotals) *recordBucket {
	b := s.buckets.at(bucketEndMs, func() *recordBucket { return new(recordBucket) })
	for _, t := range [...]*recordTotals{&s.total, &b.recordTotals} {
		t.count += more.count
		t.bytes += more.bytes
	}
	return b
}

// Remove deletes a record that has not expired.
func (s *Records) Remove(key Key) {
	p, ok := s.find(key)
	if !ok {
		return
	}
	s.count(p.bucketEndMs, recordTotals{-1, -len(p.read(s.rows))})
	s.rows.Delete(keyRow(key.bytes))
	s.rows.Delete(p.recordRow())
}

// EncodedRecords iterates over the records in rows that have not expired at nowMs, in the form that Import accepts. The
// bytes of each record are valid only until the next iteration.
func EncodedRecords(rows Reader, nowMs int64) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		rows.Scan(location{bucketEndMs: nowMs}.recordRow(), []byte{KindRecord + 1}, false, func(_, r []byte) bool {
			return encodedRecord(r).expiresAtMs() <= nowMs || yield(r)
		})
	}
}

// Reap drops the buckets that have expired. It also advances the sweep by a bounded number of rows; the sweep is a gradual
// pass that deletes the keys of expired records. Call Reap once for each log entry.
func (s *Records) Reap(nowMs int64) {
	from := s.droppedMs
	for {
		end, b, ok := s.buckets.first()
		if !ok || end > nowMs {
			break
		}
		s.buckets.removeFirst()
		s.total.count -= b.count
		s.total.bytes -= b.bytes
		s.droppedMs = end
		s.sweep.owed += sweptPerExpired * b.count
	}
	if s.droppedMs > from {
		s.rows.Drop(location{bucketEndMs: from + 1}.recordRow(), location{bucketEndMs: s.droppedMs + 1}.recordRow())
	}
	s.sweepIfDue(nowMs)
}

// ReapDueMs returns the earliest time at which Reap may remove a record. ok is false if there is nothing left to reap.
func (s *Records) ReapDueMs() (dueMs int64, ok bool) {
	dueMs, _, ok = s.buckets.first()
	return dueMs, ok
}

var recordSummaryRow, sweepRow = []byte{KindSummary, 'r'}, []byte{KindSummary, 'w'}

// Save writes the rows that Load needs.
func (s *Records) Save() {
	b := binary.AppendUvarint(binary.AppendUvarint(nil, s.last), uint64(s.droppedMs))
	for end, t := range s.buckets.all {
		for _, v := range [...]int64{end, int64(t.count), int64(t.bytes)} {
			b = binary.AppendUvarint(b, uint64(v))
		}
		s.saveHashes(end, t)
	}
	s.rows.Set(recordSummaryRow, b)
	s.rows.Set(sweepRow, s.sweep.encode(s.rows))
}

// Load restores a new store from rows that Save has written. It reads eight bytes for each record.
func (s *Records) Load() {
	b, _ := s.rows.Get(recordSummaryRow)
	next := func() (v uint64) {
		v, b = cutUvarint(b)
		return v
	}
	s.last = next()
	s.droppedMs = int64(next())
	for len(b) > 0 {
		end := int64(next())
		count := int(next())
		bytes := int(next())
		s.count(end, recordTotals{count, bytes})
	}
	s.loadFilter()
	b, _ = s.rows.Get(sweepRow)
	s.sweep.resume(b, s.filter)
}
