package harness

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// AdminVerb prepares a `syllecta` command that talks to node n with the admin token. The returned buffer collects both
// stdout and stderr. If the node has a Host, start the command with Host.Do.
func AdminVerb(ctx context.Context, n *Node, args ...string) (cmd *exec.Cmd, output *bytes.Buffer) {
	output = new(bytes.Buffer)
	cmd = exec.CommandContext(ctx, Binary(), args...)
	cmd.Env = append(os.Environ(), "SYLLECTA_SERVER="+n.URL(), "SYLLECTA_ADMIN_TOKEN="+AdminToken)
	cmd.Stdout = output
	cmd.Stderr = output
	return cmd, output
}

// Command runs a command of the binary against a node, and returns its output. For a node in a virtual network, the command
// runs on the node's host, because outside that network the node's address may belong to a real machine.
func Command(ctx context.Context, n *Node, args ...string) (output string, err error) {
	cmd, both := AdminVerb(ctx, n, args...)
	if n.Host != nil {
		err = n.Host.Do(cmd.Run)
	} else {
		err = cmd.Run()
	}
	return both.String(), err
}

// MustCommand is like Command, but ends the test if the command fails.
func MustCommand(t testing.TB, n *Node, args ...string) {
	t.Helper()
	if output, err := Command(t.Context(), n, args...); err != nil {
		t.Fatalf("syllecta %s: %v\n%s", strings.Join(args, " "), err, output)
	}
}

// RunBinary runs a command of the binary, and returns its output. It ends the test if the command fails.
func RunBinary(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.Command(Binary(), args...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("syllecta %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// WriteKEK makes a file with a key-encryption key.
func WriteKEK(t testing.TB) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "kek")
	if out, err := exec.Command(Binary(), "kek", "generate", "--out", path).CombinedOutput(); err != nil {
		t.Fatalf("syllecta kek generate: %v\n%s", err, out)
	}
	return path
}
