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

// Cluster is three nodes. They exit with the process that started them.
type Cluster struct {
	Servers string // the URLs of the nodes, separated by commas
	Admin   *syllecta.Client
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
	token := filepath.Join(dir, "admin-token")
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
	for i := range http {
		name := fmt.Sprint("node", i+1)
		n := &node{binary: binary, log: filepath.Join(dir, name+".log"), args: []string{
			"server", "--exit-with-stdin", "--log-format=text", "--raft-multiplier=3", "--bootstrap-expect=3",
			"--node-id=" + name, "--data-dir=" + filepath.Join(dir, name), "--admin-token-file=" + token,
			"--http-addr=" + http[i], "--raft-addr=" + raft[i], "--gossip-addr=" + gossip[i], "--join=" + strings.Join(raft, ","),
		}}
		if flags != nil {
			n.args = append(n.args, flags(raft[i])...)
		}
		n.self, err = syllecta.New(syllecta.WithServers("http://"+http[i]), syllecta.WithAdminToken(AdminToken), syllecta.WithoutRetries())
		if err != nil {
			return err
		}
		if err := n.start(); err != nil {
			return err
		}
		c.nodes = append(c.nodes, n)
	}
	c.Servers = "http://" + strings.Join(http, ",http://")
	if c.Admin, err = syllecta.New(syllecta.WithServers(c.Servers), syllecta.WithAdminToken(AdminToken)); err != nil {
		return err
	}
	return c.WaitReady()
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
