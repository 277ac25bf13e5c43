package clients

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/internal/faults"
	"github.com/syllecta/syllecta/test/testcluster"
)

var allCells = flag.Bool("all-cells", false, "TestBadFirstNode also runs the cells that are known to fail, and logs their outcome")

// nodeFault is a column of TestBadFirstNode.
type nodeFault struct {
	name string
	// prepare runs before the nodes start, and inject before the callers do. settle waits until a follower has noticed the
	// fault. Each may be nil.
	prepare func(*testing.T, *ownCluster)
	inject  func(*testing.T, *ownCluster) (repair func())
	settle  func(*testing.T, *ownCluster)
}

var nodeFaults = []nodeFault{
	{name: "killed", inject: func(t *testing.T, c *ownCluster) func() {
		c.nodes[0].Kill()
		return func() { c.startNode(t, c.nodes[0]) }
	}},
	{name: "frozen", inject: func(_ *testing.T, c *ownCluster) func() {
		c.nodes[0].Signal(syscall.SIGSTOP)
		return func() { c.nodes[0].Signal(syscall.SIGCONT) }
	}},
	{
		name:    "cut off",
		prepare: func(t *testing.T, c *ownCluster) { c.moveTo(t, faults.NewNetwork(t)) },
		inject: func(t *testing.T, c *ownCluster) func() {
			c.network.Isolate(t, c.network.Hosts[0])
			return func() { c.network.Heal(t) }
		},
		settle: func(t *testing.T, c *ownCluster) {
			eventually(t, "the first node has no leader", func() bool {
				var view types.Cluster
				return c.ask(c.nodes[0], &view, "cluster", "status") == nil && view.LeaderID == ""
			})
		},
	},
	{name: "bad certificate", prepare: func(t *testing.T, c *ownCluster) {
		c.useTLS(t)
		c.expireCertificate(t, c.nodes[0])
	}},
}

// cell is one test of the table. The role is that of the first node when the fault begins.
type cell struct{ fault, role, caller string }

// knownFailure returns why a cell fails, always or depending on timing. It returns "" if the cell must pass.
func (c cell) knownFailure() string {
	isLeader := c.role == "leader"
	isSilent := c.fault == "frozen" || c.fault == "cut off"
	isDeletion := strings.HasSuffix(c.caller, " delete")
	isChange := isDeletion || strings.HasPrefix(c.caller, "tenant create")
	needsLeadersAPI := c.caller != "cluster status" && c.caller != "snapshot save"
	switch {
	case c.caller == "curl at the first node":
		return "the caller knows no other node"
	case c.fault == "bad certificate" && isLeader && needsLeadersAPI:
		return "the followers redirect to the leader"
	case c.fault == "frozen" && isDeletion:
		return "a client does not repeat a deletion that may have arrived"
	case isSilent && isLeader && isChange:
		return "a change that has reached the old leader before the election is not repeated"
	default:
		return ""
	}
}

// TestBadFirstNode gives each kind of caller a list of three nodes, of which the first is broken. If that node was the leader,
// the callers start immediately after the fault, so that they meet the election.
//
// The test is not parallel, because its many processes would starve the tests with short leases.
func TestBadFirstNode(t *testing.T) {
	testcluster.Need(t, "curl")
	concurrently(t, nodeFaults, func(f nodeFault) string { return f.name }, func(t *testing.T, fault nodeFault) {
		c := planOwnCluster(t)
		if fault.prepare != nil {
			fault.prepare(t, c)
		}
		c.start(t)

		t.Run("follower", func(t *testing.T) { testCallers(t, c, fault, "follower") })
		t.Run("leader", func(t *testing.T) { testCallers(t, c, fault, "leader") })
	})
}

// concurrently runs a subtest for each case. Unlike parallel tests, they all start at once, whatever the flag -parallel says.
func concurrently[C any](t *testing.T, cases []C, name func(C) string, test func(*testing.T, C)) {
	var running sync.WaitGroup
	for _, c := range cases {
		running.Go(func() {
			t.Run(name(c), func(t *testing.T) { test(t, c) })
		})
	}
	running.Wait()
}

// testCallers gives each caller several attempts, because a healthy node can miss the time limit of a probe on a busy
// machine. Each attempt gets a new fault. Otherwise a caller that fails during the election would pass after it.
func testCallers(t *testing.T, c *ownCluster, fault nodeFault, role string) {
	var done sync.Map // its keys are the names of the rows that need no further attempt
	passesOnce(t, func() error {
		rows := slices.DeleteFunc(callerRows(t, c, role), func(row callerRow) bool {
			_, isDone := done.Load(row.name)
			return isDone
		})
		repair := c.breakFirstNode(t, fault, role)
		defer repair()

		failures := make([]error, len(rows))
		var running sync.WaitGroup
		for i, row := range rows {
			running.Go(func() {
				failures[i] = cell{fault.name, role, row.name}.check(t, row.call)
				if failures[i] == nil {
					done.Store(row.name, true)
				}
			})
		}
		running.Wait()
		return errors.Join(failures...)
	})
}

// breakFirstNode gives the first node a role, and then injects the fault.
func (c *ownCluster) breakFirstNode(t *testing.T, fault nodeFault, role string) (repair func()) {
	leader := c.nodes[1]
	if role == "leader" {
		leader = c.nodes[0]
	}
	c.makeLeader(t, leader)

	repair = func() {}
	if fault.inject != nil {
		repair = fault.inject(t, c)
	}
	if fault.settle != nil && role == "follower" {
		fault.settle(t, c)
	}
	return repair
}

// check returns the error of the cell's caller. It only logs a cell that is known to fail.
func (c cell) check(t *testing.T, call func() error) error {
	switch reason := c.knownFailure(); {
	case reason == "":
		if err := call(); err != nil {
			return fmt.Errorf("%s: %w", c.caller, err)
		}
	case *allCells:
		t.Logf("%s: known failure: %s; this run returned %v", c.caller, reason, call())
	default:
		t.Logf("%s: not run, because it is known to fail: %s", c.caller, reason)
	}
	return nil
}

// callerRow is a row of TestBadFirstNode.
type callerRow struct {
	name string
	call func() error
}

func callerRows(t *testing.T, c *ownCluster, role string) []callerRow {
	dir := t.TempDir()
	mayBeElecting := role == "leader"
	createTenant := func(urls []string) error {
		return c.syllecta("tenant", "create", strings.ToLower(rand.Text()), "--server="+strings.Join(urls, ","))
	}
	proxy := c.startProxy(t)
	rows := []callerRow{
		{"curl at the first node", func() error { return c.claimWithCurl(c.urls()[:1]) }},
		{"curl at each node in turn", func() error { return c.claimWithCurl(c.urls()) }},
		{"cluster status", func() error { return c.checkStatus(mayBeElecting) }},
		{"tenant create", func() error { return createTenant(c.urls()) }},
		{"tenant create at a follower", func() error { return createTenant(c.urls()[2:]) }},
		{"snapshot save", func() error { return c.syllecta("snapshot", "save", filepath.Join(dir, rand.Text())) }},
		{"once", func() error { return c.syllecta("once", "--scope=s", "--key="+rand.Text(), "--", "true") }},
		{"proxy", func() error {
			_, err := c.run("", "curl", "-fsS", "-H", "X-User: u", "-H", "Idempotency-Key: "+rand.Text(), "-d", "{}", proxy)
			return err
		}},
	}
	for _, l := range languages {
		if !l.installed() {
			continue
		}
		for _, command := range []string{"once", "delete"} {
			rows = append(rows, callerRow{l.name + " " + command, func() error { return c.callWith(l, command) }})
		}
	}
	return rows
}

// claimWithCurl asks each server once, as a caller without a client library should.
func (c *ownCluster) claimWithCurl(urls []string) error {
	line := []string{
		"curl", "-fsSL", "--max-time", "3", "-H", "Authorization: Bearer " + c.apiKey, "-H", "Content-Type: application/json",
		"-d", fmt.Sprintf(`{"scope":"s","key":%q,"owner":%q}`, rand.Text(), rand.Text()),
	}
	var failures []error
	for _, url := range urls {
		_, err := c.run("", append(slices.Clone(line), url+"/v1/record")...)
		if err == nil {
			return nil
		}
		failures = append(failures, err)
	}
	return errors.Join(failures...)
}

// checkStatus runs `cluster status`, which must show the majority's leader unless an election may be in progress.
func (c *ownCluster) checkStatus(mayBeElecting bool) error {
	out, err := c.run("", *binary, "cluster", "status", "--json")
	if err != nil {
		return err
	}
	var view types.Cluster
	if err := json.Unmarshal([]byte(out), &view); err != nil {
		return err
	}
	if view.LeaderID == "" && !mayBeElecting {
		return fmt.Errorf("%s shows no leader", view.NodeID)
	}
	return nil
}

// callWith sends one command of a language's caller, with a new client that has the default timeout.
func (c *ownCluster) callWith(l language, command string) error {
	input := fmt.Sprintf("connect %s 15000\n%s %s\n", strings.Join(c.urls(), ","), command, rand.Text())
	out, err := c.run(input, l.caller...)
	if err == nil && out != "ok\nok\n" {
		return fmt.Errorf("the caller printed %q", out)
	}
	return err
}

// startProxy starts `syllecta proxy` in front of a service that accepts every request, and returns the proxy's URL.
func (c *ownCluster) startProxy(t *testing.T) string {
	upstream := testcluster.FreeAddress(t)
	var listener net.Listener
	assert.Must(t, c.within(func() (err error) {
		listener, err = net.Listen("tcp", upstream)
		return err
	}))
	service := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), ReadHeaderTimeout: time.Minute}
	go service.Serve(listener)
	t.Cleanup(func() { service.Close() })

	address := testcluster.FreeAddress(t)
	cmd := c.command(t.Context(), *binary, "proxy",
		"--listen="+address, "--upstream=http://"+upstream, "--scope=orders", "--principal-header=X-User")
	proxy, err := testcluster.StartProcess(cmd, "", c.within)
	assert.Must(t, err)
	t.Cleanup(proxy.Kill)
	assert.Must(t, testcluster.Poll(func() error {
		return c.within(func() error {
			conn, err := net.Dial("tcp", address)
			if err != nil {
				return err
			}
			return conn.Close()
		})
	}))
	return "http://" + address
}
