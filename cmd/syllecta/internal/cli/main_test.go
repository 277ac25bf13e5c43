package cli_test

import (
	"testing"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clustercmd"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/gatewaycmd"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/recordcmd"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/tenantcmd"
	"github.com/syllecta/syllecta/test/testcluster"
)

// program has the groups that link no server. Their commands show how the shared flags and steps behave.
var program = clitest.ProgramOf(recordcmd.Commands, gatewaycmd.Commands, clustercmd.Commands,
	func(t *cli.Terminal) []*cobra.Command { return tenantcmd.Commands(t, tenantcmd.Generators{}) })

func TestMain(m *testing.M) {
	testcluster.CleanEnvironment()
	m.Run()
}
