package rowstore

import (
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// compactions is the scheduler for Pebble's compactions. It has a single slot, so one compaction runs at a time. While the
// scheduler is paused, it starts no compaction. It begins paused, because Pebble's Open would otherwise wait for a
// compaction that is due, which takes seconds in a large store.
//
// The mutex `granting` guards db after Register, and mu guards the fields below mu. The lock order is `granting`, then mu.
type compactions struct {
	db pebble.DBForCompaction

	// granting is read-locked around the calls of db, so that Unregister can wait for them.
	granting sync.RWMutex

	mu      sync.Mutex
	resumed bool // compactions may start
	running bool // the slot is taken
	gone    bool // Unregister was called
	asked   bool // the last attempt to take the slot was refused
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

// TrySchedule implements pebble.CompactionScheduler. After a refusal, Pebble waits until the method offer calls Pebble's
// Schedule.
func (c *compactions) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	if !c.take() {
		return false, nil
	}
	return true, c
}

// take tries to take the slot, and reports whether that succeeded. It records a refusal in the field `asked`.
func (c *compactions) take() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	free := c.resumed && !c.running && !c.gone
	c.running = c.running || free
	c.asked = !free
	return free
}

// giveBack frees the slot, and reports whether another attempt to take it was refused meanwhile.
func (c *compactions) giveBack() (asked bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running = false
	return c.asked
}

// offer gives the slot to a waiting compaction, if there is one.
func (c *compactions) offer() {
	c.granting.RLock()
	defer c.granting.RUnlock()
	for c.take() {
		if c.db.Schedule(c) {
			return // Done frees the slot
		}
		// No compaction was waiting. Try again only if Pebble was refused while this loop held the slot.
		if !c.giveBack() {
			return
		}
	}
}

// pause keeps further compactions from starting. A running one continues.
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
