package cluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime/pprof"
	"slices"
	"testing"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

var freeAddr = testcluster.FreeAddress

// openNode starts a node on real files and sockets.
func openNode(t testing.TB, cfg Config) *Node {
	t.Helper()
	if cfg.DataDir == "" {
		cfg.DataDir = t.TempDir()
	}
	if cfg.RaftAddr == "" {
		cfg.RaftAddr = freeAddr(t)
	}
	if cfg.HTTPURL == "" {
		cfg.HTTPURL = "http://" + cfg.RaftAddr
	}
	if cfg.LogStore == "" {
		cfg.LogStore = *logStoreFlag
	}
	if cfg.segmentBytes == 0 {
		cfg.segmentBytes = testSegmentBytes
	}
	if cfg.RaftMultiplier == 0 { // many nodes share few processors, and a leader is to stay one
		cfg.RaftMultiplier = 3
	}
	n, err := Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeNode(t, n) })
	return n
}

func closeNode(t testing.TB, n *Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := n.Shutdown(ctx); err != nil {
		_ = pprof.Lookup("goroutine").WriteTo(os.Stderr, 2) // what it hangs on
		t.Error(err)
	}
}

// closeForCopy also waits for the removal of the live rows, which goes on after Shutdown if Pebble is slow to close.
func closeForCopy(t testing.TB, n *Node, dir string) {
	t.Helper()
	closeNode(t, n)
	waitFor(t, "no live rows", func() bool { left, _ := os.ReadDir(filepath.Join(dir, liveRowsDir)); return len(left) == 0 })
}

func waitForLeader(t testing.TB, nodes ...*Node) *Node {
	t.Helper()
	leader := -1
	waitFor(t, "a leader", func() bool { leader = slices.IndexFunc(nodes, (*Node).IsLeader); return leader >= 0 })
	return nodes[leader]
}

// newTenant creates a tenant and returns its id.
func newTenant(t testing.TB, n *Node) fsm.TenantID {
	t.Helper()
	return mustPropose(t, n, fsm.CreateTenant{PublicID: "ten_1", Slug: "demo"}).Tenant.ID
}

func claim(id fsm.RecordID, owner string) fsm.Claim {
	return fsm.Claim{ID: id, Owner: owner, Token: tokenOf(owner), LeaseMs: 60_000, TTLMs: 86_400_000}
}

func TestSingleNode(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := openNode(t, Config{BootstrapExpect: 1, DataDir: dir})
	waitForLeader(t, n)
	tenant := newTenant(t, n)
	id := fsm.RecordID{Tenant: tenant, Scope: "orders", Key: "1"}
	results, receipt, err := n.Propose(t.Context(), Call{Command: claim(id, "a")})
	assert.Must(t, err)
	assert.MustEqual(t, "outcome of the claim", results[0].Outcome, fsm.Granted)
	assert.MustNotEqual(t, "receipt's index", receipt.Index, 0)
	assert.MustNotEqual(t, "receipt's term", receipt.Term, 0)
	v, _, err := n.Read(t.Context(), id)
	if err != nil || v.State != fsm.StateLocked {
		t.Fatalf("read: %+v %v", v, err)
	}
	closeNode(t, n)

	again := openNode(t, Config{BootstrapExpect: 1, DataDir: dir})
	waitForLeader(t, again)
	if v, _, err := again.Read(t.Context(), id); err != nil || v.State != fsm.StateLocked {
		t.Fatalf("read after a restart: %+v %v", v, err)
	}
}

func TestThreeNodesBootstrapByGossip(t *testing.T) {
	t.Parallel()
	var nodes []*Node
	var seeds []string
	for i := range 3 {
		at := freeAddr(t)
		nodes = append(nodes, openNode(t, Config{
			NodeID: fmt.Sprintf("n%d", i), BootstrapExpect: 3, RaftAddr: at, GossipAddr: freeAddr(t), Join: seeds,
		}))
		seeds = append(seeds, at)
	}
	leader := waitForLeader(t, nodes...)
	tenant := newTenant(t, leader)
	for _, n := range nodes {
		if err := n.CatchUp(t.Context()); err != nil {
			t.Fatal(err)
		}
		if n.Directory().Tenant(tenant) == nil {
			t.Fatalf("%s does not know the tenant after catching up", n.ID())
		}
		if p, ok := n.WaitLeader(t.Context()); !ok || p.ID != leader.ID() {
			t.Fatalf("%s takes %+v for the leader", n.ID(), p)
		}
		for _, c := range n.Readiness() {
			if !c.OK {
				t.Errorf("%s: %s is not ready: %s", n.ID(), c.Name, c.Detail)
			}
		}
	}
}
