package recordcmd

import (
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/test/testcluster"
)

var program = clitest.ProgramOf(Commands)

func TestMain(m *testing.M) {
	testcluster.CleanEnvironment()
	m.Run()
}
