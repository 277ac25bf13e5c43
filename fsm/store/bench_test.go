package store

import (
	"hash/maphash"
	"testing"
)

const benchLocks, benchKeys = 1 << 20, 1 << 18

func benchLockTable(n int) (*Locks, []Key) {
	t := NewLocks(NewHasher(maphash.MakeSeed()))
	keys := make([]Key, n)
	for i := range keys {
		keys[i] = t.hasher.of(benchID(i))
		t.Put(keys[i], benchLock(), noon2026)
	}
	return t, keys
}

func benchLock() *Lock {
	return &Lock{
		Token: Token{1}, Fence: 1, Owner: []byte("r:0123456789abcdef0123456789abcdef"), LeaseMs: leaseMs,
		LeaseEndMs: noon2026 + leaseMs, CreatedAtMs: noon2026, TTLMs: ttlMs,
	}
}

func BenchmarkLockPut(b *testing.B) {
	b.ReportAllocs()
	_, keys := benchLockTable(benchKeys)
	l, t := *benchLock(), NewLocks(NewHasher(maphash.MakeSeed()))
	for i := 0; b.Loop(); i++ {
		if i%benchKeys == 0 { // bounds the memory, growth included
			t = NewLocks(t.hasher)
		}
		t.Put(keys[i%benchKeys], &l, noon2026)
	}
}

func BenchmarkLockGet(b *testing.B) {
	t, keys := benchLockTable(benchLocks)
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if _, ok := t.Get(keys[i*7919%benchLocks]); !ok {
			b.Fatal("not found")
		}
	}
}

// BenchmarkLockChange removes a lock and puts it back: what a claim and its completion do.
func BenchmarkLockChange(b *testing.B) {
	t, keys := benchLockTable(benchLocks)
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		key := keys[i*7919%benchLocks]
		t.drop(key)
		t.Put(key, benchLock(), noon2026)
	}
}

// BenchmarkLockReap reports the time of one lock.
func BenchmarkLockReap(b *testing.B) {
	b.ReportAllocs()
	var t *Locks
	for b.Loop() {
		if t == nil || t.Len() == 0 {
			b.StopTimer()
			t, _ = benchLockTable(benchKeys)
			b.StartTimer()
		}
		t.Reap(noon2026+2*ttlMs, 1)
	}
}

// BenchmarkLockCapture captures benchLocks locks. The first changes that follow copy the pages they meet.
func BenchmarkLockCapture(b *testing.B) {
	t, keys := benchLockTable(benchLocks)
	b.Run("capture", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			t.Snapshot()
		}
	})
	b.Run("first change", func(b *testing.B) {
		b.ReportAllocs()
		for i := 0; b.Loop(); i++ {
			if i%1_000 == 0 {
				t.Snapshot()
			}
			l, _ := t.Get(keys[i*7919%benchLocks])
			t.SetLease(&l, leaseMs, noon2026+2*leaseMs, noon2026)
		}
	})
}
