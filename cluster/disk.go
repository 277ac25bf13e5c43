package cluster

import (
	"fmt"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sys/unix"

	"github.com/syllecta/syllecta/cluster/internal/diskmutex"
	"github.com/syllecta/syllecta/cluster/internal/rowstore"
	"github.com/syllecta/syllecta/cluster/internal/snapstore"
	"github.com/syllecta/syllecta/cluster/logstore"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/diskspace"
)

// diskSpace returns the free and the total bytes of the file system that holds dir.
func diskSpace(dir string) (free, total int64, err error) { return diskspace.Of(dir) }

// onOneDisk is true unless two directories are known to be on different file systems.
func onOneDisk(a, b string) bool {
	var x, y unix.Stat_t
	return unix.Stat(a, &x) != nil || unix.Stat(b, &y) != nil || x.Dev == y.Dev
}

// The floor is the free disk space below which a node rejects claims and events. smallDiskShare limits the configured floor
// to a twentieth of the disk.
const smallDiskShare = 20

// The store holds a node's results and events. The newest checkpoint (a snapshot that links to the store's files) keeps
// files on disk even after the store has replaced them. To leave space for those files, the floor includes 1/storeShare of
// the store's size. The node may use the same amount again for log entries that absent followers need.
const storeShare = 10

// Some data is still written after the free space has fallen below the floor: log entries in flight, results for locks that
// are already held, and the store's rows for those entries and results. The floor includes maxInFlightBytes for that data,
// but at most 1/inFlightShare of the disk.
const (
	maxInFlightBytes = 64 << 20
	inFlightShare    = 10
)

// A file of the log takes at most 1/segmentShare of the disk, because the log frees space only by deleting whole files.
// Its size is a multiple of leastSegmentBytes.
const (
	segmentShare      = 64
	leastSegmentBytes = 1 << 20
)

// segmentBytesIn returns the size of the log's files for a data directory. It returns 0, which selects the default size, if
// the disk cannot be measured.
func segmentBytesIn(dir string) int {
	_, total, err := diskSpace(dir)
	if err != nil || total == 0 {
		return 0
	}
	size := max(1, total/segmentShare/leastSegmentBytes) * leastSegmentBytes
	return int(min(size, logstore.DefaultSegmentBytes))
}

// belowFloor reports whether so little space is free that claims and events are rejected. On a small disk the floor is
// lower.
func belowFloor(free, total, floor int64) bool { return free < floorOf(total, floor) }

func floorOf(total, configured int64) int64 { return min(configured, total/smallDiskShare) }

// diskState holds the last measurements of the data directory's disk. It also holds the ballast, a file that reserves disk
// space and that the node releases when the disk is full.
//
// diskState is safe for concurrent use. The mutex `checking` lets only one check run at a time, and is locked before
// ballast.mu.
type diskState struct {
	cfg                Config
	log                *slog.Logger
	metrics            *metrics
	free, total        atomic.Int64
	store, storeMemory atomic.Int64 // bytes of the store of results and events, on disk and outside Go's heap
	storeGrowth        atomic.Int64 // the bytes that the store's cache may add to storeMemory
	compactionSpace    atomic.Int64 // the free space that the store's compactions need
	full               atomic.Bool  // claims and events are rejected
	checking           diskmutex.Mutex
	ballast            *ballast // nil for a node whose log is in memory
}

func newDiskState(cfg Config, log *slog.Logger, m *metrics, b *ballast) *diskState {
	cfg.Metrics.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "syllecta_disk_reserved_bytes",
		Help: "Disk space reserved for emergencies; 0 after the reserve was released, or while there is not enough space for it.",
	}, func() float64 {
		if b == nil {
			return 0
		}
		return float64(b.held.Load())
	}))
	return &diskState{cfg: cfg, log: log, metrics: m, ballast: b}
}

// now returns the free and the total bytes of the file system that holds the data directory, as last measured.
func (d *diskState) now() (free, total int64) { return d.free.Load(), d.total.Load() }

// measureStore records how much disk space and memory the store uses. The parameter `rows` is nil if the node keeps its
// results and events in memory.
func (d *diskState) measureStore(rows *snapstore.Rows) {
	if rows != nil {
		stats := rows.Stats()
		d.store.Store(stats.DiskBytes)
		d.compactionSpace.Store(stats.HeadroomBytes)
		d.storeMemory.Store(stats.MemoryBytes)
		d.storeGrowth.Store(stats.GrowthBytes)
	}
}

// floor returns the free space below which claims and events are rejected.
func (d *diskState) floor() int64 {
	total := d.total.Load()
	inFlight := min(maxInFlightBytes, total/inFlightShare, d.cfg.DiskFreeFloor)
	needed := d.store.Load()/storeShare + d.compactionSpace.Load() + inFlight
	return max(floorOf(total, d.cfg.DiskFreeFloor), needed)
}

// headroom returns the free space above the floor.
func (d *diskState) headroom() int64 { return d.free.Load() - d.floor() }

// lowHeadroom reports whether the disk is full, or the free space above the floor is smaller than the floor.
func (d *diskState) lowHeadroom() bool {
	if d.full.Load() {
		return true
	}
	return d.total.Load() > 0 && d.headroom() < d.floor()
}

// space measures the disk on behalf of the store. It marks half the size of the ballast as reserved, so that the store's
// compactions cannot fill the disk so far that the node releases the ballast.
func (d *diskState) space() rowstore.Space {
	free, total, err := diskSpace(d.cfg.DataDir)
	if err != nil { // the method check logs this error
		return rowstore.Space{Free: math.MaxInt64}
	}
	return rowstore.Space{Free: free, Total: total, Reserved: ballastSize(total) / 2, Full: d.full.Load()}
}

// logBudget returns how many bytes of the log the node may keep for absent followers. Without those entries, such a follower
// would need a copy of the whole store.
func (d *diskState) logBudget() int64 {
	return max(0, min(d.store.Load()/storeShare, d.headroom()/2))
}

// check measures the disk, adjusts the ballast, and notes whether claims must be rejected.
func (d *diskState) check() {
	defer d.checking.Take()()
	free, total, err := diskSpace(d.cfg.DataDir)
	if err != nil {
		d.log.Warn("cannot read the free disk space", "error", err)
		return
	}
	d.free.Store(free)
	d.total.Store(total)
	d.metrics.diskFree.Set(float64(free))
	d.metrics.diskFloor.Set(float64(d.floor()))
	full := free < d.floor()
	if b := d.ballast; b != nil {
		b.adjust(time.Now(), free, total, d.cfg.DiskFreeFloor)
		full = full || b.spent()
	}
	if was := d.full.Swap(full); was != full {
		d.log.Warn("free disk space crossed the floor",
			"freeBytes", free, "floorBytes", d.floor(), "claimsRejected", full)
	}
}

// checkIfCrossed calls check if the free space has fallen below the floor since the last check. It is cheap, so the node can
// call it often enough to notice a disk that fills quickly.
func (d *diskState) checkIfCrossed() {
	if !d.full.Load() && d.space().Free < d.floor() {
		d.check()
	}
}

// releaseBallast releases the ballast for a write that found no space.
func (d *diskState) releaseBallast() {
	if d.ballast != nil {
		d.ballast.releaseForWrite()
	}
	d.full.Store(true) // reject claims now, not only after the next measurement
}

// checkSpace returns an error if this many more bytes in the data directory would leave less free space than the floor.
func (d *diskState) checkSpace(bytes int64) error {
	aboveConfigured := d.floor() - floorOf(d.total.Load(), d.cfg.DiskFreeFloor)
	return checkSpaceIn(d.cfg.DataDir, bytes+aboveConfigured, d.cfg.DiskFreeFloor)
}

// keyRowBytes is roughly how many more bytes a record takes in the store than in a backup, assuming that the store cannot
// compress the record.
const keyRowBytes = 64

// checkSpaceForBackup returns ErrStorageFull unless each member has space for two copies of a backup of that size, in
// addition to its current state. One copy is the snapshot, and the other is the data in the member's store.
func (d *diskState) checkSpaceForBackup(size int64, held fsm.Summary, members []NodeStatus) error {
	need := 2*size + keyRowBytes*int64(held.Records)
	refusal := func(who string, err error) error {
		return fmt.Errorf("the restore needs %d MiB of disk space on %s, in addition to the current data; nothing was changed: %w",
			need>>20, who, err)
	}
	if err := d.checkSpace(need); err != nil {
		return refusal("the leader", err)
	}
	for _, s := range members {
		if !s.Self && s.DiskTotal > 0 && s.DiskFree-need < s.DiskFloor {
			return refusal(s.ID, fmt.Errorf("%w: %d bytes are free", ErrStorageFull, s.DiskFree))
		}
	}
	return nil
}

func checkSpaceIn(dir string, bytes, floor int64) error {
	free, total, err := diskSpace(dir)
	if err != nil {
		return err
	}
	if belowFloor(free-bytes, total, floor) {
		return fmt.Errorf("%w: %d bytes are free in %s", ErrStorageFull, free, dir)
	}
	return nil
}
