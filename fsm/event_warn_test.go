package fsm

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

// warnedJournal is fannedJournal at Level6, with a source for warnings.
func warnedJournal(tb testing.TB, plan Plan) *journal {
	j := fannedJournal(tb, plan)
	j.apply(0, toLevel6)
	j.addWarningsSource()
	return j
}

func (j *journal) addWarningsSource() {
	own := aSource()
	own.PublicID, own.Provider = "src_own", OwnProvider
	j.apply(0, PutSource{Source: own})
}

// wantWarned checks the destinations that the warnings of a kind name, and returns the warnings.
func (j *journal) wantWarned(t *testing.T, kind string, want ...string) (found []*Event) {
	t.Helper()
	var got []string
	eachEvent(j.m.rows, func(e *Event) bool {
		var about struct{ Provider, Source, Destination string }
		if e.Type == kind && strings.Count(e.ProviderID, "/") == 2 { // others are about the whole tenant
			if err := json.Unmarshal([]byte(e.Detail), &about); err != nil {
				t.Errorf("decode the detail %s of %s: %v", e.Detail, kind, err)
			}
			assert.Equal(t, "provider in "+kind, about.Provider, "stripe")
			assert.Equal(t, "source in "+kind, about.Source, "default")
			got, found = append(got, about.Destination), append(found, e)
		}
		return true
	})
	if !slices.Equal(got, want) {
		t.Errorf("%s is about %q, want %q", kind, got, want)
	}
	return found
}

func TestFailuresWarnOnceForEachDestination(t *testing.T) {
	t.Parallel()
	for kind, result := range map[string]DeliveryResult{"events.delivery_failed": DeliveryFailed, "destination.disabled": DeliveryDisable} {
		j := warnedJournal(t, Plan{})
		fail := func(id string) {
			j.apply(0, j.edit(2, func(s *Source) { s.Disabled = false }))
			j.apply(0, typed(id, "invoice.paid", 1))
			for _, e := range j.listed(EventQuery{Name: id}) {
				j.attempt(e, result)
			}
		}
		fail("a")
		fail("b")
		warnings := j.wantWarned(t, kind, "billing", "paid")
		assert.MustEqual(t, "warnings of the kind "+kind, len(warnings), 2)
		if warnings[0].ProviderID == warnings[1].ProviderID {
			t.Fatalf("%s: both warnings have the key %q, want different keys", kind, warnings[0].ProviderID)
		}
		j.attempt(warnings[0], result)
		j.wantWarned(t, kind, "billing", "paid")
		j.apply(0, j.edit(3, func(s *Source) { s.EventTypes = []string{"none"} }))
		j.advance(j.m.ClockMs() + hourMs)
		fail("c")
		j.wantWarned(t, kind, "billing", "paid", "billing")
	}
}

func TestEachDestinationWarnsOfItsQuota(t *testing.T) {
	t.Parallel()
	j := warnedJournal(t, Plan{MaxEvents: 60})
	for _, eventType := range []string{"order.made", "invoice.made"} {
		for i := range 60 {
			j.apply(0, typed(eventType+string(rune('A'+i)), eventType, 1))
		}
	}
	j.wantWarned(t, waitingKind, "default", "billing")
}

func TestAWarningEvictsNoDeadLetter(t *testing.T) {
	t.Parallel()
	j := keepingJournal(t, Plan{MaxEvents: 1}, PayloadMetadataOnly)
	j.addWarningsSource()
	dead := j.attempt(j.send(1, 9).Event, DeliveryFailed)
	j.wantWarned(t, waitingKind, "default")
	if j.wantWarned(t, "events.delivery_failed", "default"); j.m.EventPayload(1, dead.ID) == nil {
		t.Error("the dead letter is gone")
	}
}

func TestEachOutageWarnsOnce(t *testing.T) {
	t.Parallel()
	const kind = "destination.failing"
	for _, plan := range []Plan{{MaxEvents: 3}, {MaxEventBytes: 20_000}, {MaxStoredBytes: 20_000}} {
		j := keepingJournal(t, plan, PayloadMetadataOnly)
		j.addWarningsSource()
		waiting, _ := j.fill(1, 1_000)
		failAfter := func(ms int64, want ...string) {
			t.Helper()
			j.advance(j.m.ClockMs() + ms)
			waiting[0] = j.attempt(waiting[0], DeliveryRetry)
			j.wantWarned(t, kind, want...)
			j.m = mustRestore(t, written(t, j.m.Snapshot()))
		}
		failAfter(0)
		failAfter(hourMs)
		j.apply(0, toLevel7)
		failAfter(0)
		failAfter(OutageMs - 1)
		failAfter(1, "default")
		failAfter(dayMs, "default")
		j.attempt(waiting[1], DeliverySucceeded)
		failAfter(hourMs, "default")
		failAfter(OutageMs, "default", "default")
	}
}
