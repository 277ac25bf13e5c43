package cluster

import (
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/fsm"
)

func TestLargeReplaysStayOutOfTheLog(t *testing.T) {
	t.Parallel()
	n := waitForLeader(t, openNode(t, Config{DataDir: t.TempDir(), BootstrapExpect: 1}))
	tenant := newTenant(t, n)
	large := saveRandom(t, n, tenant, "", 1)[0]
	fresh := Call{Command: claim(fsm.RecordID{Tenant: tenant, Scope: "orders", Key: "new"}, "a")}
	results, at, err := n.Claim(t.Context(), append(slices.Repeat([]Call{{Command: claim(large, "a")}}, 255), fresh)...)
	if err != nil || results[0].Outcome != fsm.Cached || results[255].Outcome != fsm.Granted {
		t.Fatalf("the batch got %v", err)
	}
	var entry raft.Log
	if err := n.logs.GetLog(at.Index, &entry); err != nil {
		t.Fatal(err)
	}
	if e, err := fsm.DecodeEntry(entry.Data); err != nil || len(e.Commands) > 2 { // the second one may count usage
		t.Errorf("the entry has %d commands: %v", len(e.Commands), err)
	}
	waitForUsage(t, n, tenant, fsm.MeterReplays, 255)

	results, _, err = n.Claim(t.Context(), Call{Command: fsm.Delete{ID: large}}, Call{Command: claim(large, "a")})
	if err != nil || results[1].Outcome != fsm.Granted {
		t.Errorf("a claim behind a deletion got %+v, %v", results, err)
	}
}
