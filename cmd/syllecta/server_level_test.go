package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
)

// TestLowMaxFeatureLevelIsAnInvalidSetting requires the exit code after which systemd does not restart a node.
func TestLowMaxFeatureLevelIsAnInvalidSetting(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"--bootstrap", "--check"} {
		dir := t.TempDir()
		_, stderr, code := program.Run(t, nil, "server", mode, "--max-feature-level", "10",
			"--data-dir", filepath.Join(dir, "data"), "--secrets-dir", filepath.Join(dir, "secrets"))
		clitest.CheckExit(t, mode, code, cli.ExitUsage, stderr)
		assert.Contains(t, "stderr", stderr, "max_feature_level is 10", "save a backup")
		assert.Equal(t, "files written", len(assert.MustGet(os.ReadDir(dir))), 0)
	}
}
