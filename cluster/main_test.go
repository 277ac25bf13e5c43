package cluster

import (
	"os"
	"testing"

	"github.com/syllecta/syllecta/test/testcluster"
)

func TestMain(m *testing.M) {
	testcluster.RunMoreAtATime()
	os.Exit(m.Run())
}
