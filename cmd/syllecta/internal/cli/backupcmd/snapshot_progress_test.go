package backupcmd

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// awaitedText is an output that closes seen when a text is written to it.
type awaitedText struct {
	strings.Builder
	text string
	seen chan struct{}
	once sync.Once
}

func (w *awaitedText) Write(p []byte) (int, error) {
	if strings.Contains(string(p), w.text) {
		w.once.Do(func() { close(w.seen) })
	}
	return w.Builder.Write(p)
}

func TestRestoreShowsWhatTheNodesDo(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	stderr := &awaitedText{text: "n1 is loading a snapshot: 3 of 8 MiB", seen: make(chan struct{})}
	node := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/admin/cluster" {
			io.WriteString(w, `{"nodes":[{"id":"n1","reachable":true,"role":"leader","task":"loading a snapshot: 3 of 8 MiB"},`+
				`{"id":"n2","task":"out of date"},{"id":"n3"}]}`)
			return
		}
		if r.Method != http.MethodPost {
			http.NotFound(w, r)
			return
		}
		io.Copy(io.Discard, r.Body)
		select {
		case <-stderr.seen:
		case <-time.After(6 * cli.MeterEvery):
		}
		io.WriteString(w, `{"index":9,"epoch":3,"records":4}`)
	})
	path := filepath.Join(t.TempDir(), "b.snapshot")
	if err := os.WriteFile(path, testBackup(t), 0o600); err != nil {
		t.Fatal(err)
	}
	env := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_ADMIN_TOKEN": clitest.Token}
	term := &cli.Terminal{In: strings.NewReader(""), Out: io.Discard, Err: stderr, Env: func(name string) string { return env[name] }}
	code := program.RunAt(term, []string{"snapshot", "restore", path, "--yes"})
	got := stderr.String()
	clitest.CheckExit(t, "restore", code, cli.ExitOK, got)
	assert.Contains(t, "stderr", got, stderr.text)
	assert.Lacks(t, "stderr", got, "n2")
	if out, _, _ := program.Run(t, env, "cluster", "status"); !strings.Contains(out, stderr.text) {
		t.Errorf("cluster status: %s", out)
	}
}
