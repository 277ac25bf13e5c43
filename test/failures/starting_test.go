package failures

import (
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestStartingNodes records a healthy cluster's response to one request of every kind, and repeats those requests at nodes that
// have only just opened their ports. A starting node may redirect, return 503 or drop the connection, but each request must
// finally get the recorded response. Keys, plans, sources and sessions have changed since the nodes' last snapshot.
func TestStartingNodes(t *testing.T) {
	testcluster.Long(t)
	testcluster.Faults(t)
	t.Parallel()
	for _, c := range []struct {
		name, followers string
		hasSnapshot     bool
	}{
		{"with a snapshot", "redirect", true},
		{"without a snapshot", "forward", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			checkStartingNodes(t, "--followers="+c.followers, c.hasSnapshot)
		})
	}
}

func checkStartingNodes(t *testing.T, followers string, hasSnapshot bool) {
	args := []string{followers, "--callback-allow-listeners", "--kek-file=" + harness.WriteKEK(t)}
	c := harness.PlanCluster(t, 3, args...)
	for _, n := range c.Nodes {
		n.Ports.Redis = testcluster.FreeAddress(t)
	}
	s := &shop{t: t, cluster: c}
	if hasSnapshot {
		withFrequentSnapshots(c, func() {
			s.open()
			c.AwaitCheckpoints(t, s.revokedKey)
		})
	} else {
		c.RestartAll()
		s.open()
	}
	snapshot := harness.NewestSnapshot(t, c.Nodes[0])
	assert.Equal(t, "has a snapshot", snapshot != "", hasSnapshot)
	s.change()

	probes := s.probes()
	recordResponses(t, c, probes)

	follower := c.Followers()[0]
	follower.Kill()
	follower.Start()
	judgeStart(t, "a follower restarts", probes, follower)

	c.KillAll()
	for _, n := range c.Nodes {
		n.Start()
	}
	judgeStart(t, "all nodes restart", probes, c.Nodes...)

	redis := testcluster.FreeAddress(t)
	newcomer := planNewcomer(c, "node4", c.Nodes[0].Seeds, append(args, "--redis-addr="+redis)...)
	newcomer.Ports.Redis = redis
	judgeStart(t, "a node joins", probes, newcomer)
	assert.Equal(t, "the last snapshot", harness.NewestSnapshot(t, c.Nodes[0]), snapshot)
}

// withFrequentSnapshots starts the cluster, and lets it take snapshots only while f runs.
func withFrequentSnapshots(c *harness.Cluster, f func()) {
	usual := c.Nodes[0].Args
	for _, n := range c.Nodes {
		n.Args = append(slices.Clone(usual), frequentSnapshots)
	}
	c.RestartAll()
	f()
	c.KillAll()
	for _, n := range c.Nodes {
		n.Args = usual
	}
	c.RestartAll()
}

// probe is a request that can be repeated with the same response.
type probe struct {
	name string
	// send returns the essence of the response, or undecided.
	send func(*harness.Node) string
	// want is the essence of a healthy cluster's response. If it is "", recordResponses fills it in.
	want string
}

// undecided is the essence of a 503 or a failed connection. The client repeats such a request.
const undecided = "undecided"

// decide repeats the probe until it gets a final response, and returns undecided if the cluster makes no progress.
func (p *probe) decide(n *harness.Node) (got string) {
	testcluster.Holds(func() bool {
		got = p.send(n)
		return got != undecided
	})
	return got
}

// recordResponses sends each probe to the leader twice, because the first request may create what later ones find.
func recordResponses(t *testing.T, c *harness.Cluster, probes []probe) {
	t.Helper()
	leader := c.Leader()
	for i := range probes {
		probes[i].decide(leader)
	}
	for i := range probes {
		p := &probes[i]
		got := p.decide(leader)
		t.Logf("%s: %s", p.name, got)
		if got == undecided || p.want != "" && got != p.want {
			t.Fatalf("%s at a healthy leader: got %s, want %q", p.name, got, p.want)
		}
		p.want = got
	}
}

// judgeStart sends all probes to the nodes as soon as their ports are open.
func judgeStart(t *testing.T, situation string, probes []probe, nodes ...*harness.Node) {
	t.Helper()
	var all sync.WaitGroup
	for _, n := range nodes {
		all.Go(func() {
			testcluster.Holds(func() bool { return accepts(n.Ports.HTTP) })
			for _, p := range probes {
				all.Go(func() {
					if got := p.decide(n); got != p.want {
						t.Errorf("%s: %s at %s: got %s, want %s", situation, p.name, n.Name, got, p.want)
					}
				})
			}
		})
	}
	all.Wait()
	for _, n := range nodes {
		n.WaitReady()
	}
}

func accepts(address string) bool {
	conn, err := net.DialTimeout("tcp", address, time.Second)
	if err == nil {
		conn.Close()
	}
	return err == nil
}

// TestLoneNodeCanBeExamined checks the requests that must work at a node that has had no leader since it started.
func TestLoneNodeCanBeExamined(t *testing.T) {
	testcluster.Long(t)
	testcluster.Faults(t)
	t.Parallel()
	c := harness.PlanCluster(t, 3, frequentSnapshots)
	n := c.Nodes[0]
	n.Ports.Redis = testcluster.FreeAddress(t)
	c.RestartAll()
	key := c.NewTenant("shop", 0).Key
	c.AwaitCheckpoints(t, key)
	s := &shop{t: t, cluster: c}
	session := s.signIn(harness.AdminToken)
	c.KillAll()
	n.Start()

	admin := harness.NewClient(n.URL(), harness.AdminToken)
	testcluster.Eventually(t, "the node has opened its state", func() bool {
		return admin.Call("GET", "/v1/admin/status", nil).Status == http.StatusOK
	})
	for _, path := range []string{"/v1/admin/cluster", "/v1/admin/warnings", "/v1/whoami"} {
		assert.Equal(t, path, admin.Call("GET", path, nil).Status, http.StatusOK)
	}
	for path, want := range map[string]int{"/livez": 200, "/healthz": 200, "/metrics": 200, "/readyz": 503} {
		status, _, err := n.Page(path)
		assert.Must(t, err)
		assert.Equal(t, path, status, want)
	}
	assert.Equal(t, "the Cluster page", browse(n, "GET", "/backoffice/cluster", "", session).Status, http.StatusOK)
	assert.Equal(t, "Redis", lastRedisReply(n, "AUTH "+key), "+OK")
	assert.Equal(t, "a tenant's whoami", harness.NewClient(n.URL(), key).Call("GET", "/v1/whoami", nil).Code, "no_leader")
}
