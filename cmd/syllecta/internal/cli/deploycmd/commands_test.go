package deploycmd

import (
	"testing"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/test/testcluster"
)

var program = clitest.ProgramOf(func(t *cli.Terminal) []*cobra.Command {
	return append(Commands(t, Release{}), ClusterCommands(t)...)
})

func TestMain(m *testing.M) {
	testcluster.CleanEnvironment()
	m.Run()
}
