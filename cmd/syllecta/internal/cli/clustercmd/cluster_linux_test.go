package clustercmd

import (
	"bytes"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
)

// TestRemovalIsConfirmed types at a terminal.
func TestRemovalIsConfirmed(t *testing.T) {
	t.Parallel()
	for typed, want := range map[string]struct {
		code    int
		removed bool
	}{
		"node3\n": {cli.ExitOK, true}, " node3 \n": {cli.ExitOK, true}, "\n": {cli.ExitFailure, false}, "y\n": {cli.ExitFailure, false},
		"node33\n": {cli.ExitFailure, false}, "\x04": {cli.ExitFailure, false},
	} {
		api := clitest.NewAdminAPI(t, clusterAnswers)
		keyboard, tty := clitest.OpenTerminal(t)
		if _, err := keyboard.WriteString(typed); err != nil {
			t.Fatal(err)
		}
		var out, errOut bytes.Buffer
		code := program.RunAt(&cli.Terminal{In: tty, Out: &out, Err: &errOut, Env: func(name string) string { return api.Env()[name] }},
			[]string{"cluster", "remove", "node3"})
		last := api.Requests[len(api.Requests)-1]
		if code != want.code || (last == "DELETE /v1/admin/nodes/node3") != want.removed {
			t.Errorf("%q: exit code %d, last request %s, %s", typed, code, last, &errOut)
		}
		for _, shown := range []string{"2 of them healthy", "Type node3 to remove it"} {
			if !strings.Contains(errOut.String(), shown) {
				t.Errorf("%q: %q is not shown: %s", typed, shown, &errOut)
			}
		}
	}
}
