//go:build !machines

package manual

import (
	"testing"

	"github.com/syllecta/syllecta/test/internal/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
