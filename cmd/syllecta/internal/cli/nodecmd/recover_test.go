package nodecmd

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// stoppedNode returns the data directory of a node that was a cluster of one, and its raft address.
func stoppedNode(t *testing.T) (dir, address string) {
	t.Helper()
	dir = t.TempDir()
	address = testcluster.FreeAddress(t)
	n, err := cluster.Open(t.Context(), cluster.Config{
		NodeID: "node1", DataDir: dir, RaftAddr: address, HTTPURL: "http://127.0.0.1:1", BootstrapExpect: 1,
	})
	if err != nil {
		t.Fatal(err)
	}
	testcluster.Eventually(t, "the node leads", n.IsLeader)
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := n.Shutdown(ctx); err != nil {
		t.Fatal(err)
	}
	return dir, address
}

func TestRecoverVerb(t *testing.T) {
	t.Parallel()
	dir, address := stoppedNode(t)
	plan := filepath.Join(dir, "peers.json")

	out, errText, code := program.Run(t, nil, "recover", "--data-dir", dir)
	if code != cli.ExitOK || errText != "" {
		t.Fatalf("%d %s", code, errText)
	}
	for _, words := range []string{
		"last term", "last index", "node1 at " + address, "epoch 1 now, 2 after the recovery", "may be lost",
		"Do not restart any other node with its existing data directory", "Nothing was changed",
	} {
		if !strings.Contains(out, words) {
			t.Errorf("%q is not in\n%s", words, out)
		}
	}
	if _, err := os.Stat(plan); err == nil {
		t.Fatal("looking left a plan behind")
	}

	if higher, errText, _ := program.Run(t, nil, "recover", "--data-dir", dir, "--min-epoch",
		"7"); !strings.Contains(higher, "epoch 1 now, 7 after the recovery") {
		t.Errorf("with a minimum epoch: %s%s", errText, higher)
	}

	config := filepath.Join(t.TempDir(), "syllecta.toml") // the node's own
	if err := os.WriteFile(config, []byte(fmt.Sprintf("data_dir = %q\nraft_addr = %q\n", dir, address)), 0o600); err != nil {
		t.Fatal(err)
	}
	if again, errText, code := program.Run(t, nil, "recover", "--config", config); code != cli.ExitOK || again != out {
		t.Errorf("%d %s, with the settings of the node:\n%s", code, errText, again)
	}

	out, _, code = program.Run(t, nil, "recover", "--data-dir", dir, "--yes")
	clitest.MustExit(t, "recover --yes", code, cli.ExitOK, out)
	if _, err := os.Stat(plan); err != nil {
		t.Fatalf("the plan: %v\n%s", err, out)
	}
	assert.MustMatch(t, out, `\nPrepared\.`)
	if out, _, _ = program.Run(t, nil, "recover", "--data-dir", dir); !strings.Contains(out, "is already prepared") {
		t.Errorf("it does not tell of the plan:\n%s", out)
	}

	out, _, code = program.Run(t, nil, "recover", "--data-dir", dir, "--json",
		"--peer", "node1="+address, "--peer", "node2=10.0.0.2:4100")
	var report recoveryReport
	if err := json.Unmarshal([]byte(out), &report); err != nil || code != cli.ExitOK {
		t.Fatalf("%d %v\n%s", code, err, out)
	}
	assert.Equal(t, "NodeID", report.NodeID, "node1")
	assert.NotEqual(t, "ClusterID", report.ClusterID, "")
	assert.NotEqual(t, "LastIndex", report.LastIndex, 0)
	assert.NotEqual(t, "LastTerm", report.LastTerm, 0)
	assert.Equal(t, "NewEpoch", report.NewEpoch, 2)
	assert.Equal(t, "Prepared", report.Prepared, true)
	if assert.Equal(t, "members", len(report.Members), 1) {
		assert.Equal(t, "the member votes", report.Members[0].Voter, true)
		assert.Equal(t, "the member's address", report.Members[0].Address, address)
	}
	if assert.Equal(t, "peers", len(report.Peers), 2) {
		assert.Equal(t, "the second peer's address", report.Peers[1].Address, "10.0.0.2:4100")
	}
}

func TestRecoverVerbRefuses(t *testing.T) {
	t.Parallel()
	dir, _ := stoppedNode(t)
	missing := filepath.Join(dir, "x")
	for name, c := range map[string]struct {
		args  []string
		code  int
		words string
	}{
		"no directory":        {nil, cli.ExitUsage, "--data-dir is required"},
		"no node":             {[]string{"--data-dir", t.TempDir()}, cli.ExitFailure, "not an initialized data directory"},
		"no such directory":   {[]string{"--data-dir", missing, "--yes"}, cli.ExitFailure, "not an initialized data directory"},
		"no address":          {[]string{"--data-dir", dir, "--peer", "node1"}, cli.ExitUsage, "use ID=HOST:PORT"},
		"no port":             {[]string{"--data-dir", dir, "--peer", "node1=10.0.0.1"}, cli.ExitUsage, "use ID=HOST:PORT"},
		"without this node":   {[]string{"--data-dir", dir, "--peer", "n=h:1", "--yes"}, cli.ExitFailure, "one of the peers"},
		"an unwanted operand": {[]string{"--data-dir", dir, "now"}, cli.ExitUsage, "unknown command"},
	} {
		_, errText, code := program.Run(t, nil, append([]string{"recover"}, c.args...)...)
		if code != c.code || !strings.Contains(errText, c.words) {
			t.Errorf("%s: %d %q", name, code, errText)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "peers.json")); err == nil {
		t.Error("a plan was left behind")
	}
}
