package raftwrap

import (
	"sync"

	"github.com/hashicorp/raft"
)

const (
	// logCacheBytes and logCacheEntries bound the recent entries that stay in memory for replication.
	logCacheBytes   = 32 << 20
	logCacheEntries = 1_024
	// entryOverhead is roughly the size of an entry without its data, in memory and on disk.
	entryOverhead = 128
)

// logCache keeps the latest log entries in memory, because followers are about to need them. It differs from raft.LogCache
// in two ways: it also has a limit in bytes, and a log compaction evicts only the entries that it removes from the log.
//
// mu guards the fields below it, and is not held while the embedded LogStore is used. The cached entries are consecutive,
// and the LogStore has all of them. The cache holds at most logCacheEntries entries, with at most logCacheBytes bytes in
// total.
type logCache struct {
	raft.LogStore

	mu          sync.RWMutex
	ring        [logCacheEntries]*raft.Log // an entry is at its index modulo logCacheEntries
	first, next uint64                     // ring holds the entries first ≤ index < next
	bytes       int64                      // the sum of their EntryBytes
}

// EntryBytes estimates the size of an entry, in memory and on disk.
func EntryBytes(log *raft.Log) int64 {
	return int64(len(log.Data)) + int64(len(log.Extensions)) + entryOverhead
}

// GetLog implements raft.LogStore.
func (c *logCache) GetLog(index uint64, log *raft.Log) error {
	c.mu.RLock()
	cached := index >= c.first && index < c.next
	if cached {
		*log = *c.ring[index%logCacheEntries]
	}
	c.mu.RUnlock()
	if cached {
		return nil
	}
	return c.LogStore.GetLog(index, log)
}

// StoreLog implements raft.LogStore.
func (c *logCache) StoreLog(log *raft.Log) error { return c.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore.
func (c *logCache) StoreLogs(logs []*raft.Log) error {
	if err := c.LogStore.StoreLogs(logs); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, log := range logs {
		if log.Index != c.next {
			c.dropBefore(c.next)
			c.first = log.Index
			c.next = log.Index
		}
		if c.next-c.first == logCacheEntries {
			c.dropBefore(c.first + 1)
		}
		c.ring[log.Index%logCacheEntries] = log
		c.next++
		c.bytes += EntryBytes(log)
		for c.bytes > logCacheBytes {
			c.dropBefore(c.first + 1)
		}
	}
	return nil
}

// DeleteRange implements raft.LogStore. It removes the entries from the cache first, so that the cache never returns an
// entry that the log has lost.
func (c *logCache) DeleteRange(lo, hi uint64) error {
	c.mu.Lock()
	if lo > c.first { // the range does not start at the front, so drop all entries from lo on
		c.dropFrom(lo)
	} else {
		c.dropBefore(hi + 1)
	}
	c.mu.Unlock()
	return c.LogStore.DeleteRange(lo, hi)
}

// dropBefore removes the entries before an index.
func (c *logCache) dropBefore(index uint64) {
	for ; c.first < min(index, c.next); c.first++ {
		c.drop(c.first)
	}
}

// dropFrom removes the entries from an index on.
func (c *logCache) dropFrom(index uint64) {
	for ; c.next > max(index, c.first); c.next-- {
		c.drop(c.next - 1)
	}
}

func (c *logCache) drop(index uint64) {
	entry := &c.ring[index%logCacheEntries]
	c.bytes -= EntryBytes(*entry)
	*entry = nil
}
