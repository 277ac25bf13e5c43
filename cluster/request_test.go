package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

func record(key string) fsm.RecordID { return fsm.RecordID{Tenant: 1, Scope: "orders", Key: key} }

func waiting(cmd fsm.Command) Call { return Call{Command: cmd, Wait: MaxWait} }

func tokenOf(owner string) (token fsm.Token) {
	copy(token[:], owner)
	return token
}

func complete(id fsm.RecordID, body string) fsm.Complete {
	return fsm.Complete{ID: id, Status: 200, Headers: []byte("{}"), Body: []byte(body), TTLMs: 86_400_000}
}

var waitFor = testcluster.Eventually

// TestConcurrentProposals proposes from many goroutines through raft: calls share entries, and no result is mixed up.
// How many share one depends on the machine's load; that whatever is queued goes together is tested without raft.
func TestConcurrentProposals(t *testing.T) {
	t.Parallel()
	n := openNode(t, Config{BootstrapExpect: 1})
	waitForLeader(t, n)
	tenant := newTenant(t, n)
	before := n.raft.LastIndex()
	const callers, each = 200, 5
	var wg sync.WaitGroup
	for i := range callers {
		wg.Go(func() {
			for j := range each {
				owner := fmt.Sprint("owner", i, "-", j)
				id := fsm.RecordID{Tenant: tenant, Scope: "s", Key: fmt.Sprint(i, ".", j)}
				results, _, err := n.Propose(t.Context(), Call{Command: claim(id, owner)})
				if err != nil {
					t.Errorf("claim of %s: %v", owner, err)
					continue
				}
				assert.Equal(t, "outcome for "+owner, results[0].Outcome, fsm.Granted)
				assert.Equal(t, "token for "+owner, results[0].Token, tokenOf(owner))
			}
		})
	}
	wg.Wait()
	if entries := n.raft.LastIndex() - before; entries >= callers*each {
		t.Errorf("%d entries for %d calls: none was shared", entries, callers*each)
	}
	if got := n.Usage(tenant).Claims; got != callers*each {
		t.Errorf("%d grants, want %d", got, callers*each)
	}
}

// TestUnfitProposals: what no node could apply must not get into the log, where it would stop them all for ever.
func TestUnfitProposals(t *testing.T) {
	t.Parallel()
	n := openNode(t, Config{BootstrapExpect: 1})
	waitForLeader(t, n)
	id := fsm.RecordID{Tenant: newTenant(t, n), Scope: "orders", Key: "1"}
	good := claim(id, "owner")
	unfit := map[string][]Call{"too many calls": slices.Repeat([]Call{{Command: good}}, MaxCallsPerProposal+1)}
	for name, spoil := range map[string]func(*fsm.Claim){
		"no owner":        func(c *fsm.Claim) { c.Owner = "" },
		"lease too short": func(c *fsm.Claim) { c.LeaseMs = 5 },
		"no key":          func(c *fsm.Claim) { c.ID.Key = "" },
		"no tenant":       func(c *fsm.Claim) { c.ID.Tenant = 0 },
		"scope too long":  func(c *fsm.Claim) { c.ID.Scope = string(make([]byte, fsm.MaxScopeBytes+1)) },
	} {
		c := good
		spoil(&c)
		unfit[name] = []Call{{Command: good}, {Command: c}}
	}
	unfit["body too large"] = []Call{{Command: complete(id, string(make([]byte, fsm.MaxBodyBytes+1)))}}
	for name, calls := range unfit {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		_, _, err := n.Propose(ctx, calls...)
		cancel()
		if err == nil || errors.Is(err, ErrOutcomeUnknown) {
			t.Fatalf("%s: error = %v, want a definite rejection", name, err)
		}
	}
	if v, _, err := n.Read(t.Context(), id); err != nil || v.State != fsm.StateAbsent {
		t.Errorf("record after the unfit proposals = %+v, %v; want it absent", v, err)
	}
	if results, _, err := n.Propose(t.Context(), Call{Command: good}); err != nil || results[0].Outcome != fsm.Granted {
		t.Errorf("claim after the unfit proposals = %+v, %v; want it granted", results, err)
	}
	select {
	case err := <-n.Fatal():
		t.Error(err)
	default:
	}
}

// TestWaitOnANode goes the whole way: twenty wait for a lock through raft, and the node is shut down beneath the rest.
func TestWaitOnANode(t *testing.T) {
	t.Parallel()
	n := openNode(t, Config{BootstrapExpect: 1})
	waitForLeader(t, n)
	id := fsm.RecordID{Tenant: newTenant(t, n), Scope: "orders", Key: "1"}
	token := mustPropose(t, n, claim(id, "holder")).Token
	type answer struct {
		i int
		r fsm.Result
	}
	answers := make(chan answer)
	var wg sync.WaitGroup
	for i := range 20 {
		wg.Go(func() {
			results, _, err := n.Propose(context.Background(), waiting(claim(id, fmt.Sprint("w", i))))
			if err != nil {
				t.Error(err)
				results = make([]fsm.Result, 1)
			}
			answers <- answer{i, results[0]}
		})
		waitFor(t, "the waiter to stand in line", func() bool { return n.proposer.Waiting(id) == i+1 })
	}
	for i := range 5 {
		mustPropose(t, n, fsm.Release{ID: id, Token: token})
		got := <-answers
		assert.MustEqual(t, "waiter that is served next", got.i, i)
		assert.MustEqual(t, fmt.Sprint("outcome for waiter ", i), got.r.Outcome, fsm.Granted)
		token = got.r.Token
	}
	go closeNode(t, n)
	for range 15 {
		if got := <-answers; got.r.Outcome != fsm.InProgress || got.r.LeaseRemainingMs <= 0 {
			t.Errorf("result of waiter %d = %+v, want InProgress with a remaining lease", got.i, got.r)
		}
	}
	wg.Wait()
	closeNode(t, n)
}
