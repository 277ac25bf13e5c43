package server

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cluster"
)

func TestConnectionsFitTheOpenFiles(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ wanted, limit, want int }{
		{10_000, 65_536, 61_440}, {10_000, 1_024, 768}, {100, 1_024, 768}, {10_000, 64, 16}, {10_000, 31, 0},
	} {
		var log bytes.Buffer
		got, err := fitConnections(c.wanted, c.limit, slog.New(slog.NewTextHandler(&log, nil)))
		if got != c.want || (err != nil) != (c.want == 0) || strings.Contains(log.String(), "ulimit") != (0 < got && got < c.wanted) {
			t.Errorf("%+v: %d, %v, %s", c, got, err, log.String())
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
