// Package testcluster is the harness of the tests. It builds the binary, reserves ports, starts processes, waits for conditions,
// and runs three real nodes for the tests of clients, lock libraries and releases.
package testcluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"

	syllecta "github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
)

// AdminToken is the admin token of every Cluster.
const AdminToken = "clients-admin-token-0123456789"

const tokenFile = "admin-token"

// Cluster is three nodes. They exit with the process that started them.
type Cluster struct {
	Servers string // the URLs of the nodes, separated by commas
	Admin   *syllecta.Client
	dir     string
	seeds   []string // the Raft addresses of the first three nodes
	nodes   []*node
	tenants atomic.Int32
}

type node struct {
	binary string
	args   []string
	extra  []string // flags that only this binary gets
	log    string
	self   *syllecta.Client // asks this node alone
	*Process
}

// Start starts the nodes and waits until they are ready. If flags is not nil, Start calls it for each node in turn, and adds
// the result to that node's flags. Call Stop after an error too.
func (c *Cluster) Start(binary, dir string, flags func(raftAddr string) []string) error {
	token := filepath.Join(dir, tokenFile)
	if err := os.WriteFile(token, []byte(AdminToken), 0o600); err != nil {
		return err
	}
	addresses, err := FreeAddresses(9)
	if err != nil {
		return err
	}
	http := addresses[:3]
	raft := addresses[3:6]
	gossip := addresses[6:]
	c.dir = dir
	c.seeds = raft
	for i := range http {
		own := []string{"--bootstrap-expect=3"}
		if flags != nil {
			own = append(own, flags(raft[i])...)
		}
		if err := c.add(binary, http[i], raft[i], gossip[i], own); err != nil {
			return err
		}
	}
	c.Servers = "http://" + strings.Join(http, ",http://")
	if c.Admin, err = syllecta.New(syllecta.WithServers(c.Servers), syllecta.WithAdminToken(AdminToken)); err != nil {
		return err
	}
	return c.WaitReady()
}

// AddNode starts one more node, which joins through the first three, and returns its URL. The fields of the Cluster do not change.
func (c *Cluster) AddNode(binary string, flags ...string) (url string, err error) {
	addresses, err := FreeAddresses(3)
	if err != nil {
		return "", err
	}
	return "http://" + addresses[0], c.add(binary, addresses[0], addresses[1], addresses[2], flags)
}

func (c *Cluster) add(binary, http, raft, gossip string, flags []string) error {
	name := fmt.Sprint("node", len(c.nodes)+1)
	n := &node{binary: binary, log: filepath.Join(c.dir, name+".log"), args: append([]string{
		"server", "--exit-with-stdin", "--log-format=text", "--raft-multiplier=3",
		"--node-id=" + name, "--data-dir=" + filepath.Join(c.dir, name), "--admin-token-file=" + filepath.Join(c.dir, tokenFile),
		"--http-addr=" + http, "--raft-addr=" + raft, "--gossip-addr=" + gossip, "--join=" + strings.Join(c.seeds, ","),
	}, flags...)}
	var err error
	n.self, err = syllecta.New(syllecta.WithServers("http://"+http), syllecta.WithAdminToken(AdminToken), syllecta.WithoutRetries())
	if err != nil {
		return err
	}
	if err := n.start(); err != nil {
		return err
	}
	c.nodes = append(c.nodes, n)
	return nil
}

func (n *node) start() error {
	cmd := exec.Command(n.binary, slices.Concat(n.args, n.extra)...)
	cmd.Env = []string{}
	p, err := StartProcess(cmd, n.log, nil)
	if err == nil {
		n.Process = p
	}
	return err
}

// Stop kills all nodes.
func (c *Cluster) Stop() {
	for _, n := range c.nodes {
		n.Kill()
	}
}

// WaitReady waits until all nodes are ready.
func (c *Cluster) WaitReady() error {
	for _, n := range c.nodes {
		if err := Poll(func() error { return n.self.Ready(context.Background()) }); err != nil {
			log, _ := os.ReadFile(n.log)
			return fmt.Errorf("a node is not ready: %w\n%s", err, log)
		}
	}
	return nil
}

// Leader waits for a leader, and returns its index among the nodes and its term.
func (c *Cluster) Leader() (index int, term uint64, err error) {
	err = Poll(func() error {
		for i, n := range c.nodes {
			if s, err := n.self.Status(context.Background()); err == nil && s.Role == "leader" {
				index = i
				term = s.Term
				return nil
			}
		}
		return errors.New("no node is leader")
	})
	return index, term, err
}

// Restart kills a node with SIGKILL and starts it again.
func (c *Cluster) Restart(index int) error {
	c.nodes[index].Kill()
	return c.nodes[index].start()
}

// KillNode kills a node with SIGKILL.
func (c *Cluster) KillNode(index int) { c.nodes[index].Kill() }

// AwaitExit waits until a node has ended by itself, and returns its exit code.
func (c *Cluster) AwaitExit(index int) (code int, err error) {
	n := c.nodes[index]
	if !n.AwaitExit() {
		return 0, fmt.Errorf("node%d still runs", index+1)
	}
	return n.ExitCode(), nil
}

// Freeze suspends a node with SIGSTOP while the function `during` runs. The kernel still accepts connections for the node.
func (c *Cluster) Freeze(index int, during func()) error {
	p := c.nodes[index]
	if err := p.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	defer p.Signal(syscall.SIGCONT)
	during()
	return nil
}

// StopNode stops a node with SIGTERM. It returns an error unless the node has exited with code 0, so it also reports an
// earlier crash.
func (c *Cluster) StopNode(index int) error {
	n := c.nodes[index]
	n.Signal(syscall.SIGTERM)
	if !n.AwaitExit() {
		n.Kill()
	}
	if n.ExitCode() != 0 {
		return fmt.Errorf("stopping node%d: %v", index+1, n.cmd.ProcessState)
	}
	return nil
}

// StartNode starts a stopped node with the given binary. The node gets the given flags in addition to those that Start gave
// it.
func (c *Cluster) StartNode(index int, binary string, flags ...string) error {
	n := c.nodes[index]
	n.binary = binary
	n.extra = flags
	return n.start()
}

// Node returns an admin client that talks to only one node, and does not retry.
func (c *Cluster) Node(index int) *syllecta.Client { return c.nodes[index].self }

// NewTenant creates a tenant with a new slug, and an API key for it.
func (c *Cluster) NewTenant(ctx context.Context, settings types.NewTenant) (slug, keyID, apiKey string, err error) {
	// During an election, an attempt may create the tenant and lose the response. Its slug is then taken, so each attempt
	// uses a new slug.
	err = Poll(func() error {
		settings.Slug = fmt.Sprint("tenant-", c.tenants.Add(1))
		if _, err := c.Admin.CreateTenant(ctx, settings); err != nil {
			return err
		}
		key, err := c.Admin.ForTenant(settings.Slug).CreateKey(ctx, types.NewKey{})
		if err == nil {
			keyID = key.ID
			apiKey = key.Secret
		}
		return err
	})
	return settings.Slug, keyID, apiKey, err
}
