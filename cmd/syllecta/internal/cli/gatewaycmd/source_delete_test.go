package gatewaycmd

import (
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
)

func TestDeletingASourceWithUnmatchedEvents(t *testing.T) {
	t.Parallel()
	const (
		show, remove = "GET " + shopSources + "/src_1", "DELETE " + shopSources + "/src_1"
		showBlocked  = "GET " + shopSources + "/src_2"
	)
	responses := map[string]string{
		show:        `{"id":"src_1","intake":{"awaitingReplay":2}}`,
		remove:      `{"ok":true}`,
		showBlocked: `{"id":"src_2","intake":{"awaitingReplay":2},"destinations":[{},{"delivery":{"queued":1,"failed":2}}]}`,
	}
	for _, c := range []clitest.Case{
		{Args: "source delete src_1 --tenant shop", Requests: []string{show}, Code: cli.ExitUsage,
			ErrText: "deleting src_1 would destroy the payloads of 2 unmatched events, which reached no destination; " +
				"there is no terminal for the confirmation prompt, so add --yes to confirm"},
		{Args: "source delete src_1 --tenant shop --yes", Requests: []string{remove}, Out: "source src_1 was deleted\n"},
		{Args: "source delete src_2 --tenant shop", Requests: []string{showBlocked}, Code: cli.ExitConflict,
			ErrText: "the source has queued, held or failed events; deliver or ignore them first; nothing was deleted"},
	} {
		t.Run(c.Args, func(t *testing.T) {
			t.Parallel()
			program.Check(t, c, responses)
		})
	}
}
