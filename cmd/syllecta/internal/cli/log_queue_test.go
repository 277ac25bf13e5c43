package cli

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
)

// blockedLog takes no line until it is resumed.
type blockedLog struct {
	resumed chan struct{}

	mu   sync.Mutex
	text bytes.Buffer
}

func (l *blockedLog) Write(line []byte) (int, error) {
	<-l.resumed
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *blockedLog) resume() { close(l.resumed) }

func (l *blockedLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func newBlockedLogger(t *testing.T) (*Terminal, *slog.Logger, *blockedLog) {
	t.Helper()
	out := &blockedLog{resumed: make(chan struct{})}
	terminal := &Terminal{Err: out}
	log, err := terminal.NewServiceLogger("info", "json")
	if err != nil {
		t.Fatal(err)
	}
	return terminal, log, out
}

func TestLineIsWrittenBeforeTheLoggerReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, log, out := newBlockedLogger(t)
		log.Info("while blocked")
		out.resume()
		synctest.Wait()

		log.Info("before a crash")
		if got := out.String(); !strings.Contains(got, "before a crash") {
			t.Errorf("got %q, want the line that was just logged", got)
		}
	})
}

func TestBlockedLogDelaysOnceAndKeepsItsLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 1000
		_, log, out := newBlockedLogger(t)
		began := time.Now()
		for i := range count {
			log.Info("line", "n", i)
		}
		if got := time.Since(began); got != logPatience {
			t.Errorf("logging took %v, want %v", got, logPatience)
		}

		out.resume()
		synctest.Wait()
		lines := strings.Fields(out.String())
		if len(lines) != count {
			t.Fatalf("got %d lines, want %d", len(lines), count)
		}
		for i, line := range lines {
			if want := fmt.Sprintf(`"n":%d}`, i); !strings.HasSuffix(line, want) {
				t.Fatalf("line %d is %s, want it to end with %s", i, line, want)
			}
		}
	})
}

func TestFullLogQueueReportsWhatItDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const fitting, excess = 8, 3
		_, log, out := newBlockedLogger(t)
		for range fitting + excess {
			log.Info("large", "text", strings.Repeat("x", maxQueuedLogBytes/fitting))
		}
		out.resume()
		synctest.Wait()

		text := out.String()
		if got := strings.Count(text, `"msg":"large"`); got != fitting {
			t.Errorf("got %d lines, want %d", got, fitting)
		}
		if want := fmt.Sprintf(`"lines":%d}`+"\n", excess); !strings.HasSuffix(text, want) {
			t.Errorf("the log ends with %q, want %q", text[len(text)-100:], want)
		}
	})
}

// TestExitWaitsForASlowLog runs in real time, because Execute handles signals.
func TestExitWaitsForASlowLog(t *testing.T) {
	terminal, log, out := newBlockedLogger(t)
	failing := &cobra.Command{SilenceErrors: true, SilenceUsage: true, RunE: func(*cobra.Command, []string) error {
		log.Info("last line")
		time.AfterFunc(2*logPatience, out.resume)
		return errors.New("the reason")
	}}
	Execute(terminal, failing, []string{})
	_, afterLastLine, _ := strings.Cut(out.String(), "last line")
	if !strings.Contains(afterLastLine, "the reason") {
		t.Errorf("got %q, want the last line and then the error", out.String())
	}
}

func TestFlushGivesUpOnABlockedLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, log, out := newBlockedLogger(t)
		defer out.resume()
		log.Info("last line")
		began := time.Now()
		FlushLog(log)
		if got := time.Since(began); got != logFlushTimeout {
			t.Errorf("the flush took %v, want %v", got, logFlushTimeout)
		}
	})
}
