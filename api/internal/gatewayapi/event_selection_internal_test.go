package gatewayapi

import (
	"fmt"
	"testing"

	"github.com/syllecta/syllecta/fsm"
)

func TestLargePayloadsAreCopiedInCommandsOfTheirOwn(t *testing.T) {
	t.Parallel()
	s := selection{events: make([]selectedEvent, 203)}
	s.events[0], s.events[1] = selectedEvent{destination: 1, payloadBytes: 1 << 20}, selectedEvent{destination: 1, payloadBytes: 1 << 20}
	var sizes []int
	for _, cmd := range s.replayToCommands() {
		sizes = append(sizes, len(cmd.(fsm.ReplayTo).Events))
	}
	if fmt.Sprint(sizes) != "[200 1 1 1]" {
		t.Error(sizes)
	}
}
