package rowstore

import (
	"hash/maphash"
	"sync"
	"sync/atomic"
)

const (
	recentShards = 16
	// recentStripes is into how many groups the keys are divided, to tell whether a commit may have written one.
	recentStripes = 1 << 14
	// recentRowBytes is about what a row takes in a map, without its key and value.
	recentRowBytes = 96
)

// recentRows remembers what Get has found lately, and what it has not. A row that is cached in Pebble still costs microseconds.
type recentRows struct {
	seed       maphash.Seed
	generation int                // the bytes of one map
	drops      [256]atomic.Uint32 // by kind; a drop outdates the rows of its kinds
	version    atomic.Uint64      // rises when a commit begins and when it ends, so it is odd during one
	shards     [recentShards]recentShard

	// These have the version during the last commit that wrote a key of the stripe, or dropped rows of the kind.
	writtenAt [recentStripes]atomic.Uint64
	droppedAt [256]atomic.Uint64
}

// recentShard has two generations. When the young one is full, the old one is forgotten.
type recentShard struct {
	mu         sync.Mutex
	young, old map[string]recentRow
	bytes      int // added to young
}

type recentRow struct {
	value []byte
	drops uint32
	ok    bool
	// partial says that value is only the beginning of the row.
	partial bool
}

func newRecentRows(bytes int) *recentRows {
	return &recentRows{seed: maphash.MakeSeed(), generation: bytes / recentShards / 2}
}

// lock returns the locked shard of a key.
func (c *recentRows) lock(key []byte) *recentShard {
	s := &c.shards[maphash.Bytes(c.seed, key)%recentShards]
	s.mu.Lock()
	return s
}

func (c *recentRows) stripeOf(key []byte) uint64 { return maphash.Bytes(c.seed, key) % recentStripes }

func (c *recentRows) get(key []byte) (row recentRow, known bool) {
	s := c.lock(key)
	defer s.mu.Unlock()
	row, known = s.young[string(key)]
	if !known {
		if row, known = s.old[string(key)]; known {
			c.put(s, key, row)
		}
	}
	return row, known && row.drops == c.drops[kindOf(key)].Load()
}

// largest is the size of the largest row that is remembered.
func (c *recentRows) largest() int { return c.generation / 4 }

// add remembers a row whose reading began at a version, unless a commit that had not ended by then may have changed it.
func (c *recentRows) add(key []byte, row recentRow, version uint64) {
	if len(key)+cap(row.value) > c.largest() {
		return
	}
	s := c.lock(key)
	defer s.mu.Unlock()
	// A commit that reaches the row after this comparison forgets it.
	row.drops = c.drops[kindOf(key)].Load()
	if changedAt := max(c.writtenAt[c.stripeOf(key)].Load(), c.droppedAt[kindOf(key)].Load()); changedAt == 0 || changedAt < version {
		c.put(s, key, row)
	}
}

func (c *recentRows) put(s *recentShard, key []byte, row recentRow) {
	size := recentRowBytes + len(key) + cap(row.value)
	if s.bytes += size; s.young == nil || s.bytes > c.generation {
		s.old, s.young, s.bytes = s.young, map[string]recentRow{}, size
	}
	s.young[string(key)] = row
}

func (c *recentRows) forget(key []byte) {
	c.writtenAt[c.stripeOf(key)].Store(c.version.Load())
	s := c.lock(key)
	defer s.mu.Unlock()
	delete(s.young, string(key))
	delete(s.old, string(key))
}

func (c *recentRows) forgetKinds(first, last byte) {
	for kind := int(first); kind <= int(last); kind++ {
		c.droppedAt[kind].Store(c.version.Load())
		c.drops[kind].Add(1)
	}
}

func (c *recentRows) clear() {
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		s.young, s.old = nil, nil
		s.mu.Unlock()
	}
}
