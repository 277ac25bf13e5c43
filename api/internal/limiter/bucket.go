package limiter

import (
	"container/list"
	"strconv"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/syllecta/syllecta/api/internal/problem"
)

// maxBuckets bounds the token buckets of one kind, each of which takes less than 512 bytes.
const maxBuckets = 100_000

// Buckets are token buckets by key. It keeps at most a certain number of them, and drops the least recently used one for
// another.
//
// A bucket is full at first, and again after it was not used for its window. So dropping one helps its key only if that many
// other keys were used within the window. A refused attempt counts as use.
type Buckets[K comparable] struct {
	policy string // name of the limit in the RateLimit fields
	window int    // how many seconds of its rate a full bucket holds
	Most   int    // buckets kept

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

// NewBuckets returns buckets that each hold window seconds of their rate. policy names the limit in the RateLimit fields.
func NewBuckets[K comparable](policy string, window int) *Buckets[K] {
	return &Buckets[K]{policy: policy, window: window, Most: maxBuckets, byKey: make(map[K]*list.Element)}
}

// Take takes n tokens from the bucket of key, or none if there are too few. The rate may change from one call to the next. A
// full bucket also allows more tokens than it holds, and then owes the rest. So no request is too large for ever, and the
// average stays within the rate.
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

// Empty reports whether the bucket of key has no token left, and takes none.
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

// use returns the bucket of key; the caller holds mu.
func (b *Buckets[K]) use(key K, perSecond int, now time.Time) *bucket[K] {
	e := b.byKey[key]
	if e == nil {
		b.makeRoom()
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
		k.rate, k.allowed = perSecond, b.allowed(full)
		k.tokens.SetLimitAt(now, rate.Limit(perSecond))
		k.tokens.SetBurstAt(now, full)
	}
	return k
}

func (b *Buckets[K]) makeRoom() {
	for len(b.byKey) >= b.Most {
		oldest := b.used.Remove(b.used.Back()).(*bucket[K])
		delete(b.byKey, oldest.key)
	}
}

// quotaOf says how long it takes until the bucket has that many tokens. Differences below the clock's precision count as
// none, as in the limiter.
func (b *Buckets[K]) quotaOf(k *bucket[K], tokens int, now time.Time) problem.Quota {
	there := k.tokens.TokensAt(now)
	q := problem.Quota{Policy: b.policy, Allowed: k.allowed, Rate: k.rate, Left: max(int(there), 0)}
	if missing := float64(tokens) - there; missing > 0 {
		q.Wait = time.Duration(missing / float64(k.rate) * float64(time.Second))
	}
	return q
}

// allowed is the RateLimit-Policy field of draft-ietf-httpapi-ratelimit-headers: a full bucket within its window.
func (b *Buckets[K]) allowed(full int) []string {
	return []string{`"` + b.policy + `";q=` + strconv.Itoa(full) + `;w=` + strconv.Itoa(b.window)}
}

// Len returns how many keys have a bucket.
func (b *Buckets[K]) Len() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.byKey)
}
