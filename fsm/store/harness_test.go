package store

import (
	"bytes"
	"fmt"
	"math"
	"time"
)

// Instants and lengths that the tests share, in milliseconds.
var (
	noon2026 = time.Date(2026, time.November, 23, 12, 0, 0, 0, time.UTC).UnixMilli()
	leaseMs  = int64(60_000)
	ttlMs    = int64(86_400_000)
)

// hashMasks make all keys clash, some, and none.
var hashMasks = []uint64{0, 0x7, math.MaxUint64}

func recordID(key string) RecordID { return RecordID{Tenant: 1, Scope: "orders", Key: key} }

func (id RecordID) appendKey(b []byte) []byte { return AppendKey(b, id.Tenant, id.Scope, id.Key) }

func (h *Hasher) of(id RecordID) Key { return h.Key(id.appendKey(nil)) }

func benchID(i int) RecordID { return recordID(fmt.Sprintf("order-%012d", i)) }

func sameRecord(a, b *Record) bool {
	return a.Status == b.Status && bytes.Equal(a.Headers, b.Headers) && bytes.Equal(a.Body, b.Body) &&
		a.Fingerprint == b.Fingerprint && a.CreatedAtMs == b.CreatedAtMs && a.ExpiresAtMs == b.ExpiresAtMs &&
		a.Fence == b.Fence && a.Attempt == b.Attempt && bytes.Equal(a.Owner, b.Owner)
}

func (r encodedRecord) decoded() (rec Record) {
	r.decode(&rec)
	return rec
}

// pageCount is how many pages hold locks.
func (t *Locks) pageCount() int { return max(0, len(t.pages.pages)-1) - len(t.pages.free) }

// drop removes the lock of a key, if there is one.
func (t *Locks) drop(key Key) {
	l, _ := t.Get(key)
	t.Remove(&l)
}
