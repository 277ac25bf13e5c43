package browser

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

const patience = testcluster.Patience

// binary builds the program once, and returns its path.
var binary func() string

func TestMain(m *testing.M) {
	dir := assert.MustGet(os.MkdirTemp("", "syllecta-browser-"))
	defer os.RemoveAll(dir)
	binary = sync.OnceValue(func() string { return assert.MustGet(testcluster.Build(dir)) })
	m.Run()
}

// dev is what `syllecta dev --json` prints when it is ready.
type dev struct {
	AdminTokenFile, APIKey, Backoffice string
	Nodes                              []struct {
		Name, URL string
		PID       int
	}
	process     *os.Process
	adminToken  string
	admin, demo *client.Client
}

func startDev(t *testing.T) *dev {
	t.Helper()
	return startDevWith(t, exec.Command(binary(), "dev"))
}

// startDevWith runs a command `syllecta dev`, and waits until its cluster is ready.
func startDevWith(t *testing.T, cmd *exec.Cmd) *dev {
	t.Helper()
	cmd.Args = append(cmd.Args, "--json", "--raft-multiplier=3", fmt.Sprint("--port=", testcluster.FreeBlock(t)))
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	stdout := assert.MustGet(cmd.StdoutPipe())
	p := assert.MustGet(testcluster.StartProcess(cmd, "", nil))
	stop := func() { p.Signal(syscall.SIGINT); <-p.Exited }
	t.Cleanup(stop)
	d := &dev{process: cmd.Process}
	if err := json.NewDecoder(stdout).Decode(d); err != nil {
		stop()
		t.Fatalf("dev does not start: %v: %s", err, &stderr)
	}
	go io.Copy(io.Discard, stdout)
	var urls []string
	for i, n := range d.Nodes { // the cookie is for the host of dev's link
		d.Nodes[i].URL = strings.Replace(n.URL, "127.0.0.1", "localhost", 1)
		urls = append(urls, d.Nodes[i].URL)
	}
	servers := client.WithServers(urls...)
	d.adminToken = strings.TrimSpace(string(assert.MustGet(os.ReadFile(d.AdminTokenFile))))
	d.admin = assert.MustGet(client.New(servers, client.WithAdminToken(d.adminToken)))
	d.demo = assert.MustGet(client.New(servers, client.WithAPIKey(d.APIKey)))
	return d
}
