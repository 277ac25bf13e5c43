package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/syllecta/syllecta/test/testcluster"
)

// syllecta is three nodes of our own binary with their default settings.
type syllecta struct {
	suffix  string // of its name
	given   bool   // there is a binary already
	binary  string // empty until built
	preload int    // how many orders a cluster gets at its start
	orders  orders
	network *latencyNetwork // nil for plain loopback
	tlsDir  string          // has the certificates; empty for plain text
}

func (s *syllecta) name() string { return ourName + s.suffix }

func (s *syllecta) settings() string {
	return "three nodes, defaults: authentication, limits and metrics on; plain HTTP, a connection for each worker"
}

func (s *syllecta) work() []string { return scenarios }

func (s *syllecta) prepare(ctx context.Context, dir string) (string, error) {
	if err := s.build(dir); err != nil {
		return "", err
	}
	version, err := versionOf(ctx, s.binary, "version")
	if err != nil || !s.given {
		return version, err
	}
	return version + ", " + s.binary, nil
}

// build builds the binary unless there is one.
func (s *syllecta) build(dir string) (err error) {
	if s.given {
		s.binary, err = filepath.Abs(s.binary)
		return err
	}
	if s.binary == "" {
		s.binary, err = testcluster.Build(dir)
	}
	return err
}

// ourAdminToken opens the admin API of the nodes for as long as they run.
const ourAdminToken = "bench-admin-token-0123456789"

func (s *syllecta) start(ctx context.Context, dir string) (*system, error) {
	c, err := s.startCluster(ctx, dir, false)
	if err != nil {
		return nil, err
	}
	return &system{servers: c.servers, connect: func(ctx context.Context, t task) (turn, func(), error) {
		if t.Scenario == jobWork || t.Scenario == coldWork {
			return reconnecting(c.dialHTTP)(ctx, t)
		}
		return c.overHTTP(ctx, t)
	}}, nil
}

// startCluster starts the nodes, with their lock listeners if listen is set, and preloads them.
func (s *syllecta) startCluster(ctx context.Context, dir string, listen bool) (*ourCluster, error) {
	return s.startNodes(ctx, dir, 3, listen)
}

func (s *syllecta) startNodes(ctx context.Context, dir string, nodes int, listen bool, args ...string) (*ourCluster, error) {
	addresses, err := testcluster.FreeAddresses(4 * nodes)
	if err != nil {
		return nil, err
	}
	api, raft, gossip, locks := addresses[:nodes], addresses[nodes:2*nodes], addresses[2*nodes:3*nodes], addresses[3*nodes:]
	publicAPI, publicRaft, err := s.network.front(api, raft)
	if err != nil {
		return nil, err
	}
	token := filepath.Join(dir, "admin-token")
	if err := os.WriteFile(token, []byte(ourAdminToken+"\n"), 0o600); err != nil {
		return nil, err
	}
	var plans []plan
	for i := range nodes {
		name := nodeName(i)
		data := filepath.Join(dir, name)
		plans = append(plans, plan{name: name, dir: data, path: s.binary, args: []string{
			"server", "--node-id=" + name, "--data-dir=" + filepath.Join(data, "data"),
			"--http-addr=" + api[i], "--raft-addr=" + raft[i], "--gossip-addr=" + gossip[i],
			fmt.Sprintf("--bootstrap-expect=%d", nodes),
			"--admin-token-file=" + token,
		}})
		plans[i].args = append(plans[i].args, args...)
		if s.network != nil {
			plans[i].args = append(plans[i].args, "--http-advertise="+publicAPI[i], "--raft-advertise="+publicRaft[i])
		}
		if nodes > 1 {
			plans[i].args = append(plans[i].args, "--join="+strings.Join(publicRaft, ","))
		}
		if s.tlsDir != "" {
			plans[i].args = append(plans[i].args, s.tlsFlags(name)...)
		}
		if listen {
			plans[i].args = append(plans[i].args, "--redis-addr="+locks[i])
		}
	}
	scheme, checkReady := "http://", allReady
	if s.tlsDir != "" {
		scheme, checkReady = "https://", s.allReadyByTLS
	}
	var urls []string
	for _, address := range publicAPI {
		urls = append(urls, scheme+address)
	}
	servers, err := startServers(plans)
	if err != nil {
		return nil, err
	}
	running := &ourCluster{servers: servers, urls: urls, listeners: locks, caFile: s.caFile()}
	err = awaitServing(ctx, servers, func(ctx context.Context) error { return checkReady(ctx, urls) })
	if err == nil {
		running.apiKey, err = s.createKey(ctx, urls[0], token)
	}
	if err == nil {
		err = running.preload(ctx, s.preload, s.orders)
	}
	if err != nil {
		stopAll(servers)
		return nil, err
	}
	return running, nil
}

func nodeName(i int) string { return fmt.Sprintf("node%d", i+1) }

// allReady is nil when every node says that it is ready to serve.
func allReady(ctx context.Context, urls []string) error {
	for _, url := range urls {
		if err := ready(ctx, url+"/readyz"); err != nil {
			return err
		}
	}
	return nil
}

func ready(ctx context.Context, url string) error {
	ctx, cancel := context.WithTimeout(ctx, probePatience)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	said, err := io.ReadAll(io.LimitReader(response.Body, logTailBytes))
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", response.Status, said)
	}
	return nil
}

// createKey makes a tenant without a limit and an API key of it.
func (s *syllecta) createKey(ctx context.Context, url, token string) (string, error) {
	if _, err := s.admin(ctx, url, token, "tenant", "create", "bench"); err != nil {
		return "", err
	}
	said, err := s.admin(ctx, url, token, "key", "create", "--tenant=bench")
	if err != nil {
		return "", err
	}
	var key struct {
		Secret string `json:"secret"`
	}
	if err := json.Unmarshal(said, &key); err != nil {
		return "", fmt.Errorf("key create: %w", err)
	}
	if key.Secret == "" {
		return "", errors.New("key create: it printed no secret")
	}
	return key.Secret, nil
}

// admin runs one of the binary's own verbs.
func (s *syllecta) admin(ctx context.Context, url, token string, verb ...string) ([]byte, error) {
	args := append(verb, "--server="+url, "--admin-token-file="+token, "--json")
	if s.tlsDir != "" {
		args = append(args, "--ca-file="+s.caFile())
	}
	command := exec.CommandContext(ctx, s.binary, args...)
	command.Env = plainEnvironment(os.Environ())
	said, err := command.Output()
	var last []byte
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		last = exit.Stderr
	}
	return said, complaint(strings.Join(verb[:2], " "), err, last)
}
