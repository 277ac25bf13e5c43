package gatewaycmd

import (
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
)

func TestSecretThatTheSourceAlreadyHas(t *testing.T) {
	t.Parallel()
	const source = shopSources + "/src_1"
	responses := map[string]string{
		"POST " + source + "/secrets":         `{"id":"sec_1","hint":"wxyz","existed":true}`,
		"GET " + source:                       `{"secrets":[{"id":"sec_1","copies":["sec_2"]},{"id":"sec_2","copies":["sec_1"]}]}`,
		"DELETE " + source + "/secrets/sec_1": `{"ok":true}`,
	}
	t.Run("add", func(t *testing.T) {
		program.Check(t, clitest.Case{
			Args:     "source secret add src_1 --tenant shop --secret-file " + clitest.WriteFile(t, "whsec_a", 0o600),
			Requests: []string{"POST " + source + `/secrets {"secret":"whsec_a"}`},
			Out:      "src_1 already has this secret as sec_1 (ends in wxyz); nothing was added\n",
		}, responses)
	})
	t.Run("remove", func(t *testing.T) {
		program.Check(t, clitest.Case{
			Args:     "source secret remove src_1 sec_1 --tenant shop",
			Requests: []string{"GET " + source, "DELETE " + source + "/secrets/sec_1"},
			Out:      "secret sec_1 was removed from src_1\n",
			ErrText: "warning: the source still accepts this secret through the copy sec_2; " +
				"if you want to reject its webhooks, also run: syllecta source secret remove src_1 sec_2 --tenant shop",
		}, responses)
	})
}
