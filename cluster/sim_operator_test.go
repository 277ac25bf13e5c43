package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

// simProgress is how soon after the last fault a write must succeed. A lost snapshot alone costs simSnapshotTimeout.
const simProgress = simSnapshotTimeout + 3*time.Second

// checkProgress requires a write to succeed soon. No fault may be in effect.
func (f *simFaults) checkProgress() {
	f.t.Helper()
	f.eventually(simProgress, "write after the last fault", func() bool {
		s := f.leader(f.nodes...)
		return s != nil && f.propose(s, time.Second, simClaim(fmt.Sprint("progress ", simUnique.Add(1)), "owner", time.Second), 0).err == nil
	})
}

// interrupt has the leader do an operator's work, and mostly breaks something in the middle of it.
func (f *simFaults) interrupt(leader *simNode, work func(context.Context, *Node)) {
	ctx, cancel := context.WithTimeout(context.Background(), changeTimeout)
	defer cancel()
	n := leader.process.Load()
	var working sync.WaitGroup
	working.Go(func() { work(ctx, n) })
	time.Sleep(time.Duration(f.random.Int64N(int64(time.Millisecond) << f.random.IntN(7)))) // its steps take about a millisecond
	faults := []func(){
		func() {}, cancel, f.splitAtRandom, f.oneWay, f.lateVotes, f.crashOne, f.coldStart, f.transfer,
		func() { f.cutOff(leader) }, func() { f.crashFor(leader) },
	}
	faults[f.random.IntN(len(faults))]()
	working.Wait()
}

func (f *simFaults) interruptedTransfer() {
	to := []string{"", string(f.any().id)}[f.random.IntN(2)]
	f.interrupt(f.waitLeader(), func(ctx context.Context, n *Node) {
		_, _ = n.TransferLeadership(ctx, to) // may well fail
	})
}

// takeBackup replaces the backup that is restored, if the node can make one.
func (f *simFaults) takeBackup() {
	began := time.Now()
	if b, err := f.backup(f.someone().process.Load()); err == nil {
		f.latest = b
		f.history.backups = append(f.history.backups, simOp{operator: simSaves, call: began, ret: time.Now()})
	}
}

// interruptedRestore restores a backup up to three times in a row. In half of them, only a minority gets the state at first.
func (f *simFaults) interruptedRestore() {
	if f.latest.content == nil || f.random.IntN(2) == 0 {
		f.takeBackup()
		f.sleep(time.Second)
	}
	for i := f.random.IntN(3); i >= 0 && f.latest.content != nil; i-- {
		leader := f.waitLeader()
		if f.random.IntN(2) == 0 {
			minority := append(f.others(leader)[:f.random.IntN(len(f.nodes)/2)], leader)
			leader.atRestoredSnapshot(func() { f.split(minority) })
		}
		f.interrupt(leader, func(ctx context.Context, n *Node) {
			began := time.Now()
			_, err := f.latest.restore(ctx, n)
			f.history.restores = append(f.history.restores, simOp{call: began, ret: time.Now(), err: err})
		})
		leader.onSnapshot.Store(nil)
		if f.random.IntN(2) == 0 { // as raft may do by itself
			f.sleep(time.Second)
			_ = leader.process.Load().raft.Snapshot().Error() // there may be nothing new
		}
		if f.random.IntN(3) == 0 { // it then knows only what is on its disk
			f.crashFor(leader)
		}
		f.sleep(time.Second)
		f.net.heal()
	}
}

// interruptedReplacement adds a node and removes one. The operator repeats what was interrupted.
func (f *simFaults) interruptedReplacement() {
	added := f.newcomer(len(f.everyDisk()))
	request := joinRequestOf(added)
	f.interrupt(f.waitLeader(), func(ctx context.Context, n *Node) {
		if n.checkJoin(request) == nil {
			_ = n.addMember(ctx, request) // may well fail
		}
	})
	f.checkProgress()
	f.add(added)
	old := f.someone()
	old.leaving = true
	f.interrupt(f.waitLeader(), func(ctx context.Context, n *Node) {
		_, _ = n.RemoveNode(ctx, string(old.id), RemoveOptions{}) // may well fail
	})
	f.checkProgress()
	f.remove(old)
	f.eventually(time.Minute, "configuration without "+string(old.id), func() bool {
		return !slices.ContainsFunc(f.nodes, func(s *simNode) bool {
			_, member := s.process.Load().clusterView.serverOf(old.id)
			return member
		})
	})
}
