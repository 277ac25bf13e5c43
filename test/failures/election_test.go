package failures

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	electionWorkers = 4 // at each follower
	electionAcks    = 100
)

// TestElection ends the leader under load, in several ways. Callers at the other nodes wait for the next leader, and get no
// error: a connection to the dead node that breaks is all that they may see. (A node does not repeat a DELETE or a PUT
// without a token that was on its way: either could undo what another client has done since.)
func TestElection(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for _, mode := range []string{"redirect", "forward"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			c := harness.NewCluster(t, 3, "--followers="+mode)
			key := c.NewTenant("election", 0).Key
			forwards := mode == "forward"
			testElection(t, c, key, "SIGTERM", &electionLoad{mayBreak: !forwards}, (*harness.Node).Terminate)
			testElection(t, c, key, "kill -9", &electionLoad{mayBreak: !forwards}, (*harness.Node).Kill)
			testElection(t, c, key, "kill -9 and restart", &electionLoad{mayBreak: !forwards, mayBeLate: !forwards}, func(n *harness.Node) {
				n.Kill()
				n.Start()
			})
			if forwards { // a client that was redirected to a frozen node waits for it
				testElection(t, c, key, "SIGSTOP", &electionLoad{}, (*harness.Node).Pause)
			}
		})
	}
}

// testElection puts load on the followers, does something to the leader, and waits until all is well again.
func testElection(t *testing.T, c *harness.Cluster, key, name string, w *electionLoad, end func(*harness.Node)) {
	t.Helper()
	w.t, w.name = t, name
	leader := c.Leader()
	var load sync.WaitGroup
	for i, n := range c.Followers() {
		for j := range electionWorkers {
			load.Go(func() { w.run(harness.NewClient(n.URL(), key).Following(), fmt.Sprintf("%s %d-%d", name, i, j)) })
		}
	}
	w.awaitMore(electionAcks)
	end(leader)
	w.awaitMore(electionAcks)
	w.done.Store(true)
	load.Wait()
	if leader.Frozen {
		leader.Resume()
	}
	c.RestartAll()
	t.Logf("%s: %d requests answered, %d connections broken, %d redirects came late",
		name, w.answered.Load(), w.broken.Load(), w.late.Load())
}

// electionLoad has clients that claim, save and read records, each time others.
type electionLoad struct {
	t    *testing.T
	name string
	// mayBreak allows connections to the leader to break, and mayBeLate redirects to it that it cannot take any more, because it
	// does not know whether it has taken them before it was restarted.
	mayBreak, mayBeLate    bool
	done                   atomic.Bool
	answered, broken, late atomic.Int64
}

func (w *electionLoad) awaitMore(acks int64) {
	w.t.Helper()
	goal := w.answered.Load() + acks
	testcluster.Eventually(w.t, "more requests are answered", func() bool { return w.answered.Load() >= goal })
}

// run goes through the calls of the documented API, every other time with the token.
func (w *electionLoad) run(c *harness.Client, name string) {
	for i := 0; !w.done.Load(); i++ {
		id := fmt.Sprintf("%s-%d", name, i)
		claim := c.Claim(harness.ClaimRequest{Scope: "election", Key: id})
		if !w.check("claim", claim.Answer) {
			continue
		}
		if !claim.Locked {
			w.t.Errorf("%s: a new key is not granted: %v", w.name, claim.Answer)
		}
		put := harness.PutRequest{Scope: "election", Key: id, Body: []byte(`"done"`)}
		if i%2 == 0 {
			put.Token = claim.Token
		}
		saved := c.Put(put)
		if put.Token == "" && saved.Code == "outcome_unknown" { // with the token, the client can repeat it
			put.Token = claim.Token
			saved = c.Put(put)
		}
		if w.check("put", saved) {
			w.check("get", c.Get("election", id).Answer)
		}
	}
}

// check reports whether a request was answered, and fails if it was not answered well.
func (w *electionLoad) check(what string, a harness.Answer) bool {
	switch {
	case a.Outcome == harness.OK:
		w.answered.Add(1)
		return true
	case a.Status == 0 && w.mayBreak:
		w.broken.Add(1)
	case a.Code == "redirect_expired" && w.mayBeLate:
		w.late.Add(1)
	default:
		w.t.Errorf("%s, %s: %v", w.name, what, a)
	}
	return false
}
