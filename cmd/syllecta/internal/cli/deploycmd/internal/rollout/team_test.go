package rollout

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/clusterfile"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
)

// plainDirectory only keeps files.
type plainDirectory struct {
	Directory
	dir string
}

func (d plainDirectory) Path(name string) string { return filepath.Join(d.dir, name) }

func (d plainDirectory) Put(name string, content []byte) error {
	return os.WriteFile(d.Path(name), content, 0o600)
}

// newPlan returns the beginning of a plan that applies a file, and its directory.
func newPlan(t *testing.T, file string, hosts ...*Host) (*plan, workdir) {
	t.Helper()
	dir := workdir{plainDirectory{dir: t.TempDir()}, console{&cli.Terminal{Err: io.Discard}}}
	return &plan{survey: survey{
		Request: Request{FilePath: dir.Path(clusterfile.Name), Hosts: hosts},
		applies: true, file: fileOf(t, file), locals: map[string]localFile{},
	}}, dir
}

// surveyedChange reads the operator's files, and returns the change of a machine.
func surveyedChange(t *testing.T, p *plan, h *Host) (*change, error) {
	t.Helper()
	if err := readInputs(t.Context(), p, h); err != nil {
		t.Fatal(err)
	}
	return p.changeFor(h)
}

func TestEditsAreToldFromConflicts(t *testing.T) {
	t.Parallel()
	const file, onNode = nodeA + "operator_token_file = 'token'", machine.ConfigDir + "token"
	type run struct{ local, onNode string }
	for name, c := range map[string]struct {
		earlier      []run
		last         run
		wantConflict bool
	}{
		"an edit":                        {earlier: []run{{"1", "1"}}, last: run{"2", "1"}},
		"an edit after a refused run":    {earlier: []run{{"1", "1"}, {"2", "1"}}, last: run{"3", "1"}},
		"a new directory":                {last: run{"2", "1"}, wantConflict: true},
		"a colleague's edit":             {earlier: []run{{"1", "1"}}, last: run{"1", "2"}, wantConflict: true},
		"edits of both":                  {earlier: []run{{"1", "1"}, {"3", "2"}}, last: run{"3", "2"}, wantConflict: true},
		"a colleague has undone an edit": {earlier: []run{{"1", "1"}, {"2", "2"}}, last: run{"2", "1"}, wantConflict: true},
	} {
		t.Run(name, func(t *testing.T) {
			h := memberA(t, "", map[string]string{copyPath: file})
			h.settings["operator_token_file"] = onNode
			r, dir := newPlan(t, file, h)
			for _, next := range append(c.earlier, c.last) {
				h.files[onNode] = []byte(next.onNode)
				if err := dir.Put("token", []byte(next.local)); err != nil {
					t.Fatal(err)
				}
				dir.recordSynchronised(t.Context(), r)
			}
			r.dir.synchronised = dir.synchronised()

			change, err := surveyedChange(t, r, h)

			if err != nil {
				t.Fatal(err)
			}
			if got := string(change.files[onNode]); got != c.last.local || (len(change.conflicts) > 0) != c.wantConflict {
				t.Errorf("the node gets %q, with the conflicts %q", got, change.conflicts)
			}
		})
	}
}

func TestRevokedTokenStaysOutOfTheDirectory(t *testing.T) {
	t.Parallel()
	member := func(id, token string) *Host {
		h := &Host{ID: id, configuration: configuration{own: machine.Bundle{machine.AdminToken: []byte(token)}}}
		h.ClusterID = "cluster"
		return h
	}
	for name, c := range map[string]struct {
		directory, second string // the first member has the old token, and is the only one that serves
		want, wantRevoked string
	}{
		"the directory that has rotated": {"new", "new", "new", "a"},
		"a colleague's directory":        {"old", "new", "new", "a"},
		"a new directory":                {"", "new", "new", "a"},
		"the old token was put back":     {"new", "old", "old", ""},
	} {
		t.Run(name, func(t *testing.T) {
			missed, reached := member("a", "old"), member("b", c.second)
			reached.files = map[string][]byte{revokedPath: []byte(missed.tokenHash() + "\n")}
			r, _ := newPlan(t, nodeA, missed, reached)

			holders := r.holdersOf(machine.AdminToken, []*Host{missed})

			if got := currentKeys(machine.AdminToken, strings.Fields(c.directory), holders); !got.equal(keyList{c.want}) {
				t.Errorf("the directory gets %q", got)
			}
			if got := strings.Join(r.revokedNodes(), " "); got != c.wantRevoked {
				t.Errorf("the nodes with a revoked token are %q", got)
			}
		})
	}
}

func TestRevokedTokenOfTheOnlyNamedMachine(t *testing.T) {
	t.Parallel()
	missed := &Host{configuration: configuration{own: machine.Bundle{machine.AdminToken: []byte("old")}}}
	r, dir := newPlan(t, nodeA, missed)
	if err := dir.Put(revokedFile, []byte(missed.tokenHash())); err != nil {
		t.Fatal(err)
	}
	r.dir.revoked = dir.revokedInDirectory()
	if holders := r.holdersOf(machine.AdminToken, r.Hosts); len(holders) > 0 {
		t.Error("the directory would take the revoked token")
	}
}

func TestLostLockStopsCommands(t *testing.T) {
	t.Parallel()
	ended := make(chan struct{})
	close(ended)
	h := &Host{Login: "a", lockEnded: ended}
	if err := h.take(t.Context(), stopStep); err == nil || !strings.Contains(err.Error(), "held the lock on this machine was closed") {
		t.Errorf("got %v", err)
	}
}

func TestStaleFileIsBlamedOnlyForALostNode(t *testing.T) {
	t.Parallel()
	const nodeB = "[[nodes]]\nid = 'b'\nssh = 'b'\n"
	for name, c := range map[string]struct {
		copy      string
		wantStale bool
	}{
		"a replaced node":     {"revision = 3\n" + nodeA + strings.Replace(nodeB, "'b'", "'b2'", 1), true},
		"a removed node":      {"revision = 3\n" + nodeA, true},
		"a node that I add":   {"revision = 2\n" + nodeA, false},
		"a changed setting":   {"revision = 3\n" + nodeA + nodeB + "log_level = 'warn'", false},
		"a copy with garbage": {"[", false},
	} {
		t.Run(name, func(t *testing.T) {
			h := memberA(t, "", map[string]string{copyPath: c.copy})
			r, _ := newPlan(t, "revision = 2\n"+nodeA+nodeB, h)

			err := r.blameStaleFile(errors.New("b fails"))

			if strings.Contains(err.Error(), "your file is stale") != c.wantStale {
				t.Errorf("got %q", err)
			}
		})
	}
}
