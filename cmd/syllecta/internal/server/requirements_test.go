package server

import (
	"bytes"
	"fmt"
	"log/slog"
	"testing"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestConnectionsFitTheOpenFiles(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ wanted, limit, want int }{
		{10_000, 65_536, 61_440}, {10_000, 1_024, 768}, {100, 1_024, 768}, {10_000, 64, 16}, {10_000, 31, 0},
	} {
		var log bytes.Buffer
		got, err := fitConnections(c.wanted, c.limit, slog.New(slog.NewTextHandler(&log, nil)))
		what := fmt.Sprintf("%d wanted with a limit of %d", c.wanted, c.limit)
		assert.Equal(t, what+": connections", got, c.want)
		assert.Equal(t, fmt.Sprintf("%s: refused (%v)", what, err), err != nil, c.want == 0)
		if 0 < got && got < c.wanted {
			assert.Contains(t, what+": log", log.String(), "ulimit")
		} else {
			assert.Lacks(t, what+": log", log.String(), "ulimit")
		}
	}
}

func TestSmallMemoryBudgetIsLogged(t *testing.T) {
	t.Parallel()
	for budget, want := range map[int64]bool{0: false, 100: true, 101: false} {
		var log bytes.Buffer
		if checkMemory(cluster.Memory{Used: 80, Budget: budget}, slog.New(slog.NewTextHandler(&log, nil))); (log.Len() > 0) != want {
			t.Errorf("budget %d: %q", budget, log.String())
		}
	}
}
