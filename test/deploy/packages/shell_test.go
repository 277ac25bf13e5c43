package packages

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/internal/mdtest"
)

const (
	repository = "https://github.com/syllecta/syllecta"

	// sharedGoFlags are those of build.sh.
	sharedGoFlags = "-trimpath -gcflags=all=-dwarf=false"

	// These two are words for a shell.
	buildScript = `"$SOURCE"/cmd/syllecta/packaging/build.sh`
	programs    = `"$SOURCE"/test/deploy/packages/testdata`
)

// checkout is the root of this repository.
var checkout = func() string {
	root, err := filepath.Abs("../../..")
	if err != nil {
		panic(err)
	}
	return root
}()

// shell runs commands as a user would, in an empty directory outside the checkout.
type shell struct {
	t   *testing.T
	dir string
	env []string
}

func newShell(t *testing.T, env ...string) shell {
	// The settings of build.sh let every go command reuse the dependencies that build.sh compiled.
	base := append(os.Environ(), "SOURCE="+checkout, "CGO_ENABLED=0", "GOFLAGS="+sharedGoFlags, "GOWORK=off",
		"PIP_DISABLE_PIP_VERSION_CHECK=1", "npm_config_prefer_offline=true", "npm_config_audit=false", "npm_config_fund=false")
	base = slices.DeleteFunc(base, func(v string) bool { return strings.HasPrefix(v, "SYLLECTA_") })
	return shell{t: t, dir: t.TempDir(), env: base}.with(env...)
}

func (sh shell) with(env ...string) shell {
	sh.env = slices.Concat(sh.env, env)
	return sh
}

func (sh shell) command(script string) *exec.Cmd {
	cmd := exec.CommandContext(sh.t.Context(), "bash", "-ec", script)
	cmd.Dir, cmd.Env = sh.dir, sh.env
	return cmd
}

// run returns all that a script prints. The script must succeed.
func (sh shell) run(script string) string {
	sh.t.Helper()
	out, err := sh.command(script).CombinedOutput()
	if err != nil {
		sh.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

func (sh shell) expect(want, script string) {
	sh.t.Helper()
	if out := sh.run(script); !strings.Contains(out, want) {
		sh.t.Errorf("%s: want %q in\n%s", script, want, out)
	}
}

// documented returns the command of a page that begins with prefix, without its comment.
func documented(t *testing.T, page, prefix string) string {
	t.Helper()
	line := mdtest.Read(t, page).Line(prefix)
	command, _, _ := strings.Cut(line, " # ")
	return command
}

func withVersion(command, version string) string {
	return regexp.MustCompile(`\d+\.\d+\.\d+`).ReplaceAllLiteralString(command, version)
}

func read(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	assert.Must(t, err)
	return string(content)
}
