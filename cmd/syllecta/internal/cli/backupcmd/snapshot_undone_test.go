package backupcmd

import (
	"hash/maphash"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

func TestUndoneDeletionsAreListed(t *testing.T) {
	t.Parallel()
	m := fsm.New(fsm.Config{HashSeed: maphash.MakeSeed()})
	if _, _, err := m.Apply(1, 1, fsm.EncodeEntry(1, fsm.BatchID{}, fsm.Encode(fsm.CreateTenant{PublicID: "ten_1", Slug: "shop"}))); err != nil {
		t.Fatal(err)
	}
	got := describeUndone(&types.RestoredSnapshot{UndoneDeletions: 3, UndoneDeletionEntries: []types.AuditEntry{
		{At: types.TimeOf(2_000), Action: "tenant.delete", Target: "ten_1"},
		{At: types.TimeOf(1_000), Action: "records.delete", Tenant: "ten_1", Target: "del_1", Changes: []types.AuditChange{{Member: "scope", Before: "a"}}},
	}}, m.Directory())
	if got != `the restore undid these deletions (2 of 3 shown); repeat them:
  1970-01-01T00:00:02.000Z tenant.delete ten_1, tenant shop
  1970-01-01T00:00:01.000Z records.delete del_1, tenant shop, scope a
` {
		t.Error(got)
	}
}
