package store

import (
	"math/rand/v2"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

func TestBucketEnd(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	for range 200_000 {
		remaining := 1 + rng.Int64N(1<<rng.IntN(40))
		now := noon2026 + rng.Int64N(10*ttlMs)
		end, due := bucketEnd(now, now+remaining), now+remaining
		if end < due {
			t.Fatalf("bucket ends %d ms before what it holds is due", due-end)
		}
		if slack := max(minBucketMs, remaining/(bucketsPerHorizon/2)); end-due >= slack {
			t.Fatalf("bucket for %d ms ends %d ms late, want less than %d", remaining, end-due, slack)
		}
	}
}

// TestBucketsAreFew: there are only a few buckets at a time, whatever TTLs are mixed.
func TestBucketsAreFew(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(3, 4))
	var x expiryBuckets[*recordTotals]
	most, now := 0, noon2026
	for range 300_000 {
		now += rng.Int64N(2_000)
		remaining := 1 + rng.Int64N(1<<(10+rng.IntN(28)))
		x.at(bucketEnd(now, now+remaining), func() *recordTotals { return &recordTotals{} })
		for end, _, ok := x.first(); ok && end <= now; end, _, ok = x.first() {
			x.removeFirst()
		}
		most = max(most, len(x.ends))
		if len(x.ends) != len(x.byEnd) {
			t.Fatalf("%d ends of %d buckets", len(x.ends), len(x.byEnd))
		}
	}
	if most > 1_500 {
		t.Errorf("%d buckets at one time", most)
	}
}

func TestBucketsComeInOrder(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(5, 6))
	var x expiryBuckets[*recordTotals]
	made := 0
	for range 1_000 {
		x.at(rng.Int64N(500), func() *recordTotals { made++; return &recordTotals{} })
	}
	if made != len(x.ends) {
		t.Errorf("%d buckets made, %d kept", made, len(x.ends))
	}
	previous := int64(-1)
	for end, b := range x.all {
		if previous == -1 {
			firstEnd, firstBucket, _ := x.first()
			assert.Equal(t, "end of the first bucket", firstEnd, end)
			assert.Equal(t, "first bucket", firstBucket, b)
		}
		if end <= previous || x.at(end, nil) != b {
			t.Fatalf("bucket %d after %d", end, previous)
		}
		previous = end
	}
}
