package failures

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// survey is what `syllecta recover --json` says.
type survey struct {
	NodeID    string `json:"nodeId"`
	ClusterID string `json:"clusterId"`
	LastTerm  uint64 `json:"lastTerm"`
	LastIndex uint64 `json:"lastIndex"`
	Epoch     uint64 `json:"epoch"`
	NewEpoch  uint64 `json:"newEpoch"`
	Records   int    `json:"records"`
	Prepared  bool   `json:"prepared"`
	Members   []struct {
		ID    string `json:"id"`
		Voter bool   `json:"voter"`
	} `json:"members"`
}

// runRecover runs the verb on the node's directory.
func runRecover(n *harness.Node, args ...string) (text string, err error) {
	cmd := exec.Command(harness.Binary(), append([]string{"recover", "--data-dir", n.Dir}, args...)...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// surveyOf looks, and changes nothing unless the arguments say so.
func surveyOf(n *harness.Node, args ...string) (s survey) {
	n.T.Helper()
	out, err := runRecover(n, append([]string{"--json"}, args...)...)
	if err == nil {
		err = json.Unmarshal([]byte(out), &s)
	}
	if err != nil {
		n.T.Fatalf("recover on %s: %v\n%s", n.Name, err, out)
	}
	return s
}

// recoverScope is that of the records that are written before the majority is lost.
const recoverScope = "recover"

// fence claims a key that is claimed only once, and returns the fence.
func (f *trial) fence(n *harness.Node, key string) uint64 {
	f.t.Helper()
	a := harness.NewClient(n.URL(), f.apiKey).Following().Claim(harness.ClaimRequest{Scope: recoverScope, Key: key})
	if !a.Locked {
		f.t.Fatalf("claim of %s through %s: %v", key, n.Name, a.Answer)
	}
	return a.Fence
}

// verifyRecovered wants everything acknowledged before to be there, and new fences to be above every earlier one.
func (f *trial) verifyRecovered(through *harness.Node, highest uint64) {
	f.t.Helper()
	fence := f.fence(through, "after")
	if fence <= highest || fence>>40 != highest>>40+1 {
		f.t.Errorf("fence %d of epoch %d after %d of epoch %d", fence, fence>>40, highest, highest>>40)
	}
	f.t.Logf("fence %d of epoch %d, before it was %d of epoch %d", fence, fence>>40, highest, highest>>40)
	if err := f.pulse.verify(); err != nil {
		f.t.Error(err)
	}
	f.t.Log(f.pulse)
	v := harness.NewClient(through.URL(), f.apiKey).Following().Get(recoverScope, "held")
	if v.State != "locked" {
		f.t.Errorf("a lock that was held: %v", v.Answer)
	}
}

// TestRecover is the drill for the worst day: of three nodes, two are destroyed for good under load. What the third one
// has goes on as a cluster of one, which new nodes join.
func TestRecover(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	c := harness.NewCluster(t, 3, "--snapshot-threshold=100", "--promote-after=500ms")
	f := newTrial(t, c)
	stop := f.work(0)
	defer stop()
	f.awaitAcks(2 * acksBetween)
	survivor := c.Leader() // it has everything that was acknowledged
	highest := f.fence(survivor, "held")
	lost := c.Followers()[0].Name
	f.destroyOthers(survivor)
	f.checkNoLeader(survivor)
	stop()

	if text, err := runRecover(survivor, "--yes"); err == nil || !strings.Contains(text, "another process is using") {
		t.Errorf("recover of a node that runs: %v\n%s", err, text)
	}
	survivor.Kill()
	found := surveyOf(survivor)
	if found.NodeID != survivor.Name || len(found.Members) != 3 || found.Epoch != highest>>40 || found.Prepared ||
		found.Records < len(f.pulse.stored) {
		t.Errorf("%+v", found)
	}
	text, err := runRecover(survivor)
	if err != nil || !strings.Contains(text, "Nothing was changed") {
		t.Errorf("%v\n%s", err, text)
	}
	t.Logf("syllecta recover says:\n%s", text)
	if done := surveyOf(survivor, "--yes"); !done.Prepared || done.LastIndex != found.LastIndex {
		t.Errorf("%+v, before it was %+v", done, found)
	}

	c.Nodes = []*harness.Node{survivor}
	c.Seed()
	began := time.Now()
	survivor.Restart()
	t.Logf("ready %s after the start", time.Since(began).Round(time.Millisecond))
	f.verifyRecovered(survivor, highest)

	survivor.Kill() // nothing of it is undone by a restart
	survivor.Restart()
	if fence := f.fence(survivor, "later"); fence>>40 != highest>>40+1 {
		t.Errorf("fence %d of epoch %d after a restart", fence, fence>>40)
	}
	if err := f.pulse.verify(); err != nil {
		t.Error(err)
	}
	f.refill(survivor)
	f.refuseLost(survivor, lost)
}

// refill has two new machines join with empty disks and new ids, until the cluster does without the survivor.
func (f *trial) refill(survivor *harness.Node) {
	f.t.Helper()
	for _, name := range []string{"node4", "node5"} {
		n := harness.NewNode(f.t, name, filepath.Dir(survivor.Dir), harness.FreePorts(f.t),
			append(slices.Clone(survivor.Args), "--bootstrap-expect=0")...)
		n.Seeds = []string{survivor.Ports.Seed()}
		f.c.Nodes = append(f.c.Nodes, n)
	}
	began := time.Now()
	f.c.RestartAll()
	testcluster.Eventually(f.t, "the new nodes vote", func() bool {
		return survivor.Metric("syllecta_raft_voters") == 3
	}, f.c.LogTails)
	f.t.Logf("three voters %s after the start of two empty nodes", time.Since(began).Round(time.Millisecond))
	f.c.WaitConverged()
	survivor.Kill()
	f.fence(f.c.Leader(), "without the survivor")
	if err := f.pulse.verify(); err != nil {
		f.t.Error(err)
	}
	survivor.Restart()
	f.c.WaitConverged()
}

// refuseLost wants a node that was left out to stay out, also with an empty disk.
func (f *trial) refuseLost(survivor *harness.Node, name string) {
	f.t.Helper()
	lost := harness.NewNode(f.t, name, filepath.Dir(survivor.Dir), harness.FreePorts(f.t),
		append(slices.Clone(survivor.Args), "--bootstrap-expect=0")...)
	lost.Seeds = []string{survivor.Ports.Seed()}
	lost.Start()
	defer lost.Kill()
	testcluster.Eventually(f.t, lost.Name+" is told that its id is never used again", func() bool {
		return strings.Contains(lost.LogText(), "id cannot be reused")
	}, lost.LogTail)
	if voters := survivor.Metric("syllecta_raft_voters"); voters != 3 {
		f.t.Errorf("%v voters", voters)
	}
}

// destroyOthers kills all other nodes at once, under load, and their disks with them.
func (f *trial) destroyOthers(survivor *harness.Node) {
	f.t.Helper()
	for _, n := range f.c.Nodes {
		if n == survivor {
			continue
		}
		n.Kill()
		if err := os.RemoveAll(n.Dir); err != nil {
			f.t.Fatal(err)
		}
	}
}

// checkNoLeader wants claims to be answered with 503 no_leader, and tells how fast.
func (f *trial) checkNoLeader(n *harness.Node) {
	f.t.Helper()
	var took time.Duration
	testcluster.Eventually(f.t, "claims are refused", func() bool {
		began := time.Now()
		a := harness.NewClient(n.URL(), f.apiKey).Claim(harness.ClaimRequest{Scope: recoverScope, Key: "refused"})
		took = time.Since(began)
		return a.Status == http.StatusServiceUnavailable && a.Code == "no_leader"
	})
	f.t.Logf("503 no_leader after %s", took.Round(time.Millisecond))
}

// TestRecoverTwo recovers two of five nodes with the same list of peers, so that they go on as a cluster of two. The
// one that had more leads.
func TestRecoverTwo(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	c := harness.NewCluster(t, 5, "--snapshot-threshold=150")
	f := newTrial(t, c)
	stop := f.work(0)
	defer stop()
	f.awaitAcks(2 * acksBetween)
	behind := c.Followers()[0]
	behind.Kill()
	f.awaitAcks(acksBetween)
	ahead := c.Leader()
	highest := f.fence(ahead, "held")
	stop()
	c.KillAll()
	lost := []*harness.Node{}
	survivors := []*harness.Node{ahead, behind}
	for _, n := range c.Nodes {
		if n != ahead && n != behind {
			lost = append(lost, n)
		}
	}
	for _, n := range lost {
		if err := os.RemoveAll(n.Dir); err != nil {
			t.Fatal(err)
		}
	}

	var peers []string
	for _, n := range survivors {
		peers = append(peers, fmt.Sprintf("--peer=%s=%s", n.Name, n.Ports.Raft))
	}
	first, second := surveyOf(ahead), surveyOf(behind)
	if first.LastIndex <= second.LastIndex {
		t.Errorf("ahead: %+v, behind: %+v", first, second)
	}
	t.Logf("one log ends at index %d of term %d, the other at %d of %d",
		first.LastIndex, first.LastTerm, second.LastIndex, second.LastTerm)
	for _, n := range survivors {
		surveyOf(n, append(peers, "--yes")...)
	}
	c.Nodes = survivors
	c.Seed()
	c.RestartAll()
	if leader := c.Leader(); leader != ahead {
		t.Errorf("%s leads, which has less than %s", leader.Name, ahead.Name)
	}
	f.verifyRecovered(behind, highest)
	c.WaitConverged()
	for _, n := range survivors {
		if _, err := os.Stat(filepath.Join(n.Dir, "peers.applied.json")); err != nil {
			t.Error(err)
		}
	}
}
