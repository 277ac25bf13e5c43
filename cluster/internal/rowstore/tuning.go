package rowstore

import (
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/sstable"

	"github.com/syllecta/syllecta/fsm/store"
)

// format is the format of checkpoints, which nodes send to each other. Raise it only with a feature level.
const format = pebble.FormatTableFormatV6

// sizes are the shares of memory, in bytes.
type sizes struct {
	memtable uint64 // of one; two are usual
	blocks   int64  // Pebble's cache
	recent   int
}

// fullBudget is the memory budget from which on the store takes all that it can use.
const fullBudget = 1 << 30

func sizesFor(budget int64) sizes {
	if budget <= 0 {
		budget = fullBudget
	}
	unit := min(max(budget, fullBudget/64), fullBudget) / 32
	return sizes{memtable: uint64(unit), blocks: unit, recent: int(unit / 2)}
}

func kindOf(key []byte) byte {
	if len(key) == 0 {
		return 0
	}
	return key[0]
}

// inOrder reports whether the rows of a kind are large, written in the order of their keys, and read only if they exist.
func inOrder(kind byte) bool { return kind == store.KindRecord || kind == store.KindPayload }

// span ends tables between kinds, so that a compaction of small rows does not rewrite large ones.
func span(start []byte) (policy pebble.SpanPolicy, end []byte, err error) {
	switch kind := kindOf(start); {
	case kind < store.KindEventsEnd:
		end = []byte{store.KindEventsEnd}
	case kind < math.MaxUint8:
		end = []byte{kind + 1}
	}
	return policy, end, nil
}

func (d *DB) pebbleOptions() *pebble.Options {
	o := &pebble.Options{
		FS:                 files{d.options.FS, d},
		Logger:             logger{d},
		FormatMajorVersion: format,
		DisableWAL:         true,
		MemTableSize:       d.sizes.memtable,
		// Pebble takes the memtables out of the cache's size.
		CacheSize:                   d.sizes.blocks + 2*int64(d.sizes.memtable),
		MemTableStopWritesThreshold: 1 << 16, // see pace
		L0StopWritesThreshold:       1 << 16,
		MaxManifestFileSize:         1 << 20, // each checkpoint copies it
		EventListener: &pebble.EventListener{
			BackgroundError: d.fail,
			DataCorruption: func(info pebble.DataCorruptionInfo) {
				d.fail(fmt.Errorf("%s is damaged: %w", info.Path, info.Details))
			},
			FlushBegin:    d.backlog.flushBegun,
			FlushEnd:      d.backlog.flushEnded,
			CompactionEnd: func(pebble.CompactionInfo) { d.backlog.signal() },
		},
	}
	o.Experimental.SpanPolicyFunc = span
	o.Experimental.FileCacheShards = 2
	o.TargetFileSizes[0] = int64(d.sizes.memtable)
	o.LBaseMaxBytes = 2 * int64(d.sizes.memtable)
	o.Levels[0] = pebble.LevelOptions{
		BlockSize:    16 << 10,
		FilterPolicy: bloom.FilterPolicy(10),
		Compression:  func() *sstable.CompressionProfile { return sstable.SnappyCompression },
	}
	return o
}

// logger is Pebble's logger.
type logger struct{ db *DB }

// Infof implements pebble.Logger.
func (l logger) Infof(format string, args ...any) {
	l.db.options.Logger.Debug("pebble reports", "detail", fmt.Sprintf(format, args...))
}

// Errorf implements pebble.Logger.
func (l logger) Errorf(format string, args ...any) {
	if l.db.life.Err() == nil {
		l.db.options.Logger.Warn("pebble reports a problem", "detail", fmt.Sprintf(format, args...))
	}
}

// Fatalf implements pebble.Logger. It returns, because nothing that Pebble does afterwards reaches a caller.
func (l logger) Fatalf(format string, args ...any) { l.db.fail(fmt.Errorf(format, args...)) }
