package limiter

import (
	"fmt"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
)

var testStart = time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)

func TestBucket(t *testing.T) {
	t.Parallel()
	type step struct {
		after   time.Duration // since the last step
		tokens  int
		ok      bool
		left    int
		wait    time.Duration
		because string
	}
	for name, c := range map[string]struct {
		rate, window int
		steps        []step
	}{
		"one a second": {1, 2, []step{
			{0, 1, true, 1, time.Second, "full"},
			{0, 1, true, 0, 2 * time.Second, "the burst-th"},
			{0, 1, false, 0, time.Second, "the next"},
			{time.Second - time.Microsecond, 1, false, 0, time.Microsecond, "a microsecond early"},
			{time.Microsecond, 1, true, 0, 2 * time.Second, "refilled"},
			{time.Hour, 1, true, 1, time.Second, "no fuller than full"},
		}},
		"uneven rate": {3, 2, []step{
			{0, 6, true, 0, 2 * time.Second, "all at once"},
			{0, 1, false, 0, time.Second / 3, "the next"},
			{time.Second / 3, 1, true, 0, 2 * time.Second, "rounding does not keep a token back"},
		}},
		"many at once": {10, 2, []step{
			{0, 15, true, 5, 1500 * time.Millisecond, "fits"},
			{0, 6, false, 5, 100 * time.Millisecond, "refused as a whole"},
			{0, 5, true, 0, 2 * time.Second, "the rest is still there"},
		}},
		"more than fit": {10, 2, []step{
			{0, 1, true, 19, 100 * time.Millisecond, ""},
			{0, 50, false, 19, 100 * time.Millisecond, "the bucket is not full"},
			{100 * time.Millisecond, 50, true, 0, 5 * time.Second, "owes 30"},
			{0, 1, false, 0, 3100 * time.Millisecond, "pays first"},
			{3 * time.Second, 1, false, 0, 100 * time.Millisecond, "has paid"},
			{100 * time.Millisecond, 1, true, 0, 2 * time.Second, ""},
		}},
		"a clock that jumps back": {1, 2, []step{
			{0, 2, true, 0, 2 * time.Second, ""},
			{-time.Hour, 1, false, 0, time.Second, "gains nothing"},
			{time.Second, 1, false, 0, time.Second, "the time until then was lived through"},
		}},
	} {
		b := NewBuckets[string]("p", c.window)
		now := testStart
		for i, s := range c.steps {
			now = now.Add(s.after)
			q, ok := b.Take("k", c.rate, s.tokens, now)
			what := fmt.Sprintf("%s, step %d (%s)", name, i, s.because)
			assert.Equal(t, what+": taken", ok, s.ok)
			assert.Equal(t, what+": Left", q.Left, s.left)
			if (q.Wait - s.wait).Abs() > 2 {
				t.Errorf("%s: Wait = %s, want %s within 2ns", what, q.Wait, s.wait)
			}
		}
	}
}

func TestBucketsAreApart(t *testing.T) {
	t.Parallel()
	b := NewBuckets[string]("p", 2)
	b.Take("a", 1, 2, testStart)
	if _, ok := b.Take("a", 1, 1, testStart); ok {
		t.Error("a has a third token")
	}
	if _, ok := b.Take("b", 1, 1, testStart); !ok {
		t.Error("a used up b's tokens")
	}
	if _, empty := b.Empty("c", testStart); empty || len(b.byKey) != 2 {
		t.Errorf("a key that was never used is empty (%v), or has a bucket: %d", empty, len(b.byKey))
	}
}

func TestBucketFollowsItsRate(t *testing.T) {
	t.Parallel()
	b := NewBuckets[string]("p", 2)
	b.Take("k", 1, 2, testStart)
	q, ok := b.Take("k", 10, 1, testStart.Add(time.Second))
	if assert.Equal(t, "a raised rate: taken", ok, true) {
		assert.Equal(t, "a raised rate: Left", q.Left, 0)
		assert.Equal(t, "a raised rate: policy", q.Allowed[0], `"p";q=20;w=2`)
	}
	if q, ok = b.Take("k", 10, 1, testStart.Add(2*time.Second)); !ok || q.Left != 9 {
		t.Errorf("a second later: %v, %+v", ok, q)
	}
	q, ok = b.Take("k", 1, 1, testStart.Add(2*time.Second))
	assert.MustEqual(t, "a lowered rate: taken", ok, true)
	assert.Equal(t, "a lowered rate: Left", q.Left, 1)
	assert.Equal(t, "a lowered rate: policy", q.Allowed[0], `"p";q=2;w=2`)
}

// TestBucketsAreBounded: of more keys than fit, those used least recently are forgotten. A key that keeps trying is not.
func TestBucketsAreBounded(t *testing.T) {
	t.Parallel()
	b := NewBuckets[int]("p", 2)
	b.Most = 100
	const persistent = -1
	b.Take(persistent, 1, 2, testStart)
	for name, refused := range map[string]func() bool{
		"take":  func() bool { _, ok := b.Take(persistent, 1, 1, testStart); return !ok },
		"empty": func() bool { _, empty := b.Empty(persistent, testStart); return empty },
	} {
		for i := range 100 * b.Most {
			if i%(b.Most-1) == 0 && !refused() {
				t.Fatalf("%s: a throttled key was forgotten after %d others", name, i)
			}
			b.Take(i, 1, 1, testStart)
		}
	}
	if len(b.byKey) != b.Most || b.used.Len() != b.Most {
		t.Errorf("%d and %d buckets are kept, want %d", len(b.byKey), b.used.Len(), b.Most)
	}
	for i := range b.Most {
		b.Take(-2-i, 1, 1, testStart)
	}
	if _, empty := b.Empty(persistent, testStart); empty {
		t.Error("a key that has not been used for as long as all others is kept")
	}
}

// TestBucketsAreSmall measures what the comment of maxBuckets says. It is alone, so that nothing else allocates.
func TestBucketsAreSmall(t *testing.T) {
	b := NewBuckets[[32]byte]("requests", 2)
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	for i := range maxBuckets {
		b.Take([32]byte([]byte(strconv.Itoa(1_000_000+i)+"0123456789012345678901234")), 100, 1, testStart)
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	if each := (int64(after.HeapAlloc) - int64(before.HeapAlloc)) / maxBuckets; each > 512 {
		t.Errorf("a bucket takes %d bytes", each)
	} else {
		t.Logf("a bucket takes %d bytes", each)
	}
	runtime.KeepAlive(b)
}

// BenchmarkBuckets takes tokens of a thousand keys, by all processors at once.
func BenchmarkBuckets(b *testing.B) {
	keys := NewBuckets[int]("p", 2)
	now := time.Now()
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		for i := 0; pb.Next(); i++ {
			keys.Take(i%1000, 1_000_000, 1, now)
		}
	})
}
