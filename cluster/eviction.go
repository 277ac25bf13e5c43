package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

// DiskLowFloors is the multiple of its floor below which a node's free disk space is low. The leader then evicts delivered payloads.
const DiskLowFloors = 4

// Evicted payloads need some seconds to leave the disk. So their bytes count as free, and that credit shrinks by one part in
// creditShare with each round.
const evictEvery, creditShare = time.Second, 8

// evictPayloads is a duty of the leader. While a member's disk is low, it evicts the payloads of delivered events.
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

// lackingDisk returns by how many bytes the store must shrink, so that no member has a low disk.
func (n *Node) lackingDisk() (most int64) {
	for _, m := range n.awaitedMembers() {
		// The report of an absent member would never show the gain.
		if r := &m.reply; r.DiskTotal > 0 && (m.fresh() || r.ID == n.roster.self) {
			most = max(most, DiskLowFloors*r.Facts.DiskFloor-r.DiskFree)
		}
	}
	return most * storeShare / (storeShare + DiskLowFloors) // the floor sinks with the size of the store
}
