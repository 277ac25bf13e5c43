package backupcmd

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
)

// TestRestoreFromAPipeIsConfirmed types at the terminal while standard input has the backup.
func TestRestoreFromAPipeIsConfirmed(t *testing.T) {
	t.Parallel()
	for typed, want := range map[string]int{"green\n": cli.ExitOK, "no\n": cli.ExitFailure} {
		var restored atomic.Bool
		node := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
			clitest.BodyOf(t, r)
			restored.CompareAndSwap(false, r.URL.Path == "/v1/admin/snapshot")
			io.WriteString(w, `{"clusterName":"green","warning":"another key"}`)
		})
		keyboard, tty := clitest.OpenTerminal(t)
		if _, err := keyboard.WriteString(typed); err != nil {
			t.Fatal(err)
		}
		env := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_ADMIN_TOKEN": clitest.Token, "TMPDIR": t.TempDir()}
		_, errText, code := program.RunPiped(t, env, bytes.NewReader(backupUnderKEK(t)), tty.Name(), "snapshot", "restore", "-")
		what := fmt.Sprintf("typed %q", typed)
		clitest.CheckExit(t, what, code, want, errText)
		assert.Equal(t, what+": restored", restored.Load(), want == cli.ExitOK)
		assert.Contains(t, what+": stderr", errText, "warning: another key\nThis replaces all data")
		if _, errText, code = program.RunPiped(t, env, tty, "", "snapshot", "verify", "-"); code != cli.ExitUsage || !strings.Contains(errText, "from a terminal") {
			t.Errorf("a terminal as the input: exit code %d, %s", code, errText)
		}
	}
}

func TestUnconfirmedRestoreNamesTheCause(t *testing.T) {
	t.Parallel()
	node := clitest.NewNode(t, func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"clusterName":"green"}`)
	})
	const ctrlD = "\x04"
	for typed, want := range map[string]string{
		"blue\n": "the input does not match the cluster name \"green\"; nothing was changed",
		ctrlD:    "nothing was changed: EOF",
	} {
		keyboard, tty := clitest.OpenTerminal(t)
		if _, err := keyboard.WriteString(typed); err != nil {
			t.Fatal(err)
		}
		env := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_ADMIN_TOKEN": clitest.Token, "TMPDIR": t.TempDir()}
		_, errText, code := program.RunPiped(t, env, bytes.NewReader(backupUnderKEK(t)), tty.Name(), "snapshot", "restore", "-")
		if code != cli.ExitFailure {
			t.Errorf("%q: the exit code is %d, want %d", typed, code, cli.ExitFailure)
		}
		if !strings.Contains(errText, want) {
			t.Errorf("%q: the output is %q, want it to contain %q", typed, errText, want)
		}
	}
}
