package store

import (
	"bytes"
	"fmt"
	"hash/maphash"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/syllecta/syllecta/fsm/internal/tree"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// shelf drives a Records together with a plain map that knows what must be found.
type shelf struct {
	t     *testing.T
	s     *Records
	want  map[string]Record
	nowMs int64
}

func newShelf(t *testing.T, mask uint64) *shelf {
	s := NewRecords(NewHasher(maphash.MakeSeed()), NewRows(nil))
	s.hasher.Mask = mask
	return &shelf{t: t, s: s, want: make(map[string]Record), nowMs: noon2026}
}

func (h *shelf) key(key string) Key { return h.s.hasher.of(recordID(key)) }

func (h *shelf) put(key, body string, ttl int64) {
	rec := Record{
		Status: 200, Headers: []byte(`{"k":"` + key + `"}`), Body: []byte(body), Fingerprint: "f" + key,
		CreatedAtMs: h.nowMs, ExpiresAtMs: h.nowMs + ttl,
	}
	h.s.Put(h.key(key), &rec, h.nowMs)
	h.want[key] = rec
}

func (h *shelf) remove(key string) {
	h.s.Remove(h.key(key))
	delete(h.want, key)
}

// advance moves the clock and reaps all that is due.
func (h *shelf) advance(ms int64) {
	h.nowMs += ms
	for h.s.Reap(h.nowMs); h.s.Sweep(h.nowMs); {
	}
	for key, rec := range h.want {
		if rec.ExpiresAtMs <= h.nowMs {
			delete(h.want, key)
		}
	}
}

// check wants exactly the unexpired records of h.want to be found among the keys.
func (h *shelf) check(keys ...string) {
	h.t.Helper()
	for _, key := range keys {
		want, present := h.want[key]
		var got Record
		found := h.s.Get(h.key(key), h.nowMs, &got)
		if found != present || found != h.s.Has(h.key(key), h.nowMs) {
			h.t.Fatalf("record %q found: %v, want %v", key, found, present)
		}
		if !sameRecord(&got, &want) {
			h.t.Fatalf("record %q is %+v, want %+v", key, got, want)
		}
	}
}

func (h *shelf) wantEmpty() {
	h.t.Helper()
	_, due := h.s.ReapDueMs()
	assert.Equal(h.t, "a reap is due", due, false)
	assert.Equal(h.t, "totals", h.s.total, recordTotals{})
	assert.Equal(h.t, "rows left", tree.Of(h.s.rows.pending).Len(), 0)
}

func eachMask(t *testing.T, f func(t *testing.T, h *shelf)) {
	for _, mask := range hashMasks {
		t.Run(fmt.Sprintf("mask %#x", mask), func(t *testing.T) {
			t.Parallel()
			f(t, newShelf(t, mask))
		})
	}
}

func TestStoreClashes(t *testing.T) {
	t.Parallel()
	eachMask(t, func(t *testing.T, h *shelf) {
		keys := []string{"a", "b", "c", "d"}
		for i, key := range keys {
			h.put(key, key+" one", int64(10_000*(1+i%2)))
			h.check(keys...)
		}
		h.remove("a") // the first of those that clash
		h.check(keys...)
		h.remove("c") // one between them
		h.check(keys...)
		h.remove("c")
		h.put("c", "c two", 50_000)
		h.put("a", "a two", 5_000)
		h.check(keys...)
		h.advance(7_000) // a two
		h.check(keys...)
		h.put("a", "a three", 60_000)
		h.advance(14_000) // b and d one
		h.check(keys...)
		h.put("b", "b two", 1_000)
		h.check(keys...)
		h.advance(100_000)
		h.check(keys...)
		h.wantEmpty()
	})
}

// TestStoreAgainstMap compares the store with a map through random puts, removals, expiries and hash collisions.
func TestStoreAgainstMap(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	eachMask(t, func(t *testing.T, h *shelf) {
		rng := rand.New(rand.NewPCG(7, h.s.hasher.Mask))
		keys := []string{"a", "b", "c", "d", "e", "f"}
		for i := range 60_000 {
			key := keys[rng.IntN(len(keys))]
			switch _, present := h.want[key]; {
			case rng.IntN(8) == 0:
				h.nowMs += rng.Int64N(4_000) // Expired but not reaped
				for key, rec := range h.want {
					if rec.ExpiresAtMs <= h.nowMs {
						delete(h.want, key)
					}
				}
			case rng.IntN(8) == 0:
				h.advance(rng.Int64N(4_000))
			case present && rng.IntN(3) == 0:
				h.remove(key)
			case !present:
				h.put(key, fmt.Sprint(i), 1+rng.Int64N(1<<rng.IntN(16)))
			}
			h.check(keys...)
		}
		h.advance(1 << 20)
		h.wantEmpty()
	})
}

// TestFilterFollowsTheStore: it has every key while the store grows and after Load, and few others, also after old keys have expired.
func TestFilterFollowsTheStore(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	const n = 40_000
	h := newShelf(t, math.MaxUint64)
	passing := func(prefix string) (count int) {
		for i := range n {
			if h.s.MayHave(h.key(fmt.Sprint(prefix, i))) {
				count++
			}
		}
		return count
	}
	for _, prefix := range []string{"old", "new"} {
		h.advance(2 * ttlMs)
		for i := range n {
			h.put(fmt.Sprint(prefix, i), "1", ttlMs)
			h.s.Reap(h.nowMs)
		}
		if own, others := passing(prefix), passing("unknown"); own != n || others > n/50 {
			t.Fatalf("%d of %d keys pass, and %d unknown ones", own, n, others)
		}
	}
	if old := passing("old"); old > n/50 {
		t.Errorf("%d expired keys pass", old)
	}
	h.restart()
	assert.Equal(t, "records after Load", h.s.Len(), n)
	assert.Equal(t, "saved keys that pass the filter after Load", passing("new"), n)
	for _, prefix := range []string{"old", "unknown"} {
		if got := passing(prefix); got > n/50 {
			t.Errorf("%s keys that pass the filter after Load = %d, want at most %d", prefix, got, n/50)
		}
	}
}

// restart makes a new store with another seed continue with the rows.
func (h *shelf) restart() {
	h.s.Save()
	hasher := NewHasher(maphash.MakeSeed())
	hasher.Mask = h.s.hasher.Mask
	h.s = NewRecords(hasher, h.s.rows)
	h.s.Load()
	h.s.rows.Delete(recordSummaryRow)
	h.s.rows.Delete(sweepRow)
}

// A restart after each step of the sweep loses no key, and leaves no row for ever.
func TestSweepGoesOnAfterLoad(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	h := newShelf(t, math.MaxUint64)
	for i := range 30_000 {
		h.put(fmt.Sprint(i*7919%30_000), "1", ttlMs*int64(1+i%3))
		if h.s.Reap(h.nowMs); i%250 == 0 {
			h.restart()
		}
	}
	for range 3 {
		h.check(slices.Collect(maps.Keys(h.want))...)
		h.nowMs += ttlMs + ttlMs/16
		h.s.Reap(h.nowMs)
		for h.restart(); h.s.Sweep(h.nowMs); {
			h.restart()
		}
		maps.DeleteFunc(h.want, func(_ string, rec Record) bool { return rec.ExpiresAtMs <= h.nowMs })
	}
	h.wantEmpty()
}

func TestMissingHashRowIsAFailure(t *testing.T) {
	t.Parallel()
	h := newShelf(t, math.MaxUint64)
	h.put("a", "1", ttlMs)
	h.s.Save()
	h.s.rows.Drop([]byte{KindKey}, hashRowsEnd)
	err := func() (err error) {
		defer Catch(&err)
		h.restart()
		return nil
	}()
	if err != errRow {
		t.Errorf("error of a start without hash rows = %v, want %v", err, errRow)
	}
}

// Checkpoints have these bytes.
func TestFormOfAHashRow(t *testing.T) {
	t.Parallel()
	h := newShelf(t, math.MaxUint64)
	h.s.Put(h.s.hasher.of(RecordID{1, "s", "k"}), &Record{Status: 200, ExpiresAtMs: 1_000}, 0)
	h.s.Save()
	got, _ := h.s.rows.Get([]byte("k\x00\x00\x00\x00\x00\x00\x00\x00\x03\xe8\x00\x00\x00\x00\x00\x00\x00\x01"))
	assert.Equal(t, "value of the hash row", fmt.Sprintf("%x", got), "ba42170d928a002c")
}

func TestMissingRecordRowIsAFailure(t *testing.T) {
	t.Parallel()
	h := newShelf(t, math.MaxUint64)
	h.put("a", "1", ttlMs)
	h.s.rows.Drop([]byte{KindRecord}, []byte{KindRecord + 1})
	err := func() (err error) {
		defer Catch(&err)
		h.s.Get(h.key("a"), h.nowMs, new(Record))
		return nil
	}()
	if err != errRow {
		t.Errorf("error of a Get without the large row = %v, want %v", err, errRow)
	}
}

func TestBrowse(t *testing.T) {
	t.Parallel()
	h := newShelf(t, math.MaxUint64)
	scopes, keys := []string{"a", "a\x00", "a\x00\x01", "a\x01", "ab", "\xff"}, []string{"\x00\x01", "k", "k\x00", "ka", "k\xff", "l"}
	for tenant := range TenantID(3) {
		for _, scope := range scopes {
			for i, key := range keys {
				rec := Record{Status: 200, Body: []byte(scope + key), ExpiresAtMs: noon2026 + int64(i)}
				h.s.Put(h.s.hasher.of(RecordID{tenant + 1, scope, key}), &rec, noon2026-1)
			}
		}
	}
	for i, after := range append([]string{""}, scopes...) {
		if got := slices.Collect(func(yield func(string) bool) { Scopes(h.s.rows, 2, after, yield) }); !slices.Equal(got, scopes[i:]) {
			t.Errorf("scopes after %q: %q", after, got)
		}
	}
	for _, c := range []struct {
		prefix, after string
		want          []string
	}{{"", "", keys}, {"k", "", keys[1:5]}, {"k", "k", keys[2:5]}, {"k", "a", keys[1:5]}, {"k\xff", "", keys[4:5]}, {"k", "z", nil}, {"x", "", nil}} {
		for _, scope := range scopes {
			var got []string
			Keys(h.s.rows, 2, scope, c.prefix, c.after, noon2026, func(key string, rec *Record) bool {
				what := fmt.Sprintf("key %q of scope %q", key, scope)
				assert.Equal(t, what+" has expired", rec == nil, key == keys[0])
				if rec != nil {
					assert.Equal(t, "body of "+what, string(rec.Body), scope+key)
				}
				got = append(got, key)
				return true
			})
			if !slices.Equal(got, c.want) {
				t.Errorf("%q of %q: %q", c, scope, got)
			}
		}
	}
}

func TestRecordRoundTrip(t *testing.T) {
	t.Parallel()
	full := func(n int, c string) string { return string(bytes.Repeat([]byte(c), n)) }
	tests := []struct {
		name string
		id   RecordID
		rec  Record
	}{
		{"least", RecordID{1, "s", "k"}, Record{Status: MinStatus, Headers: []byte(`{}`), Body: []byte(`1`)}},
		{"most", RecordID{MaxTenants, full(MaxScopeBytes, "s"), full(MaxKeyBytes, "k")}, Record{
			Status: MaxStatus, Headers: []byte(full(MaxHeadersBytes, "h")), Body: []byte(full(MaxBodyBytes, "b")),
			Fingerprint: full(MaxFingerprintBytes, "f"), CreatedAtMs: noon2026, ExpiresAtMs: MaxInstantMs,
			Fence: math.MaxUint64, Attempt: math.MaxUint16, Owner: []byte(full(OwnerPrefixBytes+MaxOwnerBytes, "o")),
		}},
		{"during a deletion", RecordID{1, "s", "k"}, Record{Status: MinStatus, Headers: []byte("{}"), Body: []byte("1"), DuringDeletion: 1}},
		{"taken over during a deletion", RecordID{1, "s", "k"}, Record{
			Status: MinStatus, Headers: []byte(`{"a":"b"}`), Body: []byte("1"), Fingerprint: "f", Fence: 8, Attempt: 2, Owner: []byte("b"),
			Earlier: (&Lock{Fence: 7, DateMs: noon2026, Owner: []byte("a")}).Holder(), DuringDeletion: math.MaxInt64,
		}},
		{"taken over", RecordID{1, "s", "k"}, Record{
			Status: MinStatus, Headers: []byte("{}"), Body: []byte("1"), Fence: 8, Attempt: 2, Owner: []byte("b"),
			Earlier: (&Lock{Fence: 7, DateMs: noon2026, Owner: []byte(full(OwnerPrefixBytes+MaxOwnerBytes, "a"))}).Holder(),
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			key := tt.id.appendKey(nil)
			r := encodeRecord(key, &tt.rec)
			got := r.decoded()
			if !sameRecord(&got, &tt.rec) {
				t.Errorf("decoded record = %.200s, want %.200s", fmt.Sprintf("%+v", got), fmt.Sprintf("%+v", tt.rec))
			}
			assert.Equal(t, "Earlier", got.Earlier, tt.rec.Earlier)
			assert.Equal(t, "DuringDeletion", got.DuringDeletion, tt.rec.DuringDeletion)
			assert.Equal(t, "ValidRecord with locks", ValidRecord(r, true), true)
			assert.Equal(t, "ValidRecord without locks", ValidRecord(r, false), tt.rec.Fence == 0)
			if storeKey := r.appendStoreKey(nil); !bytes.Equal(storeKey, key) {
				t.Errorf("store key = %q, want %q", storeKey, key)
			}
			if id, ok := splitKey(string(key)); !ok || id != tt.id {
				t.Errorf("store key splits into %+v, %v", id, ok)
			}
			for n := range min(len(r), 2_000) {
				if ValidRecord(r[:n], true) {
					t.Fatalf("valid when cut to %d bytes", n)
				}
			}
			if ValidRecord(append(bytes.Clone(r), 0), true) {
				t.Error("valid with a byte behind it")
			}
		})
	}
}

func TestStoreKeysDiffer(t *testing.T) {
	t.Parallel()
	a, b := RecordID{1, "ab", "c"}.appendKey(nil), RecordID{1, "a", "bc"}.appendKey(nil)
	if bytes.Equal(a, b) {
		t.Errorf("two ids share the store key %q", a)
	}
	for _, bad := range []string{"", "\x01\x00\x00\x00", "\x01\x00\x00\x00\x01", "\x01\x00\x00\x00\x02ab",
		"\x01\x00\x00\x00\x00ab", "\x00\x00\x00\x00\x01ab", "\xff\xff\xff\xff\x01ab", "\x01\x00\x00\x00\xffab"} {
		if id, ok := splitKey(bad); ok {
			t.Errorf("%q splits into %+v", bad, id)
		}
	}
}

// Two machines with different seeds spread the same keys differently, or the seed would have no use.
func TestHashSeedIsUsed(t *testing.T) {
	t.Parallel()
	id := recordID("k")
	a, b := NewHasher(maphash.MakeSeed()), NewHasher(maphash.MakeSeed())
	if a.of(id).hash == b.of(id).hash {
		t.Error("two seeds give the same hash")
	}
}
