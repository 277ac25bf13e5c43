package store

import "slices"

// expiryBuckets groups locks or records that expire at about the same time. T is a pointer to a bucket.
//
// A bucket is identified by its end, which is the expiry time of its items, rounded up. The rounding adds at most one second
// or 1/32 of the item's remaining time, whichever is more. Buckets are therefore wider the further in the future they end, and
// there are only a few hundred of them, whatever TTLs clients choose. An item still expires on time: the rounding delays only
// its removal from memory.
type expiryBuckets[T any] struct {
	byEnd map[int64]T
	ends  []int64 // the keys of byEnd, ascending
}

const (
	minBucketMs       = 1_000
	bucketsPerHorizon = 64
)

// bucketEnd returns the end of the bucket for an item that is added at nowMs and expires at dueMs.
func bucketEnd(nowMs, dueMs int64) int64 {
	width := int64(minBucketMs)
	for width < (dueMs-nowMs)/bucketsPerHorizon {
		width *= 2
	}
	return (dueMs + width - 1) / width * width
}

// at returns the bucket with that end. It calls create if there is none yet.
func (x *expiryBuckets[T]) at(end int64, create func() T) T {
	if b, ok := x.byEnd[end]; ok {
		return b
	}
	if x.byEnd == nil {
		x.byEnd = make(map[int64]T)
	}
	b := create()
	x.byEnd[end] = b
	i, _ := slices.BinarySearch(x.ends, end)
	x.ends = slices.Insert(x.ends, i, end)
	return b
}

// first returns the bucket that ends first.
func (x *expiryBuckets[T]) first() (end int64, bucket T, ok bool) {
	if len(x.ends) == 0 {
		return 0, bucket, false
	}
	return x.ends[0], x.byEnd[x.ends[0]], true
}

func (x *expiryBuckets[T]) removeFirst() {
	delete(x.byEnd, x.ends[0])
	x.ends = slices.Delete(x.ends, 0, 1)
}

// all calls yield for every bucket, earliest first.
func (x *expiryBuckets[T]) all(yield func(end int64, bucket T) bool) {
	for _, end := range x.ends {
		if !yield(end, x.byEnd[end]) {
			return
		}
	}
}
