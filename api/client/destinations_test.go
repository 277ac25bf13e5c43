package client

import (
	"testing"

	"github.com/syllecta/syllecta/api/types"
)

// The losing copy of a hedged request could take an attempt, which nobody would then deliver.
func TestListenersRequestIsNotHedged(t *testing.T) {
	t.Parallel()
	if listening := (request{in: types.Listening{}, repeatable: true}); listening.mayHedge() {
		t.Error("a listener's request may be hedged")
	}
	if reading := (request{repeatable: true}); !reading.mayHedge() {
		t.Error("another repeatable request may not be hedged")
	}
}
