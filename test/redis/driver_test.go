package redis

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// program is something that the tests start, if it is installed.
type program struct {
	command   []string
	installed func() bool
	install   string
}

var (
	golang = program{[]string{os.Args[0]}, succeeds("true"), ""}
	node   = program{strings.Fields("node js/driver.js"), succeeds("command -v node && test -d js/node_modules"), "npm --prefix js ci"}
	python = inPython("new")
	php    = program{strings.Fields("php php/driver.php"), succeeds("php php/driver.php"), "apt-get install $(cat php/packages.txt)"}
	java   = program{
		strings.Fields("java -XX:TieredStopAtLevel=1 -cp java/target/dependency/* java/Driver.java"),
		succeeds("command -v java && test -d java/target/dependency"), "mvn -f java dependency:copy-dependencies",
	}
	redisServer = program{[]string{"redis-server"}, succeeds("command -v redis-server"), "apt-get install redis-server"}
)

func inPython(lib string) program {
	return program{
		strings.Fields("env PYTHONPATH=python/lib/" + lib + " python3 -S python/driver.py"),
		succeeds("command -v python3 && test -d python/lib/" + lib), "python/install.sh",
	}
}

func succeeds(script string) func() bool {
	return sync.OnceValue(func() bool { return exec.Command("sh", "-c", script).Run() == nil })
}

// skipMissing reports one skipped test for each program that is not installed. The tests leave out what needs it.
func skipMissing(t *testing.T) {
	for name, p := range map[string]program{"node": node, "python": python, "php": php, "java": java, "redis": redisServer} {
		if !p.installed() {
			t.Run(name, func(t *testing.T) {
				if name == "java" { // its libraries take a minute to install, so only the stage long-integrations has them
					t.Skipf("the libraries of Java are tested on request: %s", p.install)
				}
				testcluster.Missing(t, "%s or its packages are not installed: %s", name, p.install)
			})
		}
	}
}

// process is a running program. It is killed when the test ends.
type process struct {
	*exec.Cmd
	stdin  io.Writer
	stdout *bufio.Scanner
}

func (p program) start(t *testing.T, args ...string) *process {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), p.command[0], p.command[1:]...)
	cmd.Args = append(cmd.Args, args...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	stdin, err := cmd.StdinPipe()
	assert.Must(t, err)
	stdout, err := cmd.StdoutPipe()
	assert.Must(t, err)
	assert.Must(t, cmd.Start())
	t.Cleanup(func() {
		if cmd.Wait(); t.Failed() && stderr.Len() > 0 {
			t.Logf("standard error of %s:\n%.3000s", p.command, &stderr)
		}
	})
	return &process{cmd, stdin, bufio.NewScanner(stdout)}
}

// line returns the next line that the process prints, or "" if it has ended or hangs.
func (p *process) line() string {
	defer time.AfterFunc(testcluster.Patience, func() { p.Process.Kill() }).Stop()
	if !p.stdout.Scan() {
		return ""
	}
	return p.stdout.Text()
}

// driver calls one library, as doc.go describes it.
type driver struct{ *process }

func (l library) driver(t *testing.T, url string) driver {
	t.Helper()
	p := l.language.start(t, l.name, url)
	if line := p.line(); line != "ready" {
		t.Fatalf("the driver of %s printed %q, want ready", l.name, line)
	}
	return driver{p}
}

func (d driver) call(verb, key string, lease time.Duration) string {
	fmt.Fprintln(d.stdin, verb, key, lease.Milliseconds())
	return d.line()
}

// expect also accepts a release that does not tell its result. So its callers look at the lock afterwards.
func (d driver) expect(t *testing.T, verb, key string, lease time.Duration, want bool) {
	t.Helper()
	if got := d.call(verb, key, lease); got != fmt.Sprint(want) && verb+" "+got != "release done" {
		t.Fatalf("%s %s: got %q, want %t", verb, key, got, want)
	}
}
