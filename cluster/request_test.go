package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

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

// TestClaimWritesNoMoreThanItMust: what changes nothing is answered without a log entry, and everything else with one.
func TestClaimWritesNoMoreThanItMust(t *testing.T) {
	t.Parallel()
	n := openNode(t, Config{BootstrapExpect: 1})
	waitForLeader(t, n)
	waitFor(t, "the entry in which the leader records itself", func() bool { return n.Directory().Member(n.ID()) != nil })
	tenant := newTenant(t, n)
	done := fsm.RecordID{Tenant: tenant, Scope: "orders", Key: "done"}
	held := fsm.RecordID{Tenant: tenant, Scope: "orders", Key: "held"}
	if _, _, err := n.Propose(t.Context(), Call{Command: complete(done, `"paid"`)}, Call{Command: claim(held, "a")}); err != nil {
		t.Fatal(err)
	}
	absent, late := done, complete(held, `"late"`)
	absent.Key, late.Token = "absent", fsm.Token{9}
	suspended := mustPropose(t, n, fsm.CreateTenant{PublicID: "ten_2", Slug: "other"}).Tenant.ID
	mustPropose(t, n, fsm.UpdateTenant{Tenant: suspended, SetSuspended: true, Suspended: true})
	unpaid := complete(fsm.RecordID{Tenant: suspended, Scope: "orders", Key: "1"}, `"unpaid"`)
	fresh := func(key string) Call {
		return Call{Command: claim(fsm.RecordID{Tenant: tenant, Scope: "orders", Key: key}, "b")}
	}
	for _, tc := range []struct {
		name    string
		calls   []Call
		entries uint64
		want    []fsm.Outcome
	}{
		{"completed", []Call{{Command: claim(done, "b")}}, 0, []fsm.Outcome{fsm.Cached}},
		{"completed, and would wait", []Call{{Command: claim(done, "b"), Wait: time.Second}}, 0, []fsm.Outcome{fsm.Cached}},
		{"held", []Call{{Command: claim(held, "b")}}, 0, []fsm.Outcome{fsm.InProgress}},
		{"held, by its owner", []Call{{Command: claim(held, "a")}}, 1, []fsm.Outcome{fsm.Granted}},
		{"held, and waits", []Call{{Command: claim(held, "b"), Wait: time.Millisecond}}, 1, []fsm.Outcome{fsm.InProgress}},
		{"held, and released by another", []Call{{Command: fsm.Release{ID: held, Token: late.Token}}}, 0, []fsm.Outcome{fsm.LockLost}},
		{"new", []Call{fresh("1")}, 1, []fsm.Outcome{fsm.Granted}},
		{"completed, and saved again", []Call{{Command: complete(done, `"paid"`)}}, 0, []fsm.Outcome{fsm.Stored}},
		{"completed, and another result", []Call{{Command: complete(done, `"other"`)}}, 0, []fsm.Outcome{fsm.AlreadyCompleted}},
		{"a token that holds no lock", []Call{{Command: late}}, 0, []fsm.Outcome{fsm.LockLost}},
		{"a result without a lock, of a tenant that is suspended", []Call{{Command: unpaid}}, 0, []fsm.Outcome{fsm.TenantSuspended}},
		{"a result without a lock", []Call{{Command: complete(absent, `"paid"`)}}, 1, []fsm.Outcome{fsm.Stored}},
		{"completed and held", []Call{{Command: claim(done, "b")}, {Command: claim(held, "b")}}, 0,
			[]fsm.Outcome{fsm.Cached, fsm.InProgress}},
		{"completed and new", []Call{{Command: claim(done, "b")}, fresh("2")}, 1, []fsm.Outcome{fsm.Cached, fsm.Granted}},
	} {
		n.proposer.Usage.Clear() // what is counted of replays comes later, in an entry of its own
		before := n.raft.LastIndex()
		results, at, err := n.Claim(t.Context(), tc.calls...)
		if err != nil {
			t.Fatalf("%s: %v", tc.name, err)
		}
		if wrote := n.raft.LastIndex() - before; wrote != tc.entries {
			t.Errorf("%s: %d entries, want %d", tc.name, wrote, tc.entries)
		}
		if at.Index == 0 || at.Term == 0 {
			t.Errorf("%s: receipt = %+v, want an index and a term", tc.name, at)
		}
		for i, want := range tc.want {
			if results[i].Outcome != want {
				t.Errorf("%s: result %d is %+v, want outcome %d", tc.name, i, results[i], want)
			}
		}
	}
}

func TestRejectedResultsBesideAChangeStayOutOfTheLog(t *testing.T) {
	t.Parallel()
	n := openNode(t, Config{BootstrapExpect: 1})
	waitForLeader(t, n)
	held := fsm.RecordID{Tenant: newTenant(t, n), Scope: "orders", Key: "held"}
	large := `"` + strings.Repeat("x", 100<<10) + `"`
	own, late := complete(held, large), complete(held, large)
	own.Token, late.Token = mustPropose(t, n, claim(held, "a")).Token, fsm.Token{9}
	results, at, err := n.Claim(t.Context(), Call{Command: late}, Call{Command: own}, Call{Command: claim(held, "b")})
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []fsm.Outcome{fsm.LockLost, fsm.Stored, fsm.Cached} {
		if results[i].Outcome != want {
			t.Errorf("result %d has the outcome %d, want %d", i, results[i].Outcome, want)
		}
	}
	var entry raft.Log
	if err := n.logs.GetLog(at.Index, &entry); err != nil || len(entry.Data)/len(large) != 1 {
		t.Errorf("the entry has %d bytes (%v), want one result of %d", len(entry.Data), err, len(large))
	}
}

// BenchmarkReplay is what answering a claim of a completed record takes, without the confirmation that others share.
func BenchmarkReplay(b *testing.B) {
	n := openNode(b, Config{BootstrapExpect: 1})
	waitForLeader(b, n)
	id := fsm.RecordID{Tenant: newTenant(b, n), Scope: "orders", Key: "done"}
	mustPropose(b, n, complete(id, `"paid"`))
	calls := []Call{{Command: claim(id, "owner")}}
	b.ReportAllocs()
	for b.Loop() {
		if _, _, ok := n.replay(calls); !ok {
			b.Fatal("not answered")
		}
	}
}

func TestLargeReplaysStayOutOfTheLog(t *testing.T) {
	t.Parallel()
	n := waitForLeader(t, openNode(t, Config{DataDir: t.TempDir(), BootstrapExpect: 1}))
	tenant := newTenant(t, n)
	large := saveRandom(t, n, tenant, "", 1)[0]
	fresh := Call{Command: claim(fsm.RecordID{Tenant: tenant, Scope: "orders", Key: "new"}, "a")}
	results, at, err := n.Claim(t.Context(), append(slices.Repeat([]Call{{Command: claim(large, "a")}}, 255), fresh)...)
	if err != nil {
		t.Fatalf("claim the batch: %v", err)
	}
	assert.MustEqual(t, "outcome of the first replay", results[0].Outcome, fsm.Cached)
	assert.MustEqual(t, "outcome of the new claim", results[255].Outcome, fsm.Granted)
	var entry raft.Log
	if err := n.logs.GetLog(at.Index, &entry); err != nil {
		t.Fatal(err)
	}
	e, err := fsm.DecodeEntry(entry.Data)
	if err != nil {
		t.Fatalf("decode the entry: %v", err)
	}
	if len(e.Commands) > 2 { // the second one may count usage
		t.Errorf("commands in the entry = %d, want at most 2", len(e.Commands))
	}
	waitForUsage(t, n, tenant, fsm.MeterReplays, 255)

	results, _, err = n.Claim(t.Context(), Call{Command: fsm.Delete{ID: large}}, Call{Command: claim(large, "a")})
	if err != nil {
		t.Fatalf("claim after a deletion: %v", err)
	}
	assert.Equal(t, "outcome of a claim after a deletion", results[1].Outcome, fsm.Granted)
}

// usageOf adds up all days of a tenant.
func usageOf(n *Node, tenant fsm.TenantID) map[fsm.Meter]int64 {
	total := make(map[fsm.Meter]int64)
	for _, day := range n.UsageDays(tenant, 0, math.MaxInt32) {
		for _, x := range fsm.Meters() {
			if c := day.Count(x); c > 0 {
				total[x] += c
			}
		}
	}
	return total
}

func waitForUsage(t *testing.T, n *Node, tenant fsm.TenantID, x fsm.Meter, want int64) {
	t.Helper()
	waitFor(t, fmt.Sprintf("%s to be %d", x, want), func() bool { return usageOf(n, tenant)[x] == want })
}

// TestUsageBuffer: what is answered without the log is counted all the same, on every node, by entries that are far fewer; and
// what the log decides is counted once.
func TestUsageBuffer(t *testing.T) {
	t.Parallel()
	leader, followers := newCluster(t)
	nodes := append(followers, leader)
	tenant := newTenant(t, leader)
	done := fsm.RecordID{Tenant: tenant, Scope: "orders", Key: "done"}
	held := fsm.RecordID{Tenant: tenant, Scope: "orders", Key: "held"}
	if _, _, err := leader.Propose(t.Context(), Call{Command: complete(done, `1`)}, Call{Command: claim(held, "a")}); err != nil {
		t.Fatal(err)
	}
	const replays, conflicts = 50, 20
	for i := range replays {
		calls := []Call{{Command: claim(done, "b")}}
		if i < conflicts {
			calls = append(calls, Call{Command: claim(held, "b")})
		}
		if _, _, err := leader.Claim(t.Context(), calls...); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range nodes {
		waitForUsage(t, n, tenant, fsm.MeterReplays, replays)
		waitForUsage(t, n, tenant, fsm.MeterConflicts, conflicts)
	}
	// A claim that waits is decided in the log, which counts the conflict; it is not counted again when it is answered.
	if _, _, err := leader.Claim(t.Context(), Call{Command: claim(held, "b"), Wait: time.Millisecond}); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		waitForUsage(t, n, tenant, fsm.MeterConflicts, conflicts+1)
		if got := usageOf(n, tenant)[fsm.MeterClaims]; got != 2 { // the lock, and the result that found none
			t.Errorf("%s: %d claims counted, want 2", n.ID(), got)
		}
	}
}

// TestUsageIsFlushedBeforeATransfer: it commits what it has counted first.
func TestUsageIsFlushedBeforeATransfer(t *testing.T) {
	t.Parallel()
	leader, followers := newCluster(t)
	tenant := newTenant(t, leader)
	done := fsm.RecordID{Tenant: tenant, Scope: "orders", Key: "done"}
	mustPropose(t, leader, complete(done, `1`))
	for range 3 {
		if _, _, err := leader.Claim(t.Context(), Call{Command: claim(done, "b")}); err != nil {
			t.Fatal(err)
		}
	}
	leader.Drain()
	next := waitForLeader(t, followers...)
	waitForUsage(t, next, tenant, fsm.MeterReplays, 3)
}

// TestKeyUse: the first use within an hour is kept, and those that follow cost nothing.
func TestKeyUse(t *testing.T) {
	t.Parallel()
	n := openNode(t, Config{BootstrapExpect: 1})
	waitForLeader(t, n)
	tenant := newTenant(t, n)
	created := fsm.CreateKey{Tenant: tenant, PublicID: "key_1", Hash: [32]byte{1}}
	mustPropose(t, n, created)
	key := func() *fsm.APIKey { return n.Directory().KeyByHash([32]byte{1}) }
	before := n.clock.nowMs()
	n.NoteKeyUse(key())
	waitFor(t, "the use to be kept", func() bool { return key().LastUsedMs != 0 })
	usedMs := key().LastUsedMs
	assert.Equal(t, "last use, in ms past the hour", usedMs%usageHour, 0)
	assert.AtLeast(t, "last use", usedMs, before-before%usageHour)
	assert.AtMost(t, "last use", usedMs, n.clock.nowMs())
	if n.clock.nowMs()-key().LastUsedMs < usageHour {
		n.NoteKeyUse(key())
		if n.proposer.Usage.Due(0) {
			t.Error("a use within the hour is noted again")
		}
	}
}

func TestRejectedClaimsShareLogEntries(t *testing.T) {
	t.Parallel()
	leader, followers := newCluster(t)
	tenant := newTenant(t, leader)
	const rejected = 10_000
	before := leader.raft.LastIndex()
	for range rejected {
		leader.CountRejected(tenant, 1)
	}
	for _, n := range append(followers, leader) {
		waitForUsage(t, n, tenant, fsm.MeterRejected, rejected)
	}
	if entries := leader.raft.LastIndex() - before; entries > rejected/100 {
		t.Errorf("%d rejections took %d log entries", rejected, entries)
	}
}
