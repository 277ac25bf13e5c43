package rowstore

import (
	"cmp"
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
)

// format is the format of checkpoints, which nodes send to each other. Raise it only with a feature level.
const format = pebble.FormatTableFormatV6

// sizes says how the store divides its memory. All sizes are in bytes.
type sizes struct {
	memtable uint64 // the size of one memtable; usually two exist
	blocks   int64  // Pebble's cache
	recent   int    // the cache of recent rows
}

// total is the memory that Pebble may use.
func (s sizes) total() int64 { return s.blocks + 2*int64(s.memtable) }

// If the node's memory budget is at least fullBudget, the store uses its largest sizes. If the budget is at most bareBudget,
// it uses its smallest sizes. A node with so little memory needs all remaining memory as a margin for Go's heap. That is
// because the heap's peak size keeps counting against an rlimit, even after the heap has shrunk.
const fullBudget, bareBudget = 1 << 30, 256 << 20

// MemoryFor returns the maximum number of bytes that a store allocates outside Go's heap, if its Options.MemoryBudget is
// `budget`.
func MemoryFor(budget int64) int64 {
	if !allocatesOutsideHeap {
		return 0
	}
	return sizesFor(budget).total()
}

func sizesFor(budget int64) sizes {
	if budget <= 0 {
		budget = fullBudget
	}
	unit := min(max((budget-bareBudget)/24, fullBudget/2048), fullBudget/32)
	return sizes{memtable: uint64(max(unit, leastMemtable)), blocks: unit, recent: int(unit / 2)}
}

// A memtable has at least leastMemtable bytes. A smaller one would lead to too many tables (Pebble's SST files): a table is
// about as large as a memtable, and each checkpoint must link every table. Apart from that minimum, a memtable is limited to
// 1/diskShare of the disk's size, because flushes and compactions need free space of several times its size.
const leastMemtable, diskShare = 2 << 20, 128

func (o Options) sizes() sizes {
	s := sizesFor(o.MemoryBudget)
	if o.Space != nil {
		if total := o.Space().Total; total > 0 {
			s.memtable = min(s.memtable, uint64(max(total/diskShare, leastMemtable)))
		}
	}
	s.memtable = cmp.Or(o.memtable, s.memtable)
	return s
}

func (d *DB) pebbleOptions() *pebble.Options {
	o := &pebble.Options{
		FS:                 files{compactionFS{d.inventory, d}, d},
		Logger:             logger{d},
		FormatMajorVersion: format,
		DisableWAL:         true,
		MemTableSize:       d.sizes.memtable,
		// Pebble subtracts the memory of the memtables from CacheSize, so CacheSize must include it.
		CacheSize:                   d.sizes.total(),
		MemTableStopWritesThreshold: 1 << 16, // Pebble must not stall writes; see DB.pace
		L0StopWritesThreshold:       1 << 16,
		L0CompactionThreshold:       12, // level 0 is compacted after six flushes
		MaxManifestFileSize:         maxManifestBytes,
		EventListener: &pebble.EventListener{
			BackgroundError: d.backgroundFailed,
			DataCorruption: func(info pebble.DataCorruptionInfo) {
				d.fail(fmt.Errorf("%s is damaged: %w", info.Path, info.Details))
			},
			FlushBegin: d.backlog.flushBegun,
			FlushEnd: func(info pebble.FlushInfo) {
				d.garbage.changed.Store(true)
				d.backlog.flushEnded(info)
			},
			CompactionEnd: d.compactionEnded,
		},
	}
	o.Experimental.SpanPolicyFunc = d.span
	// Turn off compactions across several levels, because they rewrite tables that Pebble could simply move to a lower
	// level.
	o.Experimental.MultiLevelCompactionHeuristic = pebble.NoMultiLevel{}
	o.Experimental.FileCacheShards = 2
	// Deletion markers slow down scans of the event queues. So Pebble is told to compact blocks that hold more than a
	// threshold of these markers. The threshold is high: only the queues have keys short enough to fit that many markers
	// into one block. The rows that index the records' keys must stay below the threshold, because for them such compactions
	// would more than double the bytes written.
	o.Experimental.NumDeletionsThreshold = 600
	o.Experimental.DeletionSizeRatioThreshold = math.MaxInt16
	// A compaction rewrites one table and about ten tables in the level below. By default, Pebble would double the size of
	// the tables with each level. These settings keep the tables, and so the compactions, small.
	o.TargetFileSizes[0] = int64(d.sizes.memtable)
	for i := 1; i < len(o.TargetFileSizes); i++ {
		o.TargetFileSizes[i] = int64(max(d.sizes.memtable/2, min(d.sizes.memtable, leastMemtable)))
	}
	// An excise (the removal of a range of keys from all tables) must take effect at once, and not wait in memory for a
	// flush.
	o.Experimental.DisableIngestAsFlushable = func() bool { return true }
	o.LBaseMaxBytes = 2 * int64(d.sizes.memtable)
	// Blocks that do not compress, such as those of encrypted payloads, are stored as they are.
	o.Levels[0] = pebble.LevelOptions{
		BlockSize:    16 << 10,
		FilterPolicy: smallFilters{},
		Compression:  func() *sstable.CompressionProfile { return sstable.FastestCompression },
	}
	return o
}

// logger is Pebble's logger.
type logger struct{ db *DB }

// Infof implements pebble.Logger.
func (l logger) Infof(format string, args ...any) {
	l.db.options.Logger.Debug("pebble message", "detail", fmt.Sprintf(format, args...))
}

// Errorf implements pebble.Logger.
func (l logger) Errorf(format string, args ...any) {
	if l.db.life.Err() == nil {
		l.db.options.Logger.Warn("pebble reported a problem", "detail", fmt.Sprintf(format, args...))
	}
}

// Fatalf implements pebble.Logger. It marks the store as failed, and returns instead of ending the process. That is safe,
// because a failed store refuses all calls, so nothing that Pebble does afterwards reaches a caller.
func (l logger) Fatalf(format string, args ...any) { l.db.fail(fmt.Errorf(format, args...)) }
