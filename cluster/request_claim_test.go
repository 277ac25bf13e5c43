package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/fsm"
)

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
