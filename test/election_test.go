package test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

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
			c := newCluster(t, 3, "--followers="+mode)
			key := c.newTenant("election", 0).key
			forwards := mode == "forward"
			testElection(t, c, key, "SIGTERM", &electionLoad{mayBreak: !forwards}, (*node).term)
			testElection(t, c, key, "kill -9", &electionLoad{mayBreak: !forwards}, (*node).kill9)
			testElection(t, c, key, "kill -9 and restart", &electionLoad{mayBreak: !forwards, mayBeLate: !forwards}, func(n *node) {
				n.kill9()
				n.start()
			})
			if forwards { // a client that was redirected to a frozen node waits for it
				testElection(t, c, key, "SIGSTOP", &electionLoad{}, (*node).stop)
			}
		})
	}
}

// testElection puts load on the followers, does something to the leader, and waits until all is well again.
func testElection(t *testing.T, c *cluster, key, name string, w *electionLoad, end func(*node)) {
	t.Helper()
	w.t, w.name = t, name
	leader := c.leader()
	var load sync.WaitGroup
	for i, n := range c.followers() {
		for j := range electionWorkers {
			load.Go(func() { w.run(newClient(n.url(), key).following(), fmt.Sprintf("%s %d-%d", name, i, j)) })
		}
	}
	w.awaitMore(electionAcks)
	end(leader)
	w.awaitMore(electionAcks)
	w.done.Store(true)
	load.Wait()
	if leader.frozen {
		leader.cont()
	}
	c.restartAll()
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
	eventually(w.t, "more requests are answered", func() bool { return w.answered.Load() >= goal })
}

// run goes through the calls of the documented API, every other time with the token.
func (w *electionLoad) run(c *client, name string) {
	for i := 0; !w.done.Load(); i++ {
		id := fmt.Sprintf("%s-%d", name, i)
		claim := c.claim(claimRequest{Scope: "election", Key: id})
		if !w.check("claim", claim.answer) {
			continue
		}
		if !claim.Locked {
			w.t.Errorf("%s: a new key is not granted: %v", w.name, claim.answer)
		}
		put := putRequest{Scope: "election", Key: id, Body: []byte(`"done"`)}
		if i%2 == 0 {
			put.Token = claim.Token
		}
		saved := c.put(put)
		if put.Token == "" && saved.code == "outcome_unknown" { // with the token, the client can repeat it
			put.Token = claim.Token
			saved = c.put(put)
		}
		if w.check("put", saved) {
			w.check("get", c.get("election", id).answer)
		}
	}
}

// check reports whether a request was answered, and fails if it was not answered well.
func (w *electionLoad) check(what string, a answer) bool {
	switch {
	case a.outcome == ok:
		w.answered.Add(1)
		return true
	case a.status == 0 && w.mayBreak:
		w.broken.Add(1)
	case a.code == "redirect_expired" && w.mayBeLate:
		w.late.Add(1)
	default:
		w.t.Errorf("%s, %s: %v", w.name, what, a)
	}
	return false
}
