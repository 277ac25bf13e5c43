package backupcmd

import (
	"hash/maphash"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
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

// A retry may have done the work since the release. If the operator repeated the release, the work would be done twice.
func TestUndoneReleasesAreNotToBeRepeated(t *testing.T) {
	t.Parallel()
	deletion := types.AuditEntry{At: types.TimeOf(1_000), Action: "record.delete", Target: "ten_1", Changes: []types.AuditChange{
		{Member: "key", Before: "a"},
	}}
	release := types.AuditEntry{At: types.TimeOf(2_000), Action: "record.delete", Target: "ten_1", Changes: []types.AuditChange{
		{Member: "key", Before: "b"}, {Member: "lock", Before: "lapsed", After: "released"},
	}}
	describe := func(entries ...types.AuditEntry) string {
		done := &types.RestoredSnapshot{UndoneDeletions: len(entries), UndoneDeletionEntries: entries}
		return describeUndone(done, fsm.New(fsm.Config{}).Directory())
	}
	const (
		ofDeletion = "the restore undid these deletions (1 of 1 shown); repeat them:\n" +
			"  1970-01-01T00:00:01.000Z record.delete ten_1, key a\n"
		ofRelease = "the restore undid these releases of locks; a retry may have done the work since, " +
			"so check the work before you release a lock again:\n" +
			"  1970-01-01T00:00:02.000Z record.delete ten_1, key b\n"
	)
	assert.Equal(t, "a release alone", describe(release), ofRelease)
	assert.Equal(t, "both kinds", describe(release, deletion), ofDeletion+ofRelease)
}
