package repository

import (
	"testing"

	"github.com/syllecta/syllecta/test/testcluster"
)

func TestMain(m *testing.M) {
	testcluster.CleanEnvironment()
	m.Run()
}
