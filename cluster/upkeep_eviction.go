package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

// DiskLowFloors is the multiple of its floor below which a node's free disk space is low, and diskTightFloors the one below which
// the node nears its floor.
const DiskLowFloors, diskTightFloors = 4, 2

// Evicted payloads need some seconds to leave the disk. So their bytes count as free, and that credit shrinks by one part in
// creditShare with each round.
const evictEvery, creditShare = time.Second, 8

// evictPayloads is a duty of the leader. While disk space is lacking, it evicts the payloads of delivered events.
func (n *Node) evictPayloads(ctx context.Context) {
	var debts stepDebts
	var warnedAt time.Time
	for credit := int64(0); ctxtime.Sleep(ctx, evictEvery); {
		freed, err := n.evictRound(ctx, n.lackingDisk()-credit, &debts)
		credit += freed - credit/creditShare
		if err != nil {
			n.log.Debug("cannot evict payloads", "error", err)
		}
		if freed > 0 && time.Since(warnedAt) >= time.Hour {
			warnedAt = time.Now()
			n.log.Warn("evicting the payloads of delivered events, because a node's disk is low")
		}
	}
}

// evictRound takes steps until it has freed enough, or until the members have new reports. Like a deletion, it rests after each step.
func (n *Node) evictRound(ctx context.Context, wanted int64, debts *stepDebts) (freed int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, startTermTimeout)
	defer cancel()
	for began := time.Now(); freed < wanted && time.Since(began) < diskReportLag; {
		start, step := time.Now(), fsm.EvictPayloads{Bytes: wanted - freed}
		n.read(func(m *fsm.Machine) { step.Tenant = m.LargestCache() })
		if step.Tenant == 0 || debts.take(fsm.MaxStepItems*deletedEventBytes, n.awaitedMembers()) != "" {
			break
		}
		results, _, err := n.proposer.Propose(ctx, []Call{{Command: step}})
		if debts.last, debts.lastAt = n.applied.get(), time.Now(); err != nil {
			return freed, fmt.Errorf("commit a step: %w", err)
		}
		freed += results[0].Count
		ctxtime.Sleep(ctx, time.Since(start))
	}
	return freed, nil
}

// lackingDisk returns by how many bytes the store must shrink.
func (n *Node) lackingDisk() int64 {
	var disks []memberDisk
	for _, m := range n.awaitedMembers() {
		// The report of an absent member would never show the gain.
		if r := &m.reply; r.DiskTotal > 0 && (m.fresh() || r.ID == n.roster.self) {
			disks = append(disks, memberDisk{free: r.DiskFree, floor: r.Facts.DiskFloor})
		}
	}
	return lackOf(disks)
}

type memberDisk struct{ free, floor int64 }

// lack returns by how many bytes the store must shrink, so that the free space is that multiple of the floor.
func (d memberDisk) lack(floors int64) int64 {
	return max(floors*d.floor-d.free, 0) * storeShare / (storeShare + floors) // the floor sinks with the size of the store
}

// lackOf returns what the store must shrink by, so that no disk nears its floor and no majority is low. An eviction costs the
// payloads on every node, so a single low disk, which some other program may fill for a moment, is no reason for one.
func lackOf(disks []memberDisk) (bytes int64) {
	if len(disks) == 0 {
		return 0
	}
	var low []int64
	for _, d := range disks {
		bytes = max(bytes, d.lack(diskTightFloors))
		low = append(low, d.lack(DiskLowFloors))
	}
	slices.Sort(low)
	return max(bytes, low[(len(low)-1)/2])
}
