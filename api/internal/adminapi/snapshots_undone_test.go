package adminapi

import (
	"slices"
	"testing"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

func TestRestoreCountsMoreDeletionsThanItNames(t *testing.T) {
	t.Parallel()
	undone := slices.Repeat([]fsm.AuditEntry{{Action: fsm.ActionDeleteTenant, Target: "ten_1"}}, maxUndoneDeletions+1)
	out := restoredOf(fsm.New(fsm.Config{}).Directory(), &cluster.Restored{UndoneDeletions: undone})
	if named := out.UndoneDeletionEntries; out.UndoneDeletions != len(undone) || len(named) != maxUndoneDeletions || named[0].Target != "ten_1" {
		t.Errorf("%d of %d are named", len(named), out.UndoneDeletions)
	}
}
