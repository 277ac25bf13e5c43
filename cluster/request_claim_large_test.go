package cluster

import (
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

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
