package harness

import (
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/internal/faults"
	"github.com/syllecta/syllecta/test/testcluster"
)

// AdminToken opens the admin API of every node in these tests.
const AdminToken = "test-admin-token-0123456789"

// Cluster is a set of nodes that know each other's addresses.
type Cluster struct {
	T     testing.TB
	Nodes []*Node
	Keys  []string // API keys of its tenants
}

// NewCluster bootstraps a cluster of count nodes, with extra arguments for each, and waits until all are ready. The cluster
// ends with the test. If the test has failed, it prints the end of each node's log.
func NewCluster(t testing.TB, count int, args ...string) *Cluster {
	t.Helper()
	c := PlanCluster(t, count, args...)
	c.RestartAll()
	return c
}

// NewSteadyCluster is like NewCluster, for a test that an unplanned election would fail. Each node is a session leader
// (setsid), so Linux's autogroup scheduling gives it a share of the processors. Otherwise, the threads of other tests can
// starve a leader for longer than the default election timeout.
func NewSteadyCluster(t testing.TB, count int, args ...string) *Cluster {
	t.Helper()
	c := PlanCluster(t, count, args...)
	for _, n := range c.Nodes {
		n.ownSession = true
	}
	c.RestartAll()
	return c
}

// PlanCluster decides names, ports and arguments, and starts nothing.
func PlanCluster(t testing.TB, count int, args ...string) *Cluster {
	t.Helper()
	all := make([]Ports, count)
	for i := range all {
		all[i] = FreePorts(t)
	}
	return planAt(t, all, args...)
}

// planAt plans a cluster of nodes with these addresses.
func planAt(t testing.TB, all []Ports, args ...string) *Cluster {
	t.Helper()
	dir := t.TempDir()
	common := append([]string{
		"--bootstrap-expect=" + strconv.Itoa(len(all)),
		"--admin-token-file=" + WriteAdminToken(t, dir),
	}, args...)
	c := &Cluster{T: t}
	for i, p := range all {
		c.Nodes = append(c.Nodes, NewNode(t, "node"+strconv.Itoa(i+1), dir, p, common...))
	}
	c.Seed()
	t.Cleanup(c.CleanUp)
	return c
}

// Seed gives each node the current addresses of all nodes. They take effect at the node's next start.
func (c *Cluster) Seed() {
	if len(c.Nodes) == 1 {
		return
	}
	var seeds []string
	for _, n := range c.Nodes {
		seeds = append(seeds, n.Ports.Seed())
	}
	for _, n := range c.Nodes {
		n.Seeds = seeds
	}
}

// PlanOn plans a cluster of nodes on hosts of their own.
func PlanOn(t *testing.T, w *faults.Network, count int, args ...string) *Cluster {
	t.Helper()
	all := make([]Ports, count)
	for i := range all {
		if _, err := w.NewHost(); err != nil {
			t.Fatal(err)
		}
		all[i] = PortsOn(w.Hosts[i])
	}
	c := planAt(t, all, args...)
	for i, n := range c.Nodes {
		n.Host = w.Hosts[i]
		n.Within = w.Hosts[i].Do
	}
	return c
}

// NewClusterOn is like NewCluster, but runs every node on a host of its own in the network w.
func NewClusterOn(t *testing.T, w *faults.Network, count int, args ...string) *Cluster {
	t.Helper()
	c := PlanOn(t, w, count, append([]string{"--allow-public-plaintext"}, args...)...)
	c.RestartAll()
	return c
}

// WriteAdminToken writes AdminToken to a file in dir, and returns its path.
func WriteAdminToken(t testing.TB, dir string) string {
	t.Helper()
	path := filepath.Join(dir, "admin-token")
	if err := os.WriteFile(path, []byte(AdminToken+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// KillAll ends every process at once, as a power loss would.
func (c *Cluster) KillAll() {
	var gone sync.WaitGroup
	for _, n := range c.Nodes {
		if n.Process != nil {
			gone.Go(n.Process.Kill)
		}
	}
	gone.Wait()
}

// RestartAll starts the nodes whose process is gone, and waits until all are ready.
func (c *Cluster) RestartAll() {
	c.T.Helper()
	for _, n := range c.Nodes {
		if !n.Running() {
			n.Start()
		}
	}
	for _, n := range c.Nodes {
		n.WaitReady()
	}
}

// CleanUp kills the nodes, and fails the test if a log holds a secret.
func (c *Cluster) CleanUp() {
	c.KillAll()
	for _, n := range c.Nodes {
		for _, secret := range append([]string{AdminToken}, c.Keys...) {
			if strings.Contains(n.LogText(), secret) {
				c.T.Errorf("the log of %s holds a secret: %s", n.Name, secret)
			}
		}
	}
	if c.T.Failed() {
		c.T.Log(c.LogTails())
	}
}

func (c *Cluster) LogTails() string {
	var b strings.Builder
	for _, n := range c.Nodes {
		b.WriteString("--- end of the log of " + n.Name + "\n" + n.LogTail() + "\n")
	}
	return b.String()
}

// LogsBetween returns the lines that the nodes printed between from and to. It compares only the time of day, so both times
// must be less than a day ago.
func (c *Cluster) LogsBetween(from, to time.Time) string {
	const stamp = "15:04:05.000" // how a line begins, in UTC
	first := from.UTC().Format(stamp)
	last := to.UTC().Format(stamp)
	var b strings.Builder
	for _, n := range c.Nodes {
		for line := range strings.Lines(n.LogText()) {
			if at := line[:min(len(stamp), len(line))]; at >= first && at <= last {
				b.WriteString(n.Name + " " + line)
			}
		}
	}
	return b.String()
}

// CurrentLeader returns the node whose own status says that it is the leader, or nil if there is none. If two nodes say so,
// it returns the one with the higher term.
func (c *Cluster) CurrentLeader() *Node {
	leads := make([]Status, len(c.Nodes))
	var asking sync.WaitGroup
	for i, n := range c.Nodes {
		if !n.Running() || n.Frozen {
			continue
		}
		asking.Go(func() {
			if s, err := n.Status(); err == nil && s.Role == "leader" && s.LeaderID == s.NodeID {
				leads[i] = s
			}
		})
	}
	asking.Wait()
	var leader *Node
	var term uint64
	for i, s := range leads {
		if s.Term > term {
			leader = c.Nodes[i]
			term = s.Term
		}
	}
	return leader
}

// Leader waits until there is a leader, and returns it.
func (c *Cluster) Leader() *Node {
	c.T.Helper()
	var leader *Node
	testcluster.Eventually(c.T, "a node leads", func() bool {
		leader = c.CurrentLeader()
		return leader != nil
	}, c.LogTails)
	return leader
}

// Followers waits until there is a leader and returns the others.
func (c *Cluster) Followers() []*Node {
	c.T.Helper()
	leader := c.Leader()
	var others []*Node
	for _, n := range c.Nodes {
		if n != leader {
			others = append(others, n)
		}
	}
	return others
}

// WaitStaleReads waits until every node serves stale reads. For that a node must know how old its state is, which it learns
// when it hears from the leader.
func (c *Cluster) WaitStaleReads(key string) {
	c.T.Helper()
	for _, n := range c.Nodes {
		testcluster.Eventually(c.T, n.Name+" serves stale reads", func() bool {
			return NewClient(n.URL(), key).GetStale("any", "any").Outcome == OK
		}, c.LogTails)
	}
}

// WaitConverged waits until all nodes have applied the same entries, and fails the test if their states then differ. The
// test must not send writes meanwhile.
func (c *Cluster) WaitConverged() Status {
	c.T.Helper()
	var all []Status
	testcluster.Eventually(c.T, "all nodes have applied the same index", func() bool {
		all = all[:0]
		for _, n := range c.Nodes {
			s, err := n.Status()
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
	}, c.LogTails)
	for _, s := range all {
		if s.Digest != all[0].Digest || s.Records != all[0].Records || s.Locks != all[0].Locks {
			c.T.Fatalf("states differ at index %d:\n%+v\n%+v", s.AppliedIndex, s, all[0])
		}
	}
	return all[0]
}

// Term returns the term that the cluster is in.
func (c *Cluster) Term() (term uint64) {
	c.T.Helper()
	testcluster.Eventually(c.T, "the leader tells its term", func() bool {
		s, err := c.Leader().Status()
		term = s.Term
		return err == nil
	}, c.LogTails)
	return term
}

// MakeLeader transfers the leadership to n, and waits until n leads.
func (c *Cluster) MakeLeader(n *Node) {
	c.T.Helper()
	var last Answer
	testcluster.Eventually(c.T, n.Name+" leads", func() bool {
		if c.Leader() == n {
			return true
		}
		last = NewClient(c.Leader().URL(), AdminToken).Following().Call(http.MethodPost, "/v1/admin/leader",
			Encode(map[string]any{"nodeId": n.Name}))
		return c.Leader() == n
	}, func() string { return "the last transfer got " + last.String() })
}
