package clustercmd

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestDoctorIgnores(t *testing.T) {
	t.Parallel()
	// nodeWith starts a node that lists warnings with these codes, and omits some more.
	nodeWith := func(more int, codes ...string) string {
		list := types.WarningList{More: more}
		for _, code := range codes {
			list.Warnings = append(list.Warnings, types.Warning{Code: code, Severity: "warning", Text: "about " + code})
		}
		return clitest.NewAdminAPI(t, map[string]string{
			"GET /readyz":            "{}",
			"GET /v1/admin/cluster":  `{"clusterName":"prod","leaderId":"n1","voters":1,"healthyVoters":1}`,
			"GET /v1/admin/warnings": string(assert.MustGet(json.Marshal(list))),
		}).URL
	}
	rejecting := func(status int, code string) string {
		routes := map[string]string{"GET /readyz": "{}", "GET /v1/admin/cluster": clitest.Problem(status, code)}
		return clitest.NewAdminAPI(t, routes).URL
	}
	lapsed := nodeWith(0, "locks_lapsed")
	two := nodeWith(0, "locks_lapsed", "future_code")
	for _, c := range []struct {
		name   string
		server string
		flags  string
		exit   int
	}{
		{"without the flag", lapsed, "", cli.ExitFailure},
		{"the only warning", lapsed, "--ignore locks_lapsed", cli.ExitOK},
		{"an unknown code", lapsed, "--ignore locks", cli.ExitFailure},
		{"one of two warnings", two, "--ignore locks_lapsed", cli.ExitFailure},
		{"repeated", two, "--ignore locks_lapsed --ignore future_code", cli.ExitOK},
		{"with a comma", two, "--ignore locks_lapsed,future_code", cli.ExitOK},
		{"unknown warnings are omitted", nodeWith(1, "locks_lapsed"), "--ignore locks_lapsed", cli.ExitFailure},
		{"only stuck events are omitted", nodeWith(1, "locks_lapsed", "events_stuck"), "--ignore locks_lapsed", cli.ExitOK},
		{"one node is busy", rejecting(503, "busy") + "," + nodeWith(0), "--ignore not_ready", cli.ExitOK},
		{"all nodes are busy", rejecting(503, "busy"), "--ignore not_ready", cli.ExitUnreachable},
		{"a wrong token", rejecting(403, "invalid_api_key"), "--ignore token_refused", cli.ExitNotAuthorised},
	} {
		t.Run(c.name, func(t *testing.T) {
			env := map[string]string{"SYLLECTA_SERVER": c.server, "SYLLECTA_ADMIN_TOKEN": clitest.Token}
			for _, command := range [][]string{{"doctor"}, {"doctor", "--json"}} {
				usual, _, _ := program.Run(t, env, command...)
				out, errText, exit := program.Run(t, env, slices.Concat(command, strings.Fields(c.flags))...)
				assert.Equal(t, "exit code", exit, c.exit)
				assert.Equal(t, "output", out, usual)
				assert.Equal(t, "standard error", errText, "")
			}
		})
	}
}
