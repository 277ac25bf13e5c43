package fsm

import "testing"

// A command counts whatever its outcome, so the state may be empty.
func TestErasedIndex(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		cmd    Command
		erases bool
	}{
		{claimBy("owner", tok(1)), false},
		{Delete{ID: recordID("key")}, true},
		{Delete{ID: RecordID{Tenant: 1, Scope: "redis-12", Key: "key"}}, false},
		{Delete{ID: RecordID{Tenant: 1, Scope: "redis-cache", Key: "key"}}, true},
		{DeleteSource{Tenant: 1, PublicID: "src_1"}, true},
		{DeletionStep{Deletion: 1}, true},
	} {
		j := newJournal(t)
		j.apply(0, toLevel6)
		j.apply(0, c.cmd)
		if got := j.m.ErasedIndex() == j.m.Index(); got != c.erases {
			t.Errorf("%T erases: %v", c.cmd, got)
		}
	}
}
