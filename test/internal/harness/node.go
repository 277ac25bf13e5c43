package harness

import (
	"cmp"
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

// Ports are a node's addresses, as host:port. If Redis is empty, the node has no Redis-compatible endpoint.
type Ports struct{ HTTP, Raft, Gossip, Redis string }

// Seed is the address by which other nodes find this one.
func (p Ports) Seed() string { return p.Raft }

const Loopback = "127.0.0.1"

// FreePorts returns addresses for a node on loopback.
func FreePorts(t testing.TB) Ports {
	return Ports{HTTP: testcluster.FreeAddress(t), Raft: testcluster.FreeAddress(t), Gossip: testcluster.FreeAddress(t)}
}

// PortsOn returns a node's addresses on a virtual host. The ports can be fixed, because no other program listens on that
// host.
func PortsOn(h *faults.Host) Ports {
	return Ports{HTTP: h.IP.String() + ":4000", Raft: h.IP.String() + ":4100", Gossip: h.IP.String() + ":4200"}
}

// Node is one member of a cluster: its settings, and its current process.
type Node struct {
	// DataLimit limits the data segment of the node's process (ulimit -d), in bytes. 0 means no limit.
	DataLimit uint64

	T     testing.TB
	Name  string
	Dir   string // data directory
	Log   string // file with everything its processes printed
	Ports Ports
	Host  *faults.Host // nil for a node on this machine's own loopback
	Seeds []string     // addresses of the nodes to join; may include this node's own
	Args  []string     // additional command-line flags
	Env   []string     // additional environment variables

	// If Output is set, the node's processes print to it instead of Log. The test must then copy the text to Log.
	Output *os.File

	secure     bool   // its API speaks TLS
	program    string // replaces Binary after SetClock or UseProgram
	ownSession bool   // see NewSteadyCluster

	Within  func(start func() error) error // if set, it starts the node's processes on a virtual host or disk
	Process *testcluster.Process
	Frozen  bool // Pause has stopped the process
}

// NewNode returns a node that is not running yet. Start starts its process.
func NewNode(t testing.TB, name, dir string, p Ports, args ...string) *Node {
	return &Node{
		T: t, Name: name, Dir: filepath.Join(dir, name), Log: filepath.Join(dir, name+".log"), Ports: p, Args: args,
	}
}

// UseProgram makes the node's next processes run another binary, such as that of a release.
func (n *Node) UseProgram(path string) { n.program = path }

// command is the command line that the node's next process gets.
func (n *Node) command() []string {
	line := []string{
		"server", "--exit-with-stdin", "--log-format=text",
		"--node-id=" + n.Name,
		"--data-dir=" + n.Dir,
		"--http-addr=" + n.Ports.HTTP, "--raft-addr=" + n.Ports.Raft, "--gossip-addr=" + n.Ports.Gossip,
		"--log-store=" + *storeFlag,
	}
	if n.Ports.Redis != "" {
		line = append(line, "--redis-addr="+n.Ports.Redis)
	}
	if len(n.Seeds) > 0 {
		line = append(line, "--join="+strings.Join(n.Seeds, ","))
	}
	return append(line, n.Args...)
}

func (n *Node) URL() string {
	if n.secure {
		return "https://" + n.Ports.HTTP
	}
	return "http://" + n.Ports.HTTP
}

// Start starts the node's process. The previous process must have exited.
func (n *Node) Start() {
	n.T.Helper()
	cmd := exec.Command(cmp.Or(n.program, Binary()), n.command()...)
	if n.DataLimit > 0 {
		script := fmt.Sprintf(`ulimit -d %d && exec "$@"`, n.DataLimit>>10)
		cmd = exec.Command("sh", append([]string{"-c", script, "sh"}, cmd.Args...)...)
	}
	cmd.Env = append(os.Environ(), n.Env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: n.ownSession}
	logFile := n.Log
	if n.Output != nil {
		logFile = ""
		cmd.Stdout = n.Output
		cmd.Stderr = n.Output
	}
	p, err := testcluster.StartProcess(cmd, logFile, n.Within)
	if err != nil {
		n.T.Fatal(err)
	}
	n.Process = p
}

func (n *Node) Running() bool { return n.Process != nil && !n.Process.HasExited() }

// Kill ends the process with SIGKILL, and waits until it is gone.
func (n *Node) Kill() {
	n.Frozen = false
	n.Process.Kill()
}

// Pause freezes the process; Resume lets it go on.
func (n *Node) Pause() {
	n.Frozen = true
	n.Process.Signal(syscall.SIGSTOP)
}

func (n *Node) Resume() {
	n.Frozen = false
	n.Process.Signal(syscall.SIGCONT)
}

// Terminate sends SIGTERM, and waits until the process has exited.
func (n *Node) Terminate() {
	n.T.Helper()
	n.Process.Signal(syscall.SIGTERM)
	if !n.Process.AwaitExit() {
		n.T.Fatalf("%s did not end after SIGTERM", n.Name)
	}
}

// Restart starts a node whose process is gone, and waits until it is ready.
func (n *Node) Restart() {
	n.T.Helper()
	n.Start()
	n.WaitReady()
}

// WaitReady waits until the node is ready to serve.
func (n *Node) WaitReady() {
	n.T.Helper()
	report := "no answer yet"
	testcluster.Eventually(n.T, n.Name+" is ready", func() bool {
		if n.Process.HasExited() {
			n.T.Fatalf("%s ended with code %d instead of getting ready:\n%s",
				n.Name, n.Process.ExitCode(), n.LogTail())
		}
		status, text, err := n.Readyz()
		if err == nil {
			report = text
		}
		return err == nil && status == http.StatusOK
	}, func() string { return report })
}

// Readyz returns the readiness report.
func (n *Node) Readyz() (status int, report string, err error) { return n.Page("/readyz") }

// Page sends a GET request for a path that needs no authentication, and returns the response.
func (n *Node) Page(path string) (status int, text string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), ProbeTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.URL()+path, nil)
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

// ProbeTimeout limits one request for a node's health, because a frozen node does not respond.
const ProbeTimeout = 2 * time.Second

var probes = &http.Client{Transport: &http.Transport{
	DialContext: faults.Dial, DialTLSContext: dialTLS, MaxIdleConnsPerHost: 2, IdleConnTimeout: time.Second,
}}

// Status is a node's report about itself and the cluster.
type Status struct {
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

// MemberIDs returns the sorted ids of the nodes in Raft's configuration.
func (s Status) MemberIDs() (ids []string) {
	for _, n := range s.Nodes {
		ids = append(ids, n.ID)
	}
	slices.Sort(ids)
	return ids
}

// Status returns the node's own status. It follows no redirect.
func (n *Node) Status() (s Status, err error) {
	c := NewClient(n.URL(), AdminToken)
	c.Timeout = ProbeTimeout
	a := c.Call(http.MethodGet, "/v1/admin/status", nil)
	if a.Outcome != OK {
		return s, fmt.Errorf("status of %s: %v", n.Name, a)
	}
	err = json.Unmarshal(a.Body, &s)
	return s, err
}

// Metric returns a metric without labels.
func (n *Node) Metric(name string) float64 {
	n.T.Helper()
	var text string
	var err error
	testcluster.Eventually(n.T, n.Name+" shows its metrics", func() bool {
		_, text, err = n.Page("/metrics")
		return err == nil
	}, func() string { return err.Error() })
	for line := range strings.Lines(text) {
		var value float64
		if rest, found := strings.CutPrefix(line, name+" "); found {
			if _, err := fmt.Sscan(rest, &value); err != nil {
				n.T.Fatalf("metric %s of %s: %v", name, n.Name, err)
			}
			return value
		}
	}
	n.T.Fatalf("%s has no metric %s", n.Name, name)
	return 0
}

// LogText is everything the node's processes printed.
func (n *Node) LogText() string {
	text, err := os.ReadFile(n.Log)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

const LogTailBytes = 6 << 10

func (n *Node) LogTail() string {
	text := n.LogText()
	return text[max(0, len(text)-LogTailBytes):]
}
