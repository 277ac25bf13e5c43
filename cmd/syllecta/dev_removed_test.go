package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/dev"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

func TestDevContinuesWithoutARemovedNode(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		removed, remaining string
		losesMark          bool
	}{
		"the first node": {removed: "node1", remaining: "node2 node3"},
		"a node that learns of it at its restart": {removed: "node3", remaining: "node1 node2", losesMark: true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			args := []string{fmt.Sprintf("--port=%d", testcluster.FreeBlock(t)), "--data-dir=" + dir}
			p := startDev(t, args...)
			saved := types.Completion{Scope: "orders", Key: "order-1", Body: json.RawMessage(`"paid"`)}
			_, err := p.client().CompleteRecord(t.Context(), saved)
			assert.Must(t, err)

			p.remove(c.removed)
			exited := p.nextEventOf(c.removed)
			assert.Equal(t, "the removed node's first event", exited.Event, "exited")
			assert.Contains(t, "its message", exited.Message, "was removed from the cluster")
			assert.Contains(t, "its message", exited.Message, "continues with 2 of 2 nodes")

			// dev still restarts another node, and would have restarted the removed one by then.
			bystander := p.ready.Nodes[1]
			assert.Must(t, syscall.Kill(bystander.PID, syscall.SIGKILL))
			var e dev.Event
			p.next(&e, func() bool { return e.Node == c.removed || e.Event == "ready" })
			assert.Equal(t, "the next event", e.Message, "node2 is ready again; 2 of 2 nodes are running")
			assert.Must(t, p.cmd.Process.Signal(syscall.SIGTERM))
			p.awaitEnd()

			if c.losesMark {
				assert.Must(t, os.Remove(filepath.Join(dir, c.removed, "removed.json")))
			}
			again := startDev(t, args...)
			var names []string
			for _, n := range again.ready.Nodes {
				names = append(names, n.Name)
			}
			assert.Equal(t, "the second run's nodes", strings.Join(names, " "), c.remaining)
			found, err := again.client().Record(t.Context(), types.RecordQuery{Scope: saved.Scope, Key: saved.Key})
			assert.Must(t, err)
			assert.Equal(t, "the first run's record", found.Record != nil, true)
			assert.Must(t, again.cmd.Process.Signal(syscall.SIGTERM))
			again.awaitEnd()
		})
	}
}

func (p *devProcess) client() *client.Client {
	return assert.MustGet(client.New(client.WithServers(p.ready.URLs.API), client.WithAPIKey(p.ready.APIKey)))
}

// nextEventOf returns a node's next event, except for the elections and unrelated warnings of a busy machine.
func (p *devProcess) nextEventOf(node string) (e dev.Event) {
	p.t.Helper()
	p.next(&e, func() bool {
		unrelated := e.Event == "leader" || e.Event == "warning" && !strings.Contains(e.Message, "removed")
		return e.Node == node && !unrelated
	})
	return e
}

// remove repeats the command, because the cluster rejects it until the node that the self-check has killed is healthy.
func (p *devProcess) remove(node string) {
	p.t.Helper()
	var out []byte
	testcluster.Eventually(p.t, node+" is removed", func() bool {
		var err error
		out, err = exec.Command(p.cmd.Path, "cluster", "remove", node, "--yes",
			"--server", p.ready.Nodes[1].URL, "--admin-token-file", p.ready.AdminTokenFile).CombinedOutput()
		return err == nil
	}, func() string { return string(out) })
}
