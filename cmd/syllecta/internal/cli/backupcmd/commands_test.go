package backupcmd

import (
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clustercmd"
	"github.com/syllecta/syllecta/test/testcluster"
)

var program = clitest.ProgramOf(Commands, clustercmd.Commands)

func TestMain(m *testing.M) {
	testcluster.CleanEnvironment()
	m.Run()
}
