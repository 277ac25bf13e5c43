package cluster

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/testcluster"
)

// securedHosts are hosts whose nodes have certificates.
func securedHosts(t *testing.T, n int) []*host {
	t.Helper()
	ca := newTestCA(t, "nodes")
	hosts := newHosts(t, n, n)
	for _, h := range hosts {
		files := writeNode(t, t.TempDir(), ca.issue(t, nodeTemplate(h.cfg.NodeID)), ca)
		h.cfg.NodeCAFile, h.cfg.NodeCertFile, h.cfg.NodeKeyFile = files.NodeCAFile, files.NodeCertFile, files.NodeKeyFile
	}
	return hosts
}

// TestRecoverBesideTheLiving: a node is not recovered while members that it would leave out answer; neither when that is
// prepared, nor when they are back before it is carried out.
func TestRecoverBesideTheLiving(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	hosts := securedHosts(t, 3)
	_, followers := formed(t, startAll(t, hosts))
	h := homeOf(hosts, followers[0])
	var others []*host
	for _, other := range hosts {
		if other != h {
			others = append(others, other)
		}
	}
	closeNode(t, h.node)

	prepare := func(cfg Config, options RecoveryOptions) ([]LeftOut, error) {
		options.At = time.Now()
		_, leftOut, err := PrepareRecovery(t.Context(), cfg, options)
		return leftOut, err
	}
	_, err := prepare(h.cfg, RecoveryOptions{})
	for _, other := range others {
		wantRefused(t, err, ReasonLivingMembers, other.cfg.NodeID+" at "+other.cfg.RaftAddr+" responds", "Nothing was changed")
	}
	_, err = prepare(Config{DataDir: h.cfg.DataDir}, RecoveryOptions{}) // which does not say how to ask
	wantRefused(t, err, ReasonLivingMembers, "--node-cert-file", "--config")
	leftOut, err := prepare(h.cfg, RecoveryOptions{LookOnly: true})
	if err != nil || len(leftOut) != 2 || !leftOut[0].Living || !leftOut[1].Living {
		t.Errorf("%+v, %v", leftOut, err)
	}
	if _, err := os.Stat(filepath.Join(h.cfg.DataDir, recoveryFile)); err == nil {
		t.Fatal("it was prepared all the same")
	}

	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	if _, _, err := PrepareRecovery(interrupted, h.cfg, RecoveryOptions{At: time.Now()}); !errors.Is(err, context.Canceled) {
		t.Errorf("interrupted while it asked: %v", err)
	}
	if _, err := os.Stat(filepath.Join(h.cfg.DataDir, recoveryFile)); err == nil {
		t.Fatal("it was prepared although nobody could be asked")
	}

	for _, other := range others {
		closeNode(t, other.node)
	}
	if leftOut, err := prepare(h.cfg, RecoveryOptions{}); err != nil || leftOut[0].Living || leftOut[1].Living {
		t.Fatalf("%+v, %v", leftOut, err)
	}
	startAll(t, others)
	for range 2 {
		_, err := Open(t.Context(), h.cfg)
		if r := (*Refusal)(nil); !errors.As(err, &r) || r.Reason != ReasonLivingMembers || !strings.Contains(err.Error(), recoveryFile) {
			t.Fatalf("started as %v", err)
		}
	}
	if err := os.Remove(filepath.Join(h.cfg.DataDir, recoveryFile)); err != nil {
		t.Fatal(err)
	}
	h.start(t)
	formed(t, []*Node{hosts[0].node, hosts[1].node, hosts[2].node})
}

// TestLeftOutReturns: a member that a recovery has left out comes back as it was. It stays alone, says why, and disturbs
// nobody; neither does it end, for the recovered cluster cannot remove it.
func TestLeftOutReturns(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	hosts := newHosts(t, 2, 2)
	nodes := startAll(t, hosts)
	formed(t, nodes)
	for _, n := range nodes {
		closeNode(t, n)
	}
	prepare(t, hosts[0].cfg.DataDir)
	recovered := hosts[0].start(t)
	waitForLeader(t, recovered)
	back := hosts[1].start(t)
	waitFor(t, "it to say why it is alone", func() bool {
		return slices.ContainsFunc(back.Readiness(), func(c Check) bool {
			return c.Name == "leader" && !c.OK && strings.Contains(c.Detail, "was recovered without the other")
		})
	})
	newTenant(t, recovered)
	if got := recovered.Status(); got.Voters != 1 || back.removed.Load() {
		t.Errorf("%+v", got)
	}
}

// TestCheckLeftOut is who counts as living where a member was.
func TestCheckLeftOut(t *testing.T) {
	t.Parallel()
	p := newTestHandshake("n0", "127.0.0.1:1")
	apart := recoveredID(testCluster, []RecoveryPeer{{ID: "n2"}})
	refused := &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	for name, c := range map[string]struct {
		who    hello
		err    error
		living bool
	}{
		"nobody":                              {hello{}, refused, false},
		"a frozen process":                    {hello{}, &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}, true},
		"one that wants TLS":                  {hello{}, errNotOurs, true},
		"a member":                            {hello{NodeID: "n2", ClusterID: testCluster, HasState: true}, nil, true},
		"one that was recovered alone":        {hello{NodeID: "n2", ClusterID: apart, HasState: true}, nil, true},
		"a node of another cluster":           {hello{NodeID: "n2", ClusterID: "c9", HasState: true}, nil, false},
		"one that was emptied and would join": {hello{NodeID: "n2", ClusterID: testCluster}, nil, false},
		"a member that has too many callers":  {hello{NodeID: "n2", ClusterID: testCluster, HasState: true}, &Refusal{Reason: ReasonUnreachable}, true},
		"a node of a cluster of another name": {hello{NodeID: "n2", ClusterID: "c9", HasState: true}, &Refusal{Reason: ReasonOtherCluster}, false},
	} {
		if living, answer := p.checkLeftOut(c.who, c.err); living != c.living || answer == "" {
			t.Errorf("%s: living %t, it %s", name, living, answer)
		}
	}
}
