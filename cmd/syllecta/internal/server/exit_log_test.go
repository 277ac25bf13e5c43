package server

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

// slowLog keeps its last line. Each line takes longer than a logger waits.
type slowLog struct{ last atomic.Value }

func (l *slowLog) Write(line []byte) (int, error) {
	time.Sleep(exitWithin / 4)
	l.last.Store(string(line))
	return len(line), nil
}

func TestEmergencyExitFlushesASlowLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := new(slowLog)
		log, err := (&cli.Terminal{Err: out}).NewServiceLogger("info", "json")
		if err != nil {
			t.Fatal(err)
		}
		log.Info("an earlier line")
		var got string
		exit := func(int) { got, _ = out.last.Load().(string) }
		emergencyExit{log: log, handOver: func() {}, exit: exit}.now("the reason")
		if !strings.Contains(got, "the reason") {
			t.Errorf("the last line before the exit: got %q, want the reason", got)
		}
	})
}
