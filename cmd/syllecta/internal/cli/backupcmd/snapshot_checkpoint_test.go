package backupcmd

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/backupfile"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// stoppedCheckpoint returns the directory of a stopped node's checkpoint, which has one result.
func stoppedCheckpoint(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	n, err := cluster.Open(t.Context(), cluster.Config{
		DataDir: dir, RaftAddr: testcluster.FreeAddress(t), HTTPURL: "http://127.0.0.1:1", BootstrapExpect: 1, SnapshotThreshold: 1,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Shutdown(context.Background())
	testcluster.Eventually(t, "the node leads", n.IsLeader)
	_, _, err = n.Propose(t.Context(), cluster.Call{Command: fsm.CreateTenant{PublicID: "ten_1", Slug: "shop"}}, cluster.Call{Command: fsm.Complete{
		ID: fsm.RecordID{Tenant: 1, Scope: "s", Key: "k"}, Status: 200, Headers: []byte("{}"), Body: []byte(`"kept"`), TTLMs: 86_400_000,
	}})
	if err != nil {
		t.Fatal(err)
	}
	var tables []string
	found := func() bool {
		tables, _ = filepath.Glob(filepath.Join(dir, "snapshots", "*[0-9]", "rows", "*.sst"))
		return len(tables) > 0
	}
	testcluster.Eventually(t, "a checkpoint with the result", func() bool {
		if !found() {
			return false
		}
		state, _ := os.ReadFile(filepath.Join(tables[0], "..", "..", "state.bin"))
		return bytes.Contains(state, []byte("ten_1"))
	})
	if err := n.Shutdown(context.Background()); err != nil || !found() {
		t.Fatalf("%v, %v", tables, err)
	}
	return filepath.Join(tables[0], "..", "..")
}

func TestSnapshotVerbsReadACheckpoint(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	dir := stoppedCheckpoint(t)
	before, _ := os.ReadDir(filepath.Dir(dir))
	var shown fileJSON
	for _, path := range []string{dir, filepath.Join(dir, "state.bin")} {
		out, errText, code := program.Run(t, nil, "snapshot", "inspect", path, "--json")
		clitest.MustExit(t, path, code, cli.ExitOK, out+errText)
		assert.MustEqual(t, path+": error in decoding "+out, json.Unmarshal([]byte(out), &shown), nil)
		assert.MustEqual(t, path+": records", shown.Records, 1)
		assert.MustEqual(t, path+": tenants", shown.Tenants, 1)
	}
	a := newSnapshotAPI(t)
	if _, errText, code := program.Run(t, a.env(), "snapshot", "restore", dir, "--yes"); code != cli.ExitOK {
		t.Fatalf("%d %s", code, errText)
	}
	held, err := cluster.Inspect(bytes.NewReader(a.restored))
	if assert.NoError(t, "inspecting what the leader got", err) {
		assert.Equal(t, "restored records", held.State.Records, 1)
	}
	assert.Equal(t, "restored bytes", int64(len(a.restored)), shown.Bytes)
	assert.Equal(t, `the restored bytes contain "kept"`, bytes.Contains(a.restored, []byte(`"kept"`)), true)

	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := backupfile.Open(interrupted, dir, backupfile.Options{}); err == nil {
		t.Error("the tables are read to their end after an interrupt")
	}
	a.restored = nil
	manifests, _ := filepath.Glob(filepath.Join(dir, "rows", "MANIFEST*"))
	if err := os.Truncate(manifests[0], 1); err != nil {
		t.Fatal(err)
	}
	_, errText, code := program.Run(t, a.env(), "snapshot", "restore", dir, "--yes")
	clitest.CheckExit(t, "a damaged checkpoint", code, cli.ExitFailure, errText)
	assert.Contains(t, "a damaged checkpoint: stderr", errText, "MANIFEST")
	if a.restored != nil {
		t.Errorf("a damaged checkpoint: the leader got %d bytes, want no request", len(a.restored))
	}
	testcluster.Eventually(t, "the temporary stores are removed", func() bool {
		after, _ := os.ReadDir(filepath.Dir(dir))
		return len(after) == len(before)
	})
}
