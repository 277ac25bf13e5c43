package deploy

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

const buildScript = "cmd/syllecta/packaging/build.sh"

// buildOnce returns the server's binary. The tests share it, because linking takes seconds.
var buildOnce func() (string, error)

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "syllecta-deploy")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	buildOnce = sync.OnceValues(func() (string, error) { return testcluster.Build(dir) })
	m.Run()
}

// output runs a command, which must succeed.
func output(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s%s", cmd, err, out, &stderr)
	}
	return string(out)
}

func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	return output(t, exec.Command(name, args...))
}

// start runs a command until stop is called or the test ends.
func start(t *testing.T, cmd *exec.Cmd) (stop func()) {
	t.Helper()
	var log bytes.Buffer
	cmd.Stderr = &log
	p, err := testcluster.StartProcess(cmd, "", nil)
	assert.Must(t, err)
	stop = sync.OnceFunc(func() {
		p.Signal(syscall.SIGTERM)
		if <-p.Exited; t.Failed() {
			t.Logf("%v: %v\n%s", cmd, cmd.ProcessState, &log)
		}
	})
	t.Cleanup(stop)
	return stop
}

// container returns a command of syllecta with the files, the environment and the network of one container.
type container func(args ...string) *exec.Cmd

// await repeats a command until its output matches a pattern.
func (c container) await(t *testing.T, pattern, command string) {
	t.Helper()
	want := regexp.MustCompile(pattern)
	assert.Must(t, testcluster.Poll(func() error {
		if out, err := c(strings.Fields(command)...).CombinedOutput(); !want.Match(out) {
			time.Sleep(100 * time.Millisecond) // each try is a process, and takes the processor from the nodes
			return fmt.Errorf("%s: %v, want %s in\n%s", command, err, pattern, out)
		}
		return nil
	}))
}

func TestBuildRefusesBadInput(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ env, version, want string }{
		{"ARCH=", "v0.5.0", `VERSION: "v0.5.0" is not allowed`},
		{"ARCH=x86_64", "0.5.0", `ARCH: "x86_64" is not allowed`},
		{"ONLY=deb rpm", "0.5.0", `ONLY: "rpm" is not allowed`},
	} {
		out, err := exec.Command("env", "OUT="+t.TempDir(), c.env, "../../"+buildScript, c.version).CombinedOutput()
		if err == nil || !strings.Contains(string(out), c.want) {
			t.Errorf("%+v: got %v, %s", c, err, out)
		}
	}
}
