package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// A node refuses claims and events when its free disk space falls below a threshold, which is called the floor. The disk
	// counts as low if its free space is less than DiskLowFloors times the floor.
	DiskLowFloors = 4
	// A disk counts as close to its floor if its free space is less than lowHeadroomFloors times the floor.
	lowHeadroomFloors = 2

	// evictEvery is the pause between two rounds of evictions.
	evictEvery = time.Second
	// It takes some seconds until evicted payloads are removed from the disk. To avoid evicting too much meanwhile, the
	// leader keeps a credit of evicted bytes, which it counts as free space. That credit shrinks by 1/creditShare with each
	// round.
	creditShare = 8
)

// evictPayloads runs on the leader until ctx ends. While disk space is lacking, it evicts the payloads of delivered events.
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
			n.log.Warn("evicting the payloads of delivered events, because a node is low on disk space")
		}
	}
}

// evictRound evicts payloads in steps of one command each. It stops when it has freed the wanted bytes, or when new
// measurements of the members' free disk space are due. Like a running deletion, it pauses after each step.
func (n *Node) evictRound(ctx context.Context, wanted int64, debts *stepDebts) (freed int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, startTermTimeout)
	defer cancel()
	for began := time.Now(); freed < wanted && time.Since(began) < diskReportLag; {
		start := time.Now()
		step := fsm.EvictPayloads{Bytes: wanted - freed}
		n.read(func(m *fsm.Machine) { step.Tenant = m.LargestCache() })
		if step.Tenant == 0 || debts.take(fsm.MaxStepItems*deletedEventBytes, n.awaitedMembers()) != "" {
			break
		}
		results, _, err := n.proposer.Propose(ctx, []Call{{Command: step}})
		debts.noteStep(n.applied.get())
		if err != nil {
			return freed, fmt.Errorf("commit a step: %w", err)
		}
		freed += results[0].Count
		ctxtime.Sleep(ctx, time.Since(start))
	}
	return freed, nil
}

// lackingDisk returns by how many bytes the store of results and events must shrink, so that the members have enough free
// disk space.
func (n *Node) lackingDisk() int64 {
	var disks []memberDisk
	for _, m := range n.awaitedMembers() {
		// Skip absent members. They send no new measurements, so the leader would never see the space that it has freed.
		if r := &m.reply; r.DiskTotal > 0 && (m.fresh() || r.ID == n.clusterView.self) {
			disks = append(disks, memberDisk{free: r.DiskFree, floor: r.Facts.DiskFloor})
		}
	}
	return lackOf(disks)
}

type memberDisk struct{ free, floor int64 }

// lack returns by how many bytes the store must shrink, so that the disk's free space is `floors` times its floor.
func (d memberDisk) lack(floors int64) int64 {
	// The floor includes 1/storeShare of the store's size. So shrinking the store both frees space and lowers the floor, and
	// the store must shrink by less than the missing space.
	return max(floors*d.floor-d.free, 0) * storeShare / (storeShare + floors)
}

// lackOf returns by how many bytes the store must shrink to meet two conditions: no disk is close to its floor (see
// lowHeadroomFloors), and at most half of the disks are low (see DiskLowFloors).
//
// The second condition tolerates a single low disk, because another program may have filled that disk only for a moment. An
// eviction would be too high a price for that, since it removes the payloads from every node.
func lackOf(disks []memberDisk) (bytes int64) {
	if len(disks) == 0 {
		return 0
	}
	var low []int64
	for _, d := range disks {
		bytes = max(bytes, d.lack(lowHeadroomFloors))
		low = append(low, d.lack(DiskLowFloors))
	}
	slices.Sort(low)
	return max(bytes, low[(len(low)-1)/2])
}
