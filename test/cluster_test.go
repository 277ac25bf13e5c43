package test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/internal/faults"
)

// adminToken opens the admin API of every node in these tests.
const adminToken = "test-admin-token-0123456789"

// cluster is some nodes that know of each other.
type cluster struct {
	t     testing.TB
	nodes []*node
	keys  []string // API keys of its tenants
}

// newCluster bootstraps a cluster of that many nodes, with extra arguments for each, and waits until all are ready. It ends
// with the test, and shows the ends of the logs if the test has failed.
func newCluster(t testing.TB, count int, args ...string) *cluster {
	t.Helper()
	c := planCluster(t, count, args...)
	c.restartAll()
	return c
}

// planCluster decides names, ports and arguments, and starts nothing.
func planCluster(t testing.TB, count int, args ...string) *cluster {
	t.Helper()
	all := make([]ports, count)
	for i := range all {
		all[i] = freePorts(t)
	}
	return planAt(t, all, args...)
}

// planAt plans a cluster of nodes with these addresses.
func planAt(t testing.TB, all []ports, args ...string) *cluster {
	t.Helper()
	dir := t.TempDir()
	common := append([]string{
		"--bootstrap-expect=" + strconv.Itoa(len(all)),
		"--admin-token-file=" + writeAdminToken(t, dir),
	}, args...)
	c := &cluster{t: t}
	for i, p := range all {
		c.nodes = append(c.nodes, newNode(t, "node"+strconv.Itoa(i+1), dir, p, common...))
	}
	c.seed()
	t.Cleanup(c.cleanUp)
	return c
}

// seed tells the nodes' next processes where the others are now.
func (c *cluster) seed() {
	if len(c.nodes) == 1 {
		return
	}
	var seeds []string
	for _, n := range c.nodes {
		seeds = append(seeds, n.ports.seed())
	}
	for _, n := range c.nodes {
		n.seeds = seeds
	}
}

// planOn plans a cluster of nodes on hosts of their own.
func planOn(t *testing.T, w *faults.Network, count int, args ...string) *cluster {
	t.Helper()
	all := make([]ports, count)
	for i := range all {
		if _, err := w.NewHost(); err != nil {
			t.Fatal(err)
		}
		all[i] = portsOn(w.Hosts[i])
	}
	c := planAt(t, all, args...)
	for i, n := range c.nodes {
		n.host, n.within = w.Hosts[i], w.Hosts[i].Do
	}
	return c
}

// newClusterOn is newCluster with every node on a host of its own.
func newClusterOn(t *testing.T, w *faults.Network, count int, args ...string) *cluster {
	t.Helper()
	c := planOn(t, w, count, append([]string{"--allow-public-plaintext"}, args...)...)
	c.restartAll()
	return c
}

func writeAdminToken(t testing.TB, dir string) string {
	t.Helper()
	path := filepath.Join(dir, "admin-token")
	if err := os.WriteFile(path, []byte(adminToken+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// killAll ends every process at once, as a power loss would.
func (c *cluster) killAll() {
	var gone sync.WaitGroup
	for _, n := range c.nodes {
		if n.process != nil {
			gone.Go(n.process.Kill)
		}
	}
	gone.Wait()
}

// restartAll starts the nodes whose process is gone, and waits until all are ready.
func (c *cluster) restartAll() {
	c.t.Helper()
	for _, n := range c.nodes {
		if !n.running() {
			n.start()
		}
	}
	for _, n := range c.nodes {
		n.waitReady()
	}
}

func (c *cluster) cleanUp() {
	c.killAll()
	for _, n := range c.nodes {
		for _, secret := range append([]string{adminToken}, c.keys...) {
			if strings.Contains(n.logText(), secret) {
				c.t.Errorf("the log of %s holds a secret: %s", n.name, secret)
			}
		}
	}
	if c.t.Failed() {
		c.t.Log(c.logTails())
	}
}

func (c *cluster) logTails() string {
	var b strings.Builder
	for _, n := range c.nodes {
		b.WriteString("--- end of the log of " + n.name + "\n" + n.logTail() + "\n")
	}
	return b.String()
}

// logsBetween is what the nodes printed in a span of time, at most a day ago.
func (c *cluster) logsBetween(from, to time.Time) string {
	const stamp = "15:04:05.000" // how a line begins, in UTC
	first, last := from.UTC().Format(stamp), to.UTC().Format(stamp)
	var b strings.Builder
	for _, n := range c.nodes {
		for line := range strings.Lines(n.logText()) {
			if at := line[:min(len(stamp), len(line))]; at >= first && at <= last {
				b.WriteString(n.name + " " + line)
			}
		}
	}
	return b.String()
}

// currentLeader returns the node that leads and is ready to, by its own word; of two, the one elected later. It is nil
// if none does.
func (c *cluster) currentLeader() *node {
	leads := make([]status, len(c.nodes))
	var asking sync.WaitGroup
	for i, n := range c.nodes {
		if !n.running() || n.frozen {
			continue
		}
		asking.Go(func() {
			if s, err := n.status(); err == nil && s.Role == "leader" && s.LeaderID == s.NodeID {
				leads[i] = s
			}
		})
	}
	asking.Wait()
	var leader *node
	var term uint64
	for i, s := range leads {
		if s.Term > term {
			leader, term = c.nodes[i], s.Term
		}
	}
	return leader
}

// leader waits until there is one.
func (c *cluster) leader() *node {
	c.t.Helper()
	var leader *node
	eventually(c.t, "a node leads", func() bool {
		leader = c.currentLeader()
		return leader != nil
	}, c.logTails)
	return leader
}

// followers waits until there is a leader and returns the others.
func (c *cluster) followers() []*node {
	c.t.Helper()
	leader := c.leader()
	var others []*node
	for _, n := range c.nodes {
		if n != leader {
			others = append(others, n)
		}
	}
	return others
}

// waitStaleReads waits until every node knows how old its state is, as it does once it has heard from the leader.
func (c *cluster) waitStaleReads(key string) {
	c.t.Helper()
	for _, n := range c.nodes {
		eventually(c.t, n.name+" serves stale reads", func() bool {
			return newClient(n.url(), key).getStale("any", "any").outcome == ok
		}, c.logTails)
	}
}

// waitConverged waits until all nodes have applied the same entries, and fails if their states differ then. There must
// be no load.
func (c *cluster) waitConverged() status {
	c.t.Helper()
	var all []status
	eventually(c.t, "all nodes have applied the same index", func() bool {
		all = all[:0]
		for _, n := range c.nodes {
			s, err := n.status()
			if err != nil {
				return false
			}
			all = append(all, s)
		}
		for _, s := range all {
			if s.AppliedIndex != all[0].AppliedIndex {
				return false
			}
		}
		return true
	}, c.logTails)
	for _, s := range all {
		if s.Digest != all[0].Digest || s.Records != all[0].Records || s.Locks != all[0].Locks {
			c.t.Fatalf("states differ at index %d:\n%+v\n%+v", s.AppliedIndex, s, all[0])
		}
	}
	return all[0]
}
