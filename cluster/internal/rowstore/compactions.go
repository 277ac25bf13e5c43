package rowstore

import (
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// compactions is Pebble's scheduler. It lets one compaction run at a time, and none while it is paused. It begins paused, because
// Pebble's Open would wait for the end of a compaction that is due, which takes seconds in a large store.
type compactions struct {
	db pebble.DBForCompaction

	// granting is read-locked around the calls of db, so that Unregister can wait for them.
	granting sync.RWMutex

	mu                     sync.Mutex
	resumed, running, gone bool
	asked                  bool // whether Pebble was refused since the turn was last offered
}

// Register implements pebble.CompactionScheduler.
func (c *compactions) Register(_ int, db pebble.DBForCompaction) { c.db = db }

// Unregister implements pebble.CompactionScheduler.
func (c *compactions) Unregister() {
	c.mu.Lock()
	c.gone = true
	c.mu.Unlock()
	c.granting.Lock()
	defer c.granting.Unlock()
	c.db = nil
}

// TrySchedule implements pebble.CompactionScheduler. After a refusal, Pebble waits for an offer.
func (c *compactions) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	if !c.take() {
		return false, nil
	}
	return true, c
}

// take takes the turn, or notes that somebody has asked for it.
func (c *compactions) take() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	free := c.resumed && !c.running && !c.gone
	c.running, c.asked = c.running || free, !free
	return free
}

// giveBack ends a turn, and reports whether somebody has asked for it meanwhile.
func (c *compactions) giveBack() (asked bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running = false
	return c.asked
}

// offer gives the turn to a compaction that waits for it.
func (c *compactions) offer() {
	c.granting.RLock()
	defer c.granting.RUnlock()
	for c.take() && !c.db.Schedule(c) && c.giveBack() {
	}
}

// pause lets a running compaction end, and starts no other.
func (c *compactions) pause() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.resumed = false
}

func (c *compactions) resume() {
	c.mu.Lock()
	c.resumed = true
	c.mu.Unlock()
	c.offer()
}

func (c *compactions) paused() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.resumed
}

// Done implements pebble.CompactionGrantHandle.
func (c *compactions) Done() {
	c.giveBack()
	c.offer()
}

// UpdateGetAllowedWithoutPermission implements pebble.CompactionScheduler. The limit of one never changes.
func (*compactions) UpdateGetAllowedWithoutPermission() {}

// Started implements pebble.CompactionGrantHandle.
func (*compactions) Started() {}

// MeasureCPU implements pebble.CompactionGrantHandle.
func (*compactions) MeasureCPU(pebble.CompactionGoroutineKind) {}

// CumulativeStats implements pebble.CompactionGrantHandle.
func (*compactions) CumulativeStats(pebble.CompactionGrantHandleStats) {}
