package releases

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestWithoutHistory shows that a shallow clone cannot turn the checks off in CI.
func TestWithoutHistory(t *testing.T) {
	tools := t.TempDir() // too few for .ci/lint to install or run a linter
	for _, name := range []string{"bash", "dirname", "git"} {
		path, err := exec.LookPath(name)
		assert.Must(t, err)
		assert.Must(t, os.Symlink(path, filepath.Join(tools, name)))
	}
	for name, line := range map[string][]string{
		"releases": {os.Args[0], "-test.run=^TestReleasedClients$"},
		"linters":  {"bash", "../../.ci/lint"},
	} {
		for _, ci := range []string{"", "true"} {
			t.Run(name+"/CI="+ci, func(t *testing.T) {
				cmd := exec.CommandContext(t.Context(), line[0], line[1:]...)
				cmd.Env = append(os.Environ(), "CI="+ci, testcluster.RequireTools+"="+ci, "PATH="+tools, "GIT_DIR="+t.TempDir())
				out, err := cmd.CombinedOutput()
				if (err != nil) != (ci != "") || !strings.Contains(string(out), "git fetch --unshallow") {
					t.Errorf("error %v after:\n%s", err, out)
				}
			})
		}
	}
}
