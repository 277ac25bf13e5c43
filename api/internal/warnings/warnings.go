// Package warnings has the rules that say what needs a look, at the nodes and at tenants. They only read.
package warnings

import (
	"cmp"
	"slices"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/supervisor"
)

const (
	// maxWarnings bounds the warnings in a response.
	maxWarnings = 1_000

	// The severities. The worse one sorts first.
	failsNow, failsSoon = "error", "warning"
)

// Node has the methods of cluster.Node that the checks use.
type Node interface {
	Status() cluster.Status
	LeaderlessFor() time.Duration
	Rates() []cluster.Minute
	Clock() (now time.Time, known bool)
	Directory() *fsm.Directory
	SourceRoom(id fsm.SourceID, nowMs int64) (fsm.SourceRoom, bool)
	Undelivered(t fsm.TenantID) fsm.Undelivered
	AwaitingEvents(id fsm.SourceID) fsm.AwaitingEvents
	LapsedLocks() map[fsm.TenantID]fsm.LapsedLocks
}

// Checkup collects the warnings for one request. Each page of the Backoffice asks for them, so checks read counters, and search no
// events.
type Checkup struct {
	// Supervisor is the program that runs the responding node.
	Supervisor supervisor.Kind

	found  []types.Warning
	passed []string
}

// note keeps what the check with a code has found.
func (c *Checkup) note(code string, found []types.Warning) {
	if len(found) == 0 {
		c.passed = append(c.passed, code)
	}
	for _, w := range found {
		w.Code, w.Severity = code, cmp.Or(w.Severity, failsSoon)
		c.found = append(c.found, w)
	}
}

// List returns what was found, the worst first.
func (c *Checkup) List() *types.WarningList {
	slices.SortStableFunc(c.found, func(a, b types.Warning) int { return cmp.Compare(a.Severity, b.Severity) })
	shown := min(len(c.found), maxWarnings)
	return &types.WarningList{Warnings: c.found[:shown], More: len(c.found) - shown, Passed: c.passed}
}
