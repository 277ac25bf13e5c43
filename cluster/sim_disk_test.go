package cluster

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/logstore"
)

var errSimPowerCut = errors.New("the power has failed")

// simDisk is a node's log and stable store. A write reaches the store when its flush ends, so a power failure can lose it.
type simDisk struct {
	logstore.Store
	flush atomic.Int64 // nanoseconds
	rests atomic.Int64 // how often it was to note where it ends

	slowEvery atomic.Int64 // if set, only one of so many writes takes the time in the field flush
	writes    atomic.Int64

	held    atomic.Bool // flushes of entries do not end
	off     atomic.Bool // the power has failed
	spared  atomic.Bool // the flush under way ended just before the power failed
	flushed sync.Map    // the simPosition of each entry that has ever been on this disk
}

type memoryStore struct{ *raft.InmemStore }

func (memoryStore) Close() error { return nil }

// LastIndex implements raft.LogStore. After a deletion, raft's store may name an index in a gap. The real ones do not.
func (m memoryStore) LastIndex() (uint64, error) {
	last, err := m.InmemStore.LastIndex()
	for last > 0 && m.GetLog(last, new(raft.Log)) != nil {
		last--
	}
	return last, err
}

// FirstIndex implements raft.LogStore, see LastIndex.
func (m memoryStore) FirstIndex() (uint64, error) {
	first, _ := m.InmemStore.FirstIndex() // never fails
	last, err := m.LastIndex()
	for first < last && m.GetLog(first, new(raft.Log)) != nil {
		first++
	}
	return min(first, last), err
}

func newSimDisk() *simDisk { return &simDisk{Store: memoryStore{raft.NewInmemStore()}} }

// NoteRest implements logstore.RestNoter.
func (d *simDisk) NoteRest() error { d.rests.Add(1); return nil }

func (d *simDisk) write() {
	took := time.Duration(d.flush.Load())
	if n := d.slowEvery.Load(); n > 0 && d.writes.Add(1)%n != 0 {
		took = min(took, simUsualFlush)
	}
	time.Sleep(took)
}

// writeState saves a term or a part of a vote. That takes two flushes, as it does in both real stores.
func (d *simDisk) writeState() {
	d.write()
	d.write()
}

// StoreLogs implements raft.LogStore.
func (d *simDisk) StoreLogs(logs []*raft.Log) error {
	d.write()
	for d.held.Load() {
		time.Sleep(simPoll)
	}
	if !d.off.Load() || d.spared.Swap(false) {
		if err := d.Store.StoreLogs(logs); err != nil {
			return err
		}
		for _, l := range logs {
			d.flushed.Store(simPosition{l.Index, l.Term}, true)
		}
	}
	if d.off.Load() {
		return errSimPowerCut
	}
	return nil
}

// Set implements raft.StableStore.
func (d *simDisk) Set(key, value []byte) error {
	d.writeState()
	return d.Store.Set(key, value)
}

// SetUint64 implements raft.StableStore.
func (d *simDisk) SetUint64(key []byte, value uint64) error {
	d.writeState()
	return d.Store.SetUint64(key, value)
}

func (d *simDisk) hasFlushed(at simPosition) bool {
	_, ok := d.flushed.Load(at)
	return ok
}

// cutPower ends a node in the middle of a flush. With afterFlush the entries reach the disk, but the node never learns so.
func (c *simCluster) cutPower(s *simNode, afterFlush bool) {
	c.net.setDown(s.addr, true)
	s.log.spared.Store(afterFlush)
	s.log.off.Store(true)
	s.log.held.Store(false)
	c.shutdown(s)
	s.log.off.Store(false)
}

// checkFlushed fails the test unless a majority has flushed an entry that a node applies.
func (c *simCluster) checkFlushed(by *simNode, at simPosition) {
	disks := 0
	for _, d := range c.everyDisk() {
		if d.hasFlushed(at) {
			disks++
		}
	}
	if disks <= c.voters/2 {
		c.t.Errorf("%s applies entry %d, which is on %d of %d disks", by.id, at.index, disks, c.voters)
	}
}

// CheckFiles implements logstore.FileChecker for a store without files.
func (memoryStore) CheckFiles(bool) error { return nil }
