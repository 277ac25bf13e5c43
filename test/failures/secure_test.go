package failures

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/internal/faults"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestSecure runs a cluster as it should be run: certificates between the nodes, a key for gossip and HTTPS for the
// clients, on addresses that others can reach, and without a word that this is dangerous.
func TestSecure(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	s := newSecureCluster(t)
	b := &book{c: s.Cluster, key: s.NewTenant("secure", 0).Key}
	b.write(t, 3)
	b.check(t)
	leader := s.Leader()
	leader.Kill()
	b.write(t, 1)
	leader.Restart()
	b.check(t)

	t.Run("rejected peers", func(t *testing.T) { testRejectedPeers(t, s, b) })
	t.Run("rejected gossip", func(t *testing.T) { testRejectedGossip(t, s, b) })
	t.Run("nodes that do not belong", func(t *testing.T) { testUnwantedNodes(t, s, b) })
	t.Run("flood", func(t *testing.T) { testFlood(t, s, b) })
	t.Run("gossip key rotation", func(t *testing.T) { testGossipRotation(t, s, b) })
	t.Run("certificate rotation", func(t *testing.T) { testCertificateRotation(t, s, b) })
}

// secureCluster is a cluster whose wires are protected, on a network with one more host, which is not part of it.
type secureCluster struct {
	*harness.Cluster
	net      *faults.Network
	outsider *faults.Host
	tls      string // directory with what `syllecta tls init` made for it
}

func newSecureCluster(t *testing.T) *secureCluster {
	t.Helper()
	w := faults.NewNetwork(t)
	s := &secureCluster{Cluster: harness.PlanOn(t, w, 3), net: w, tls: filepath.Join(t.TempDir(), "tls")}
	var err error
	if s.outsider, err = w.NewHost(); err != nil {
		t.Fatal(err)
	}
	makeTLS(t, s.tls, s.Nodes)
	for _, n := range s.Nodes {
		n.SecureWith(t, s.tls)
	}
	s.RestartAll()
	return s
}

// makeTLS has the binary make a CA, and certificates for nodes.
func makeTLS(t *testing.T, dir string, nodes []*harness.Node) {
	t.Helper()
	args := []string{"tls", "init", "--dir=" + dir}
	for _, n := range nodes {
		args = append(args, n.Name+"="+n.Host.IP.String())
	}
	harness.RunBinary(t, args...)
}

// awaitLogged waits until a node has said something since that much of its log.
func awaitLogged(n *harness.Node, t *testing.T, since int, words string) {
	t.Helper()
	testcluster.Eventually(t, n.Name+" says: "+words, func() bool {
		text := n.LogText()
		return strings.Contains(text[min(since, len(text)):], words)
	}, n.LogTail)
}

// floodConnections are kept open to each port of each node, and floodFor is how long.
const (
	floodConnections = 100
	floodFor         = 2 * time.Second
	// floodAgain is the pause before a connection that was refused is tried again.
	floodAgain = 500 * time.Millisecond
)

// testFlood opens a great many connections from one host that say nothing, and others whenever one is closed. Clients
// and nodes go on, and a node that is restarted meanwhile comes back.
func testFlood(t *testing.T, s *secureCluster, b *book) {
	ctx, stop := context.WithCancel(t.Context())
	var flood sync.WaitGroup
	defer flood.Wait()
	defer stop()
	for _, n := range s.Nodes {
		for _, address := range []string{n.Ports.HTTP, n.Ports.Raft, n.Ports.Gossip} {
			for range floodConnections {
				flood.Go(func() { occupy(ctx, s.outsider, address) })
			}
		}
	}
	var took stopwatch
	for end := time.Now().Add(floodFor); time.Now().Before(end); {
		start := time.Now()
		n := s.Nodes[took.times%len(s.Nodes)]
		a := harness.NewClient(n.URL(), b.key).Following().Claim(harness.ClaimRequest{Scope: "flood", Key: fmt.Sprint(took.times)})
		if took.add(time.Since(start)); !a.Locked {
			t.Errorf("a claim through %s: %v", n.Name, a.Answer)
		}
	}
	t.Logf("%d idle connections to each of 9 ports: claims were granted %s", floodConnections, &took)
	follower := s.Followers()[0]
	follower.Kill()
	start := time.Now()
	follower.Restart()
	t.Logf("%s was ready %s after its start", follower.Name, time.Since(start).Round(time.Millisecond))
	b.check(t)
}

// occupy holds a connection to an address and says nothing, again and again until ctx ends.
func occupy(ctx context.Context, from *faults.Host, address string) {
	for ctx.Err() == nil {
		conn, err := dialFrom(ctx, from, address)
		if err == nil {
			ended := context.AfterFunc(ctx, func() { conn.Close() })
			_, _ = conn.Read(make([]byte, 1)) // until the other side has had enough
			ended()
			conn.Close()
		}
		select {
		case <-ctx.Done():
		case <-time.After(floodAgain):
		}
	}
}
