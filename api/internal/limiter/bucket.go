package limiter

import (
	"container/list"
	"strconv"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/syllecta/syllecta/api/internal/problem"
)

// maxBuckets limits the number of token buckets in one Buckets. Each bucket takes less than 512 bytes.
const maxBuckets = 100_000

// Buckets has a token bucket for each key. The field Most limits the number of buckets. When a new bucket would exceed that
// limit, the least recently used bucket is evicted.
//
// A key whose bucket was evicted gets a new, full bucket. That is usually harmless, because a bucket also refills completely if
// it is not used for `window` seconds. So an eviction gives a key extra tokens only if `Most` other keys were used within that
// time. A refused attempt counts as use.
//
// mu guards all buckets and the fields `byKey` and `used`. These two fields always contain the same buckets.
type Buckets[K comparable] struct {
	policy string // name of the limit in the RateLimit fields
	window int    // a full bucket holds the tokens of this many seconds
	Most   int    // how many buckets are kept

	mu    sync.Mutex
	byKey map[K]*list.Element // whose values are of type *bucket[K]
	used  list.List           // the most recently used first
}

// bucket has one token for each request that is still allowed.
type bucket[K comparable] struct {
	key     K
	rate    int // tokens per second
	tokens  *rate.Limiter
	allowed []string // the RateLimit-Policy field
}

// NewBuckets returns an empty set of buckets. A full bucket holds as many tokens as its rate yields in `window` seconds.
// policy names the limit in the RateLimit header fields.
func NewBuckets[K comparable](policy string, window int) *Buckets[K] {
	return &Buckets[K]{policy: policy, window: window, Most: maxBuckets, byKey: make(map[K]*list.Element)}
}

// Take takes n tokens from the bucket of key. If there are too few, it takes no tokens and returns false. The rate may
// change from one call to the next.
//
// If n exceeds the bucket's capacity, Take succeeds as soon as the bucket is full, and the bucket goes into debt for the
// remaining tokens. So even the largest request succeeds eventually, and the average stays within the rate.
func (b *Buckets[K]) Take(key K, perSecond, n int, now time.Time) (problem.Quota, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	k := b.use(key, perSecond, now)
	full := perSecond * b.window
	first := min(n, full)
	if !k.tokens.AllowN(now, first) {
		return b.quotaOf(k, first, now), false
	}
	for owed := n - first; owed > 0; owed -= full {
		k.tokens.ReserveN(now, min(owed, full))
	}
	return b.quotaOf(k, full, now), true
}

// Empty reports whether the bucket of key has no token left. It does not take a token.
func (b *Buckets[K]) Empty(key K, now time.Time) (problem.Quota, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	e := b.byKey[key]
	if e == nil {
		return problem.Quota{}, false
	}
	b.used.MoveToFront(e)
	q := b.quotaOf(e.Value.(*bucket[K]), 1, now)
	return q, q.Wait > 0
}

// use returns the bucket of key, which it creates if necessary, and marks it as the most recently used. The caller holds mu.
func (b *Buckets[K]) use(key K, perSecond int, now time.Time) *bucket[K] {
	e := b.byKey[key]
	if e == nil {
		b.evict()
		full := perSecond * b.window
		e = b.used.PushFront(&bucket[K]{
			key: key, rate: perSecond, tokens: rate.NewLimiter(rate.Limit(perSecond), full), allowed: b.allowed(full),
		})
		b.byKey[key] = e
	}
	b.used.MoveToFront(e)
	k := e.Value.(*bucket[K])
	if k.rate != perSecond {
		full := perSecond * b.window
		k.rate = perSecond
		k.allowed = b.allowed(full)
		k.tokens.SetLimitAt(now, rate.Limit(perSecond))
		k.tokens.SetBurstAt(now, full)
	}
	return k
}

func (b *Buckets[K]) evict() {
	for len(b.byKey) >= b.Most {
		oldest := b.used.Remove(b.used.Back()).(*bucket[K])
		delete(b.byKey, oldest.key)
	}
}

// quotaOf returns the state of a bucket. Its field Wait is the time until the bucket holds the given number of tokens. A
// wait below the clock's precision counts as zero, as in rate.Limiter.
func (b *Buckets[K]) quotaOf(k *bucket[K], tokens int, now time.Time) problem.Quota {
	available := k.tokens.TokensAt(now)
	q := problem.Quota{Policy: b.policy, Allowed: k.allowed, Rate: k.rate, Left: max(int(available), 0)}
	if missing := float64(tokens) - available; missing > 0 {
		q.Wait = time.Duration(missing / float64(k.rate) * float64(time.Second))
	}
	return q
}

// allowed returns the RateLimit-Policy header field of draft-ietf-httpapi-ratelimit-headers. The field announces a quota of
// one full bucket per window.
func (b *Buckets[K]) allowed(full int) []string {
	return []string{`"` + b.policy + `";q=` + strconv.Itoa(full) + `;w=` + strconv.Itoa(b.window)}
}

// Len returns how many keys have a bucket.
func (b *Buckets[K]) Len() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.byKey)
}
