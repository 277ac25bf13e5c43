// Package clitest runs command lines in the process of a test, and fakes the API that they call. It links no part of the
// server, so that the tests of a group of commands build quickly.
package clitest

import (
	"bytes"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

// Program makes a command tree, a new one for each command line.
type Program func(*cli.Terminal) *cobra.Command

// ProgramOf returns a program that has only these groups of commands.
func ProgramOf(groups ...func(*cli.Terminal) []*cobra.Command) Program {
	return func(t *cli.Terminal) *cobra.Command {
		var commands []*cobra.Command
		for _, group := range groups {
			commands = append(commands, group(t)...)
		}
		return cli.NewRoot(t, "syllecta test", commands...)
	}
}

// RunAt executes a command line at a terminal, and returns the exit code.
func (p Program) RunAt(t *cli.Terminal, args []string) int { return cli.Execute(t, p(t), args) }

// Run executes a command line as a process with the given environment would. It removes the progress lines of transfers from
// errText.
func (p Program) Run(t *testing.T, environ map[string]string, args ...string) (out, errText string, code int) {
	t.Helper()
	out, errText, code = p.RunPiped(t, environ, strings.NewReader(""), "", args...)
	return out, transferLine.ReplaceAllString(errText, ""), code
}

// transferLine matches a line that shows the progress of a transfer. Whether a command prints such a line depends on the
// machine's speed.
var transferLine = regexp.MustCompile(`(?m)^[a-z ]+ \d.*(B/s|s so far)\n`)

// RunPiped executes a command line with the reader `in` as its standard input. The parameter `keyboard` is the path of a
// device from which the command may read a confirmation, or "".
func (p Program) RunPiped(t *testing.T, environ map[string]string, in io.Reader, keyboard string,
	args ...string,
) (out, errText string, code int) {
	t.Helper()
	var stdout, stderr bytes.Buffer
	env := func(name string) string { return environ[name] }
	code = p.RunAt(&cli.Terminal{In: in, Keyboard: keyboard, Out: &stdout, Err: &stderr, Env: env}, args)
	return stdout.String(), stderr.String(), code
}

// Complete asks for completions as a shell does. It returns the suggested completions, and the last line of the output,
// which is cobra's directive to the shell.
func (p Program) Complete(t *testing.T, environ map[string]string, args ...string) (offers []string, directive string) {
	t.Helper()
	out, _, code := p.Run(t, environ, append([]string{"__complete"}, args...)...)
	if code != cli.ExitOK {
		t.Fatalf("%q: exit code %d", args, code)
	}
	lines := strings.Split(strings.TrimSuffix(out, "\n"), "\n")
	return lines[:len(lines)-1], lines[len(lines)-1]
}

// NoFiles is the directive that keeps a shell from offering files.
const NoFiles = ":4"

// Case is a command line with the requests, output and exit code that a test expects. It is an alias, so that go vet accepts
// literals without field names.
type Case = struct {
	Args     string
	Requests []string
	Out      string
	ErrText  string
	Code     int
}

// Check runs the command line of a case against an [AdminAPI] with the given responses, and compares the outcome with the
// case.
func (p Program) Check(t *testing.T, c Case, answers map[string]string) {
	t.Helper()
	api := NewAdminAPI(t, answers)
	out, errText, code := p.Run(t, api.Env(), strings.Fields(c.Args)...)
	if out != c.Out || code != c.Code {
		t.Errorf("exit code %d, want %d, stdout\n%swant\n%s", code, c.Code, out, c.Out)
	}
	if want := Line(c.ErrText); errText != "syllecta: "+want && errText != want {
		t.Errorf("stderr\n%swant\n%s", errText, want)
	}
	if !slices.Equal(api.Requests, c.Requests) {
		t.Errorf("got requests %q, want %q", api.Requests, c.Requests)
	}
}

// CheckExit checks a command's exit code, and returns whether it is the wanted one. A failure shows the command's output,
// which usually names the cause.
func CheckExit(t *testing.T, what string, got, want int, output string) bool {
	t.Helper()
	if got != want {
		t.Errorf("%s: exit code = %d, want %d\n%s", what, got, want, output)
	}
	return got == want
}

// MustExit is like [CheckExit], but ends the test if the exit code differs.
func MustExit(t *testing.T, what string, got, want int, output string) {
	t.Helper()
	if !CheckExit(t, what, got, want, output) {
		t.FailNow()
	}
}
