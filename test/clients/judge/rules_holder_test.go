package judge

import (
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

// After an outage, the response to a claim that was withdrawn can arrive between the next grant and its handler.
func TestLateGrantIsNotTheHandlersLock(t *testing.T) {
	const withdrawn, held = 1, 2
	for released, wantViolation := range map[uint64]bool{withdrawn: false, held: true} {
		s := story{protection: byAtMostOnce, events: []event{
			{process: "a", at: sec(1), kind: granted, fence: held},
			{process: "a", at: sec(1.1), kind: granted, fence: withdrawn},
			{process: "a", at: sec(1.2), kind: began, call: "c1"},
			{process: "a", at: sec(1.3), kind: releasing, fence: released},
		}}
		assert.Equal(t, "the release is a violation", neverGuesses(history{}, s) != "", wantViolation)
	}
}
