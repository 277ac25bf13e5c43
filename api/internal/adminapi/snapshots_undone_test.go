package adminapi

import (
	"slices"
	"testing"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestRestoreCountsMoreDeletionsThanItNames(t *testing.T) {
	t.Parallel()
	undone := slices.Repeat([]fsm.AuditEntry{{Action: fsm.ActionDeleteTenant, Target: "ten_1"}}, maxUndoneDeletions+1)
	out := restoredOf(fsm.New(fsm.Config{}).Directory(), &cluster.Restored{UndoneDeletions: undone})
	assert.Equal(t, "counted deletions", out.UndoneDeletions, len(undone))
	assert.MustEqual(t, "named deletions", len(out.UndoneDeletionEntries), maxUndoneDeletions)
	assert.Equal(t, "first target", out.UndoneDeletionEntries[0].Target, "ten_1")
}
