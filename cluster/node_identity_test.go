package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

func TestIdentity(t *testing.T) {
	t.Parallel()
	keep := func(content string) func(t *testing.T, dir string) {
		return func(t *testing.T, dir string) {
			if err := os.WriteFile(filepath.Join(dir, "node-id"), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	withLog := func(t *testing.T, dir string) {
		if err := os.WriteFile(filepath.Join(dir, "raft.db"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, tc := range map[string]struct {
		before     func(t *testing.T, dir string)
		configured string
		want       string
		refusal    []string
	}{
		"new, configured":           {nil, "n1", "n1", nil},
		"kept":                      {keep("n1\n"), "", "n1", nil},
		"kept and configured":       {keep("n1\n"), "n1", "n1", nil},
		"kept, another configured":  {keep("n1\n"), "n2", "", []string{`"n1"`, `"n2"`}},
		"kept, damaged":             {keep("n1\x00\n"), "", "", []string{"node-id", "does not contain a valid node id"}},
		"kept, empty":               {keep(""), "", "", []string{"node-id", "does not contain a valid node id"}},
		"missing beside a log":      {withLog, "", "", []string{"node-id", "is missing"}},
		"missing beside, config'ed": {withLog, "n1", "", []string{"node-id", "is missing"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			if tc.before != nil {
				tc.before(t, dir)
			}
			got, err := identity(dir, tc.configured)
			if got != tc.want || (err == nil) != (tc.refusal == nil) {
				t.Fatalf("%q, %v", got, err)
			}
			for _, w := range tc.refusal {
				if !strings.Contains(err.Error(), w) {
					t.Errorf("%q does not say %q", err, w)
				}
			}
			again, err := identity(dir, "")
			if tc.refusal == nil {
				assert.Must(t, err)
				assert.Equal(t, "id at the next start", again, got)
			}
		})
	}
}

func TestIdentityIsDrawn(t *testing.T) {
	t.Parallel()
	seen := make(map[string]bool)
	for range 20 {
		id, err := identity(t.TempDir(), "")
		assert.Must(t, err)
		assert.MustMatch(t, id, namePattern.String())
		assert.MustEqual(t, id+" was drawn before", seen[id], false)
		seen[id] = true
	}
}

// TestOpenRefusesAnotherIdentity goes through Open: a directory's node keeps its id, or does not start.
func TestOpenRefusesAnotherIdentity(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := openNode(t, Config{DataDir: dir, NodeID: "n1"})
	closeNode(t, n)
	if _, err := Open(t.Context(), Config{DataDir: dir, NodeID: "n2", RaftAddr: freeAddr(t)}); err == nil ||
		!strings.Contains(err.Error(), `"n1"`) {
		t.Errorf("another id: %v", err)
	}
	remove(t, filepath.Join(dir, "node-id"))
	if _, err := Open(t.Context(), Config{DataDir: dir, RaftAddr: freeAddr(t)}); err == nil ||
		!strings.Contains(err.Error(), "is missing, but a Raft log exists") {
		t.Errorf("no id: %v", err)
	}
}

// TestTicketKeyIsKept: peers redirect requests to a node that is just back from a crash, and do not know yet that it was away.
func TestTicketKeyIsKept(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first, err := keptTicketKey(dir)
	if err != nil || len(first) != ticketKeyBytes {
		t.Fatalf("%d bytes, %v", len(first), err)
	}
	if again, err := keptTicketKey(dir); err != nil || string(again) != string(first) {
		t.Errorf("another key after a restart, %v", err)
	}
	path := filepath.Join(dir, ticketKeyFile)
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info, err)
	}
	if err := os.WriteFile(path, first[:5], 0o600); err != nil {
		t.Fatal(err)
	}
	if again, err := keptTicketKey(dir); assert.NoError(t, "replace the damaged key", err) {
		assert.Equal(t, "length of the new key", len(again), ticketKeyBytes)
		assert.NotEqual(t, "new key", string(again), string(first))
	}
}

// TestMissingIdentity: a node does not start on a log without the files that say whose it is.
func TestMissingIdentity(t *testing.T) {
	t.Parallel()
	intact := t.TempDir()
	n := openNode(t, Config{DataDir: intact, BootstrapExpect: 1})
	waitForLeader(t, n)
	closeNode(t, n)
	for _, name := range []string{nodeIDFile, diskIDFile, clusterFile} {
		dir := copyDir(t, intact)
		remove(t, filepath.Join(dir, name))
		n, err := Open(t.Context(), Config{DataDir: dir, RaftAddr: freeAddr(t)})
		if err == nil {
			closeNode(t, n)
		}
		if err == nil || !strings.Contains(err.Error(), name+" is missing, but a Raft log exists") {
			t.Errorf("without %s: %v", name, err)
		}
	}
}
