package rowstore

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// expectedResults follows the commands of TestReplicasAgree, and says which saved results must exist. It finds the faults that
// all replicas share.
type expectedResults struct {
	t      *testing.T
	index  uint64
	nowMs  int64
	saved  map[fsm.RecordID]*savedResult
	tokens map[fsm.RecordID]fsm.Token // of the latest grants
	// deletedTenant is 0 until a tenant is deleted. That tenant's results are not checked afterwards.
	deletedTenant fsm.TenantID
}

type savedResult struct {
	body        string
	expiresAtMs int64
	// deletion is the number of a running deletion that may remove the result at any step, or 0.
	deletion int64
}

func newExpectedResults(t *testing.T) *expectedResults {
	return &expectedResults{t: t, saved: make(map[fsm.RecordID]*savedResult), tokens: make(map[fsm.RecordID]fsm.Token)}
}

func (x *expectedResults) beginEntry(index uint64, nowMs int64) {
	x.index = index
	x.nowMs = nowMs
}

// live returns the unexpired result of a record, or nil.
func (x *expectedResults) live(id fsm.RecordID) *savedResult {
	if s := x.saved[id]; s != nil && s.expiresAtMs > x.nowMs && id.Tenant != x.deletedTenant {
		return s
	}
	return nil
}

// follow checks the result of a command, and notes the command's effect.
func (x *expectedResults) follow(cmd fsm.Command, r *fsm.Result) {
	switch c := cmd.(type) {
	case fsm.Claim:
		x.followClaim(c.ID, r)
	case fsm.Complete:
		x.followComplete(c, r)
	case fsm.Delete:
		delete(x.saved, c.ID)
	case fsm.DeleteRecords:
		if r.Outcome == fsm.Deleted {
			x.beginDeletion(c, r.Count)
		}
	case fsm.DeletionStep:
		if c.Last {
			maps.DeleteFunc(x.saved, func(_ fsm.RecordID, s *savedResult) bool { return s.deletion == c.Deletion })
		}
	case fsm.DeleteTenant:
		if r.Outcome == fsm.Deleted {
			x.deletedTenant = c.Tenant
		}
	}
}

func (x *expectedResults) followClaim(id fsm.RecordID, r *fsm.Result) {
	if r.Outcome == fsm.Granted {
		x.tokens[id] = r.Token
	}
	if id.Tenant == x.deletedTenant {
		return
	}
	switch s := x.live(id); {
	case r.Outcome != fsm.Cached:
		x.noteGone(id, "is lost")
	case s == nil:
		x.t.Fatalf("entry %d: %v has a result, want none", x.index, id)
	case r.Record.Omitted == nil && string(r.Record.Body) != s.body:
		x.t.Fatalf("entry %d: %v has a wrong body", x.index, id)
	}
}

func (x *expectedResults) followComplete(c fsm.Complete, r *fsm.Result) {
	if r.Outcome == fsm.Stored {
		x.noteGone(c.ID, "was replaced")
		x.saved[c.ID] = &savedResult{body: string(c.Body), expiresAtMs: r.ExpiresAtMs}
	}
}

// noteGone forgets a result that the machine no longer has. Only its expiry or a deletion may have removed it.
func (x *expectedResults) noteGone(id fsm.RecordID, how string) {
	if s := x.live(id); s != nil && s.deletion == 0 {
		x.t.Fatalf("entry %d: the result of %v %s", x.index, id, how)
	}
	delete(x.saved, id)
}

func (x *expectedResults) beginDeletion(c fsm.DeleteRecords, number int64) {
	for id, s := range x.saved {
		covered := id.Tenant == c.Tenant && id.Scope == c.Scope && strings.HasPrefix(id.Key, c.Prefix)
		if covered && s.deletion == 0 {
			s.deletion = number
		}
	}
}

// checkSavedIn checks that a replica has every live result. No deletion may be running.
func (x *expectedResults) checkSavedIn(r *replica) {
	for id := range x.saved {
		if s := x.live(id); s != nil {
			intact := string(r.machine.View(id).Record.Body) == s.body
			assert.MustEqual(x.t, fmt.Sprint(r.name, " has the result of ", id), intact, true)
		}
	}
}
