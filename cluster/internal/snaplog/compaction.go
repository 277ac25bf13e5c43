package snaplog

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/raftwrap"
)

const (
	// SnapshotShare delays large snapshots: the log must first grow to 1/SnapshotShare of the last snapshot's size. The raft
	// library on its own takes a snapshot after a fixed number of entries, so a node with gigabytes of records would write
	// all of them again every minute. With the delay, snapshots write only a few times as many bytes as the log does. The
	// log also stays short enough that a restarting node replays it faster than it loads the snapshot.
	SnapshotShare = 4
	// CheapSnapshot is the size up to which a snapshot counts as cheap. If the last snapshot was cheap, the next one is due
	// after the configured number of entries, without the delay of SnapshotShare.
	CheapSnapshot = 64 << 20
	// DefaultLogBytes is the size of the log at which a snapshot is due, however few entries it has. If 1/SnapshotShare of
	// the last snapshot is larger, that size applies instead.
	DefaultLogBytes = 64 << 20
)

// Compaction decides when the next snapshot is due, and how much of the log stays.
//
// It is safe for concurrent use after SetEnough. mu guards spans. The counters are separate atomics, so a reader may see
// them at slightly different moments.
type Compaction struct {
	enough        int64        // the log size at which a snapshot is due; see SetEnough
	logBytes      atomic.Int64 // of the entries applied since the last snapshot
	entries       atomic.Int64 // their number
	snapshotBytes atomic.Int64 // of the last snapshot's state.bin

	mu    sync.Mutex
	spans []logSpan // the log up to the last snapshot, the newest span last
}

// logSpan is the part of the log between two snapshots.
type logSpan struct{ entries, bytes int64 }

// maxLogSpans limits the spans that are remembered. At DefaultLogBytes each, they cover 256 GiB of log.
const maxLogSpans = 4096

// SetEnough sets the size of the log at which a snapshot is due: DefaultLogBytes, or less in tests. It must be called before any
// other method.
func (c *Compaction) SetEnough(logBytes int64) { c.enough = logBytes }

// LogBytes returns the size of the entries that were applied since the last snapshot.
func (c *Compaction) LogBytes() int64 { return c.logBytes.Load() }

// Applied counts an entry.
func (c *Compaction) Applied(log *raft.Log) {
	c.logBytes.Add(raftwrap.EntryBytes(log))
	c.entries.Add(1)
}

// Mark remembers the current counts of entries and bytes. Call the returned function when a snapshot that covers these
// entries is complete. It subtracts the remembered counts.
func (c *Compaction) Mark() (covered func(snapshotBytes int64)) {
	logBytes := c.logBytes.Load()
	entries := c.entries.Load()
	return func(snapshotBytes int64) {
		c.logBytes.Add(-logBytes)
		c.entries.Add(-entries)
		c.snapshotBytes.Store(snapshotBytes)
		c.mu.Lock()
		defer c.mu.Unlock()
		forgotten := max(0, len(c.spans)+1-maxLogSpans)
		c.spans = append(c.spans[forgotten:], logSpan{entries, logBytes})
	}
}

// Restored starts counting again after a snapshot from another node was installed.
func (c *Compaction) Restored(snapshotBytes int64) {
	c.logBytes.Store(0)
	c.entries.Store(0)
	c.snapshotBytes.Store(snapshotBytes)
}

// Most returns the size of the log at which a snapshot is due in any case.
func (c *Compaction) Most() int64 { return max(c.enough, c.snapshotBytes.Load()/SnapshotShare) }

// Due reports whether a snapshot is due. That is always so when the log has reached the size that [Compaction.Most] returns.
// It is also so after the configured number of entries, unless SnapshotShare delays the snapshot.
func (c *Compaction) Due(configured uint64) bool {
	logBytes := c.logBytes.Load()
	size := c.snapshotBytes.Load()
	if logBytes >= c.Most() {
		return true
	}
	return uint64(c.entries.Load()) >= configured && (size <= CheapSnapshot || logBytes >= size/SnapshotShare)
}

// Late reports whether the log has grown to twice the size at which a snapshot is due. That means that the log grows faster
// than the node can write the snapshot.
func (c *Compaction) Late() bool { return c.logBytes.Load() >= 2*c.Most() }

// Trailing returns how many entries should stay in the log when the next snapshot compacts it. Normally all entries since
// the last snapshot stay, but never more than the parameter `configured`. Their total size, estimated from their average
// size, must also not exceed [Compaction.Most]. The result is at least 1.
func (c *Compaction) Trailing(configured uint64) uint64 {
	entries := float64(c.entries.Load())
	logBytes := float64(c.logBytes.Load())
	if entries == 0 {
		return 1
	}
	fit := entries * min(1, float64(c.Most())/logBytes)
	return max(1, min(uint64(fit), configured))
}

// Within estimates how many of the newest entries fit into that many bytes. It assumes that entries from before the node's
// start have the same mean size as those of the oldest known span.
func (c *Compaction) Within(bytes int64) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	var entries, perByte float64
	current := logSpan{c.entries.Load(), c.logBytes.Load()}
	for _, s := range slices.Backward(append(slices.Clip(c.spans), current)) {
		if s.bytes <= 0 {
			continue
		}
		perByte = float64(s.entries) / float64(s.bytes)
		if s.bytes >= bytes {
			break
		}
		entries += float64(s.entries)
		bytes -= s.bytes
	}
	return uint64(entries + perByte*float64(bytes))
}
