package gatewaycmd

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
)

// screen collects output, and passes for the terminal tty.
type screen struct {
	bytes.Buffer
	tty *os.File
}

func (s *screen) Fd() uintptr { return s.tty.Fd() }

func TestTerminalShowsTheSigningSecretBeforeTheTable(t *testing.T) {
	t.Parallel()
	_, tty := clitest.OpenTerminal(t)
	for _, command := range secretCommands {
		out := &screen{tty: tty}
		runSecretCommand(t, command, out)
		before, after, _ := strings.Cut(out.String(), "FIELD")
		if !strings.Contains(before, signingLine) {
			t.Errorf("%s: before the table, got %q, want the secret", command, before)
		}
		if strings.Contains(after, signingLine) {
			t.Errorf("%s: after the table, got %q, want no secret", command, after)
		}
	}
}
