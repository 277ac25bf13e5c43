package test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/internal/faults"
	"github.com/syllecta/syllecta/test/testcluster"
)

// ports are a node's addresses, host:port. Without redis it has no lock listener.
type ports struct{ http, raft, gossip, redis string }

// seed is the address by which other nodes find this one.
func (p ports) seed() string { return p.raft }

const loopback = "127.0.0.1"

// freePorts returns addresses for a node on loopback.
func freePorts(t testing.TB) ports {
	return ports{http: testcluster.FreeAddress(t), raft: testcluster.FreeAddress(t), gossip: testcluster.FreeAddress(t)}
}

// portsOn returns a node's addresses on a host. Nobody else listens there.
func portsOn(h *faults.Host) ports {
	return ports{http: h.IP.String() + ":4000", raft: h.IP.String() + ":4100", gossip: h.IP.String() + ":4200"}
}

// node is one member of a cluster: a plan, and the process that carries it out at the moment.
type node struct {
	dataLimit uint64 // the rlimit of data with which it starts, in bytes; 0 for none

	t     testing.TB
	name  string
	dir   string // data directory
	log   string // file with everything its processes printed
	ports ports
	host  *faults.Host // nil for a node on this machine's own loopback
	seeds []string     // addresses of the nodes to join, its own included or not
	args  []string     // other settings
	env   []string     // other variables

	secure bool // its API speaks TLS

	within  func(start func() error) error // starts its processes on a host or a disk, unless it is nil
	process *testcluster.Process
	frozen  bool // by stop
}

// newNode plans a node. It is started with start.
func newNode(t testing.TB, name, dir string, p ports, args ...string) *node {
	return &node{
		t: t, name: name, dir: filepath.Join(dir, name), log: filepath.Join(dir, name+".log"), ports: p, args: args,
	}
}

// command is the command line that the node's next process gets.
func (n *node) command() []string {
	line := []string{
		"server", "--exit-with-stdin", "--log-format=text",
		"--node-id=" + n.name,
		"--data-dir=" + n.dir,
		"--http-addr=" + n.ports.http, "--raft-addr=" + n.ports.raft, "--gossip-addr=" + n.ports.gossip,
		"--log-store=" + *storeFlag,
	}
	if n.ports.redis != "" {
		line = append(line, "--redis-addr="+n.ports.redis)
	}
	if len(n.seeds) > 0 {
		line = append(line, "--join="+strings.Join(n.seeds, ","))
	}
	return append(line, n.args...)
}

func (n *node) url() string {
	if n.secure {
		return "https://" + n.ports.http
	}
	return "http://" + n.ports.http
}

// start runs the node's process. The one before must be gone.
func (n *node) start() {
	n.t.Helper()
	cmd := exec.Command(binary, n.command()...)
	if n.dataLimit > 0 {
		cmd = exec.Command("sh", append([]string{"-c", fmt.Sprintf(`ulimit -d %d && exec "$@"`, n.dataLimit>>10), "sh"}, cmd.Args...)...)
	}
	cmd.Env = append(os.Environ(), n.env...)
	p, err := testcluster.StartProcess(cmd, n.log, n.within)
	if err != nil {
		n.t.Fatal(err)
	}
	n.process = p
}

func (n *node) running() bool { return n.process != nil && !n.process.HasExited() }

func (n *node) kill9() {
	n.frozen = false
	n.process.Kill()
}

// stop freezes the process; cont lets it go on.
func (n *node) stop() {
	n.frozen = true
	n.process.Signal(syscall.SIGSTOP)
}

func (n *node) cont() {
	n.frozen = false
	n.process.Signal(syscall.SIGCONT)
}

// term asks the process to end in good order, and waits for that.
func (n *node) term() {
	n.t.Helper()
	n.process.Signal(syscall.SIGTERM)
	if !n.process.AwaitExit() {
		n.t.Fatalf("%s did not end after SIGTERM", n.name)
	}
}

// restart starts a node whose process is gone, and waits until it is ready.
func (n *node) restart() {
	n.t.Helper()
	n.start()
	n.waitReady()
}

// waitReady waits until the node is ready to serve.
func (n *node) waitReady() {
	n.t.Helper()
	report := "no answer yet"
	eventually(n.t, n.name+" is ready", func() bool {
		if n.process.HasExited() {
			n.t.Fatalf("%s ended with code %d instead of getting ready:\n%s",
				n.name, n.process.ExitCode(), n.logTail())
		}
		status, text, err := n.readyz()
		if err == nil {
			report = text
		}
		return err == nil && status == http.StatusOK
	}, func() string { return report })
}

// readyz returns the readiness report.
func (n *node) readyz() (status int, report string, err error) { return n.page("/readyz") }

// page gets a page that needs no key.
func (n *node) page(path string) (status int, text string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.url()+path, nil)
	if err != nil {
		return 0, "", err
	}
	resp, err := probes.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(body), err
}

// probeTimeout bounds one question for a node's health. Frozen nodes do not answer.
const probeTimeout = 2 * time.Second

var probes = &http.Client{Transport: &http.Transport{
	DialContext: faults.Dial, DialTLSContext: dialTLS, MaxIdleConnsPerHost: 2, IdleConnTimeout: time.Second,
}}

// status is what a node says of itself and the cluster.
type status struct {
	NodeID       string `json:"nodeId"`
	ClusterID    string `json:"clusterId"`
	Role         string `json:"role"`
	Term         uint64 `json:"term"`
	LeaderID     string `json:"leaderId"`
	AppliedIndex uint64 `json:"appliedIndex"`
	CommitIndex  uint64 `json:"commitIndex"`
	Digest       string `json:"digest"`
	Records      int    `json:"records"`
	Locks        int    `json:"locks"`
	Nodes        []struct {
		ID string `json:"id"`
	} `json:"nodes"`
}

// memberIDs are the nodes of raft's configuration, in order.
func (s status) memberIDs() (ids []string) {
	for _, n := range s.Nodes {
		ids = append(ids, n.ID)
	}
	slices.Sort(ids)
	return ids
}

// status asks the node itself.
func (n *node) status() (s status, err error) {
	c := newClient(n.url(), adminToken)
	c.timeout = probeTimeout
	a := c.call(http.MethodGet, "/v1/admin/status", nil)
	if a.outcome != ok {
		return s, fmt.Errorf("status of %s: %v", n.name, a)
	}
	err = json.Unmarshal(a.body, &s)
	return s, err
}

// metric returns a metric without labels.
func (n *node) metric(name string) float64 {
	n.t.Helper()
	var text string
	var err error
	eventually(n.t, n.name+" shows its metrics", func() bool {
		_, text, err = n.page("/metrics")
		return err == nil
	}, func() string { return err.Error() })
	for line := range strings.Lines(text) {
		var value float64
		if rest, found := strings.CutPrefix(line, name+" "); found {
			if _, err := fmt.Sscan(rest, &value); err != nil {
				n.t.Fatalf("metric %s of %s: %v", name, n.name, err)
			}
			return value
		}
	}
	n.t.Fatalf("%s has no metric %s", n.name, name)
	return 0
}

// logText is everything the node's processes printed.
func (n *node) logText() string {
	text, err := os.ReadFile(n.log)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

const logTailBytes = 6 << 10

func (n *node) logTail() string {
	text := n.logText()
	return text[max(0, len(text)-logTailBytes):]
}
