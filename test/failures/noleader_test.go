package failures

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestNoLeader kills two of three nodes and looks at what the third one still says and does.
func TestNoLeader(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	t.Run("a follower is left", func(t *testing.T) {
		t.Parallel()
		c := harness.NewCluster(t, 3)
		testLonely(t, c, c.Followers()[0])
	})
	t.Run("the leader is left", func(t *testing.T) {
		t.Parallel()
		c := harness.NewCluster(t, 3)
		testLonely(t, c, c.Leader())
	})
}

func testLonely(t *testing.T, c *harness.Cluster, survivor *harness.Node) {
	key := c.NewTenant("lonely", 0).Key
	any := harness.NewClient(survivor.URL(), key).Following()
	granted := any.Claim(harness.ClaimRequest{Scope: "s", Key: "held"})
	if stored := any.Put(harness.PutRequest{Scope: "s", Key: "done",
		Body: []byte(`"kept"`)}); !granted.Locked || stored.Outcome != harness.OK {
		t.Fatalf("claim: %v, put: %v", granted.Answer, stored)
	}
	c.WaitConverged()
	for _, n := range c.Nodes {
		if n != survivor {
			n.Kill()
		}
	}
	testcluster.Eventually(t, "the survivor says that it is not ready", func() bool {
		status, _, err := survivor.Readyz()
		return err == nil && status == http.StatusServiceUnavailable
	})
	testLonelyHealth(t, survivor)
	testLonelyCalls(t, harness.NewClient(survivor.URL(), key), granted.Token)
	testLonelyStaleRead(t, harness.NewClient(survivor.URL(), key))

	c.RestartAll()
	if a := any.Put(harness.PutRequest{Scope: "s", Key: "held", Token: granted.Token, Body: []byte(`1`)}); a.Outcome != harness.OK {
		t.Errorf("a lock granted before is not good afterwards: %v", a)
	}
	if v := any.Get("s", "done"); string(v.Record.Body) != `"kept"` {
		t.Errorf("the record stored before: %v", v.Answer)
	}
	for _, what := range []string{"new", "changed", "gone"} {
		if v := any.Get("s", what); v.State != "absent" {
			t.Errorf("what was refused has been done: %s is %v", what, v.Answer)
		}
	}
	if v := any.Claim(harness.ClaimRequest{Scope: "s", Key: "new"}); !v.Locked {
		t.Errorf("a claim after the recovery: %v", v.Answer)
	}
	c.WaitConverged()
}

func testLonelyHealth(t *testing.T, n *harness.Node) {
	t.Helper()
	if status, text, err := n.Page("/livez"); err != nil || status != http.StatusOK {
		t.Errorf("/livez: %d %s %v", status, text, err)
	}
	status, report, err := n.Readyz()
	if err != nil || status != http.StatusServiceUnavailable || !strings.Contains(report, "[-]leader failed: ") {
		t.Errorf("/readyz gives no reason: %d %q %v", status, report, err)
	}
	if s, err := n.Status(); err != nil || s.LeaderID != "" || s.Role == "leader" {
		t.Errorf("status: %+v %v", s, err)
	}
	if n.Metric("syllecta_raft_has_leader") != 0 {
		t.Error("the metrics say that there is a leader")
	}
}

// testLonelyCalls wants every call that needs a leader to be refused, soon, and with the promise that nothing was done.
func testLonelyCalls(t *testing.T, client *harness.Client, token string) {
	t.Helper()
	lock := harness.LockRequest{Scope: "s", Key: "held", Token: token}
	var calls sync.WaitGroup
	for _, call := range []struct {
		what string
		send func() harness.Answer
	}{
		{"claim", func() harness.Answer { return client.Claim(harness.ClaimRequest{Scope: "s", Key: "new"}).Answer }},
		{"claim that would wait", func() harness.Answer {
			return client.Claim(harness.ClaimRequest{Scope: "s", Key: "held",
				WaitMs: 1000}).Answer
		}},
		{"put", func() harness.Answer {
			return client.Put(harness.PutRequest{Scope: "s", Key: "changed", Body: []byte(`2`)})
		}},
		{"get", func() harness.Answer { return client.Get("s", "done").Answer }},
		{"delete", func() harness.Answer { return client.Delete("s", "done").Answer }},
		{"renew", func() harness.Answer { return client.Renew(lock) }},
		{"release", func() harness.Answer { return client.Release(lock) }},
		{"batch", func() harness.Answer {
			return client.Call(http.MethodPost, "/v1/records", []byte(`{"records":[{"scope":"s","key":"gone"}]}`))
		}},
	} {
		calls.Go(func() {
			start := time.Now()
			a := call.send()
			if a.Status != http.StatusServiceUnavailable || a.Code != "no_leader" {
				t.Errorf("%s: %v, want 503 no_leader", call.what, a)
			}
			if seconds, err := strconv.Atoi(a.Header.Get("Retry-After")); err != nil || seconds < 1 {
				t.Errorf("%s: Retry-After is %q", call.what, a.Header.Get("Retry-After"))
			}
			t.Logf("%s was refused after %s", call.what, time.Since(start).Round(time.Millisecond))
		})
	}
	calls.Wait()
}

// testLonelyStaleRead wants what the node has, and how old that may be.
func testLonelyStaleRead(t *testing.T, client *harness.Client) {
	t.Helper()
	v := client.GetStale("s", "done")
	if v.Outcome != harness.OK || string(v.Record.Body) != `"kept"` {
		t.Errorf("stale read: %v", v.Answer)
	}
	age, err := strconv.Atoi(v.Header.Get("Syllecta-Stale-Ms"))
	if err != nil || age < 1 {
		t.Errorf("a stale read says that it is %q ms old", v.Header.Get("Syllecta-Stale-Ms"))
	}
	testcluster.Eventually(t, "a stale read says that it got older", func() bool {
		later, _ := strconv.Atoi(client.GetStale("s", "done").Header.Get("Syllecta-Stale-Ms"))
		return later > age
	})
}

// TestNodeWithoutALeaderClosesConnections keeps one connection for each protocol busy, as the clients behind a TCP load balancer do.
func TestNodeWithoutALeaderClosesConnections(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	c := harness.PlanCluster(t, 3)
	n := c.Nodes[0]
	n.Ports.Redis = testcluster.FreeAddress(t)
	c.RestartAll()
	key := c.NewTenant("shop", 0).Key
	c.WaitConverged()
	redis := assert.MustGet(net.Dial("tcp", n.Ports.Redis))
	defer redis.Close()
	replies := bufio.NewReader(redis)
	fmt.Fprint(redis, redisCommand("AUTH "+key))
	assert.Equal(t, "AUTH", assert.MustGet(replies.ReadString('\n')), "+OK\r\n")
	c.Nodes[1].Kill()
	c.Nodes[2].Kill()

	caller := &http.Client{Transport: new(http.Transport)}
	defer caller.CloseIdleConnections()
	testcluster.Eventually(t, "the node closes the HTTP connection", func() bool {
		r := assert.MustGet(http.NewRequest("GET", n.URL()+"/v1/record?scope=s&key=k", nil))
		r.Header.Set("Authorization", "Bearer "+key)
		response, err := caller.Do(r)
		if err != nil { // a redirect to a node that is gone
			return false
		}
		defer response.Body.Close()
		io.Copy(io.Discard, response.Body)
		return response.Close
	})

	redis.SetDeadline(time.Now().Add(testcluster.Patience))
	fmt.Fprint(redis, redisCommand("GET k"))
	rest, err := io.ReadAll(replies)
	assert.Must(t, err)
	assert.Contains(t, "the last reply", string(rest), "-TRYAGAIN")
}
