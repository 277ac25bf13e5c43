package rowstore

import (
	"hash/maphash"
	"sync"
	"sync/atomic"
)

const (
	recentShards = 16
	// recentStripes is the number of groups into which keys are hashed, to track which keys a commit may have written.
	recentStripes = 1 << 14
	// recentRowBytes estimates the memory that a row takes in a map, not counting its key and value.
	recentRowBytes = 96
)

// recentRows caches the results of recent reads, including the result that a row is absent. It exists because even a read
// from Pebble's own cache takes microseconds.
//
// Reads may run concurrently with a commit, but the cache must not keep a value that the commit has replaced. The field
// `version`, a counter that rises with each commit, prevents that:
//
//   - A reader loads the version before it asks Pebble for a row, and passes that number to the method `add` with the row.
//   - A commit first records the current version in writtenAt or droppedAt, and then invalidates the cached row.
//
// If `add` runs after the commit has recorded its version, `add` sees that the row may be outdated, and does not cache it.
// If `add` runs earlier, it caches the row, and the commit then invalidates it.
type recentRows struct {
	seed       maphash.Seed
	generation int // the capacity of one generation of a shard, in bytes
	// drops counts the range deletions for each kind of row. A row's kind is the first byte of its key. A cached row is invalid
	// if the count of its kind has changed since the row was cached.
	drops   [256]atomic.Uint32
	version atomic.Uint64 // rises when a commit begins and when it ends, so it is odd during a commit
	shards  [recentShards]recentShard

	// writtenAt has, for each stripe (group of keys), the version during the last commit that wrote a key of that stripe.
	writtenAt [recentStripes]atomic.Uint64
	// droppedAt has, for each kind of row, the version during the last commit that deleted a range of such rows.
	droppedAt [256]atomic.Uint64
}

// recentShard has two generations of rows. When the young one is full, it replaces the old one. mu guards all fields.
type recentShard struct {
	mu         sync.Mutex
	young, old map[string]recentRow
	bytes      int // the total size of the rows that were added to young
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

// lock locks the shard of a key, and returns it. The caller must unlock it.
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
		row, known = s.old[string(key)]
		if known {
			c.put(s, key, row)
		}
	}
	return row, known && row.drops == c.drops[kindOf(key)].Load()
}

// largest is the size of the largest row that is remembered.
func (c *recentRows) largest() int { return c.generation / 4 }

// add caches a row. The parameter version is the value that c.version had when the read of the row began. add ignores the
// row if it may have been changed by a commit that was running at that time, or that began later.
func (c *recentRows) add(key []byte, row recentRow, version uint64) {
	if len(key)+cap(row.value) > c.largest() {
		return
	}
	s := c.lock(key)
	defer s.mu.Unlock()
	// If a commit changes the row after this check, that commit invalidates the cached row.
	row.drops = c.drops[kindOf(key)].Load()
	changedAt := max(c.writtenAt[c.stripeOf(key)].Load(), c.droppedAt[kindOf(key)].Load())
	if changedAt == 0 || changedAt < version {
		c.put(s, key, row)
	}
}

// put adds a row to the young generation. The caller holds s.mu.
func (c *recentRows) put(s *recentShard, key []byte, row recentRow) {
	size := recentRowBytes + len(key) + cap(row.value)
	s.bytes += size
	if s.young == nil || s.bytes > c.generation {
		s.old = s.young
		s.young = map[string]recentRow{}
		s.bytes = size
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
		s.young = nil
		s.old = nil
		s.mu.Unlock()
	}
}
