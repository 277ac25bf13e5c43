package cluster

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/syllecta/syllecta/test/testcluster"
)

// The log has a second copy of each result. A quiet node drops it, except for what a member that is away still needs.
func TestRenewalKeepsOnlyTheLogThatAMemberNeeds(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	leader, followers := newCluster(t)
	tenant := newTenant(t, leader)
	saveRandom(t, leader, tenant, "old", worthRenewing>>16+1)
	saved := leader.applied.get()
	waitFor(t, "all to have applied them", func() bool { return leader.neededLog() >= saved })
	away := followers[0]
	if err := away.Shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}
	saveRandom(t, leader, tenant, "new", 3)
	var first uint64
	waitFor(t, "the old log to go", func() bool {
		err := leader.renewSnapshot(true)
		first, _ = leader.logs.FirstIndex()
		return err == nil && first >= saved
	})
	if last := away.applied.get(); first > last {
		t.Errorf("the log begins at %d, and a member has applied only %d", first, last)
	}
}

func TestFullNodeIsReadyUnlessOthersHaveRoom(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	_, followers := newCluster(t)
	for n, ready := range map[*Node]bool{waitForLeader(t, openNode(t, Config{BootstrapExpect: 1})): true, followers[0]: false} {
		waitFor(t, fmt.Sprint("a full node whose readiness is ", ready), func() bool {
			n.disk.full.Store(true) // until the node looks again
			c := n.checkDisk()
			return c.OK == ready && c.Detail != ""
		})
	}
}

func TestAdviceIsSafeIfAllNodesFollowIt(t *testing.T) {
	t.Parallel()
	for cause, want := range map[error]string{
		fmt.Errorf("flush: %w", syscall.ENOSPC): "keep the data directory, free or add disk space",
		errors.New("a table is damaged"):        "only if a majority of the other nodes is healthy",
	} {
		var got error
		s := &State{clusterView: new(clusterView), onFailure: func(err error) { got = err }}
		if s.fail(cause); !strings.Contains(got.Error(), want) || strings.Contains(got.Error(), "empty") {
			t.Errorf("%v, want %q", got, want)
		}
	}
}
