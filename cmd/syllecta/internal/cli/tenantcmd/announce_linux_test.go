package tenantcmd

import (
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
)

// TestNextStepOnATerminal checks the advice for people. TestVerbs checks that scripts get none.
func TestNextStepOnATerminal(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]string{
		"tenant create shop":              "Created tenant shop. Next, create an API key for it: syllecta key create --tenant shop\n",
		"tenant create shop --json":       "",
		"key create --tenant shop":        "Created an API key. Save it now, and pass it to your service in SYLLECTA_API_KEY.\n",
		"key create --tenant shop --json": "",
	} {
		environ := clitest.NewAdminAPI(t, clitest.CannedAnswers).Env()
		_, tty := clitest.OpenTerminal(t)
		var shown strings.Builder
		term := &cli.Terminal{In: strings.NewReader(""), Out: tty, Err: &shown, Env: func(name string) string { return environ[name] }}

		code := program.RunAt(term, strings.Fields(command))
		if code != cli.ExitOK || shown.String() != want {
			t.Errorf("%s: exit code %d and stderr %q, want 0 and %q", command, code, &shown, want)
		}
	}
}
