package propose

import (
	"testing"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// indebtedPacer returns a pacer in which the tenants 1 and 2 each owe ten entries. A commit takes a second, so time repays half
// an entry per second for each. A job of tenant 1 costs one entry.
func indebtedPacer(now time.Time) *pacer {
	p := newPacer()
	p.repaidAt = now
	p.commits.add(time.Second)
	p.commits.add(time.Second)
	p.costs.learn(fsm.RecordID{Tenant: 1}, maxBatchBytes)
	p.charge(1, 10)
	p.charge(2, 10)
	return p
}

// entryWith returns n calls of tenant 1.
func entryWith(n int, command fsm.Command) (calls []*pendingCall) {
	for range n {
		calls = append(calls, &pendingCall{id: fsm.RecordID{Tenant: 1}, command: command})
	}
	return calls
}

func TestNoteCommitRepaysDebts(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		calls    []*pendingCall
		pressure float64
		wantDebt float64
	}{
		{name: "time alone", wantDebt: 8},
		{name: "claims finish no job", calls: entryWith(5, fsm.Claim{}), wantDebt: 8},
		{name: "fewer saves than time has repaid", calls: entryWith(1, fsm.Complete{}), wantDebt: 8},
		{name: "more saves than time has repaid", calls: entryWith(5, fsm.Complete{}), wantDebt: 5},
		{name: "releases count like saves", calls: entryWith(5, fsm.Release{}), wantDebt: 5},
		{name: "more saves than the debt", calls: entryWith(20, fsm.Complete{}), wantDebt: 0},
		{name: "half pressure", calls: entryWith(6, fsm.Complete{}), pressure: 0.5, wantDebt: 7},
		{name: "full pressure", calls: entryWith(6, fsm.Complete{}), pressure: 1, wantDebt: 10},
	} {
		t.Run(c.name, func(t *testing.T) {
			start := time.Now()
			p := indebtedPacer(start)
			p.pressures = map[fsm.TenantID]float64{1: c.pressure}
			p.noteCommit(start.Add(4*time.Second), time.Second, c.calls)
			assert.Equal(t, "debt", p.accounts[1].debt, c.wantDebt)
			assert.Equal(t, "debt of the other tenant", p.accounts[2].debt, 8)
			assert.Equal(t, "total debt", p.totalDebt, c.wantDebt+8)
		})
	}
}

func TestNoteCommitCountsTimeSinceThePreviousCommit(t *testing.T) {
	t.Parallel()
	start := time.Now()
	p := indebtedPacer(start)
	p.noteCommit(start.Add(4*time.Second), time.Second, nil)
	assert.Equal(t, "debt after the first commit", p.accounts[1].debt, 8)

	p.repayByTime(start.Add(5 * time.Second)) // as a claim between two commits does
	p.noteCommit(start.Add(6*time.Second), time.Second, entryWith(3, fsm.Complete{}))
	assert.Equal(t, "debt after three saves", p.accounts[1].debt, 5)
}

func TestNoteCommitWithoutDebts(t *testing.T) {
	t.Parallel()
	start := time.Now()
	p := newPacer()
	p.rejectedAt[1] = start
	p.noteCommit(start.Add(overloadLasts/2), time.Second, nil)
	assert.Equal(t, "rejections during the overload", len(p.rejectedAt), 1)

	p.noteCommit(start.Add(overloadLasts), time.Second, nil)
	assert.Equal(t, "rejections after the overload", len(p.rejectedAt), 0)
	assert.Equal(t, "usual time of a commit", p.commits.usual(), time.Second)
}
