package main

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// program has all commands, and runs them in the process of the test.
var program = clitest.Program(newRoot)

// binary builds the program once for all tests of this package.
var binary = sync.OnceValues(func() (string, error) { return testcluster.Build(binaryDir) })

var binaryDir string

func TestMain(m *testing.M) {
	testcluster.CleanEnvironment()
	dir, err := os.MkdirTemp("", "syllecta-test-")
	if err != nil {
		panic(err)
	}
	binaryDir = dir
	code := m.Run()
	os.RemoveAll(dir)
	os.Exit(code)
}

func TestUsageErrors(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{
		{"nonsense"}, {"tenant", "nonsense"}, {"server", "--nonsense"}, {"version", "argument"}, {"tenant", "create"},
		{"key", "create", "--tenant"}, {"key", "list"}, {"dev", "--nodes=2"}, {"dev", "--port=80"},
		{"dev", "--bind=0.0.0.0:4000"}, {"generate", "compose", "--image=a b"},
		{"dev", "--raft-multiplier=0"}, {"server", "--data-dir="}, {"tenant", "create", "x", "--monthly-claims=-1"},
	} {
		out, errText, code := program.Run(t, map[string]string{"SYLLECTA_ADMIN_TOKEN": clitest.Token}, args...)
		what := strings.Join(args, " ")
		clitest.CheckExit(t, what, code, cli.ExitUsage, errText)
		assert.Equal(t, what+": stdout", out, "")
		assert.Equal(t, fmt.Sprintf("%s: lines in %q", what, errText), strings.Count(errText, "\n"), 1)
		assert.HasPrefix(t, what+": stderr", errText, "syllecta: ")
	}
	if _, errText, _ := program.Run(t, nil, "tenant", "creat"); !strings.Contains(errText, "did you mean create?") {
		t.Errorf("got %q, want a suggestion", errText)
	}
}

func TestMistakesAreNamed(t *testing.T) {
	t.Parallel()
	api := clitest.NewAdminAPI(t, nil)
	for args, want := range map[string]string{
		"tenant create":                     "tenant create needs a slug: syllecta tenant create SLUG",
		"record show orders":                "record show needs a key",
		"events show":                       "events show needs an event ID",
		"tenant create a b":                 "tenant create has too many arguments",
		"tenat":                             "did you mean tenant?",
		"tenat list --json":                 "did you mean tenant?",
		"tenant create a --monthly-claim 1": "did you mean --monthly-claims?",
		"key list -tenant shop":             "did you mean --tenant?",
		"once --wiat 1s":                    "did you mean --wait?",
		"tenant list --nonsense":            "unknown flag: --nonsense\n",
		"tenant list --server https://" + api.Listener.Addr().String(): "the port does not use TLS, so use an http:// URL",
	} {
		if _, errText, code := program.Run(t, api.Env(), strings.Fields(args)...); code == cli.ExitOK || !strings.Contains(errText, want) {
			t.Errorf("%s: got exit code %d and %q, want %q", args, code, errText, want)
		}
	}
}

// exitCodesHelp is what scripts rely on.
const exitCodesHelp = `Exit codes:
  0  success
  1  failure
  2  invalid usage: a flag, setting or value is not allowed
  3  not found
  4  not authorized
  5  conflict: the resource already exists, or another client holds the lock
  6  no leader, cluster unreachable, or timeout; try again
  7  limit reached
  8  this node was removed from the cluster`

func TestHelp(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{
		{}, {"server"}, {"dev"}, {"tenant", "create"}, {"tenant", "list"}, {"key", "create"}, {"key", "list"},
		{"key", "revoke"}, {"version"}, {"tenant"}, {"key"}, {"tenant", "show"}, {"tenant", "update"}, {"tenant", "suspend"},
		{"tenant", "resume"}, {"plan"}, {"plan", "list"}, {"plan", "show"}, {"plan", "set"}, {"plan", "delete"}, {"usage"},
		{"audit"}, {"audit", "list"}, {"audit", "verify"}, {"source"}, {"source", "list"}, {"source", "show"},
		{"source", "create"}, {"source", "update"}, {"source", "enable"}, {"source", "disable"}, {"source", "delete"},
		{"source", "secret"}, {"source", "secret", "add"}, {"source", "secret", "remove"}, {"source", "roll-signing-secret"}, {"source", "test"},
		{"events"}, {"events", "list"}, {"events", "show"}, {"events", "replay"}, {"events", "ignore"}, {"events", "tail"},
		{"install"}, {"cluster", "up"}, {"cluster", "bundle"},
		{"ready"}, {"record"}, {"record", "list"}, {"record", "show"}, {"record", "complete"}, {"record", "delete"},
	} {
		out, _, code := program.Run(t, nil, append(args, "--help")...)
		_, examples, _ := strings.Cut(out, "Examples:\n")
		examples, _, _ = strings.Cut(examples, "\n\n")
		clitest.CheckExit(t, fmt.Sprint(args), code, cli.ExitOK, out)
		if n := strings.Count(examples, "  syllecta "); n < 2 || n > 3 {
			t.Errorf("%v: got %d examples, want 2 or 3 in\n%s", args, n, out)
		}
	}
	out, _, _ := program.Run(t, nil, "--help")
	if !strings.Contains(out, exitCodesHelp) {
		t.Error("the help does not document the exit codes")
	}
}

func TestCompletionScripts(t *testing.T) {
	t.Parallel()
	for _, shell := range []string{"bash", "zsh", "fish", "powershell"} {
		out, errText, code := program.Run(t, nil, "completion", shell)
		assert.Equal(t, shell+": exit code", code, cli.ExitOK)
		assert.Equal(t, shell+": stderr", errText, "")
		assert.Contains(t, shell+": script", out, "syllecta")
	}
}

func TestCompletion(t *testing.T) {
	t.Parallel()
	out, _, code := program.Run(t, nil, "__complete", "server", "--followers", "")
	if code != cli.ExitOK || !strings.HasPrefix(out, "redirect\nforward\n") {
		t.Errorf("got exit code %d, %q", code, out)
	}
}

func TestKeyGenerateHasTheServersFormats(t *testing.T) {
	t.Parallel()
	for line, prefix := range map[string]string{"key generate": "ck_", "key generate --signing-secret": "whsec_"} {
		if out, errText, code := program.Run(t, nil, strings.Fields(line)...); code != cli.ExitOK || !strings.HasPrefix(out, prefix) {
			t.Errorf("%s: exit code %d, %q, %s", line, code, out, errText)
		}
	}
}
