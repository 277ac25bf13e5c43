package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// nodeAddresses are the addresses of a node under test.
type nodeAddresses struct{ http, raft, gossip string }

// addressesAt returns the addresses that dev gives to nodes from a base on.
func addressesAt(base, nodes int) []nodeAddresses {
	all := make([]nodeAddresses, nodes)
	for i := range all {
		all[i] = nodeAddresses{loopback(base + i), loopback(base + 100 + i), loopback(base + 200 + i)}
	}
	return all
}

func loopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// freeAddresses returns addresses that nobody uses.
func freeAddresses(t *testing.T, nodes int) []nodeAddresses {
	t.Helper()
	return addressesAt(testcluster.FreeBlock(t), nodes)
}

// TestServerUsage: wrong settings are wrong usage, and the help shows no flag that is not for people.
func TestServerUsage(t *testing.T) {
	t.Parallel()
	_, errText, code := program.Run(t, nil, "server", "--data-dir=d", "--raft-multiplier=11")
	if want := `syllecta: --raft-multiplier: invalid value "11"; it must be a whole number from 1 to 10` + "\n"; code != cli.ExitUsage || errText != want {
		t.Errorf("exit code %d, %q, want %q", code, errText, want)
	}
	out, _, code := program.Run(t, nil, "server", "--help")
	clitest.CheckExit(t, "server --help", code, cli.ExitOK, out)
	assert.Contains(t, "help", out, "--raft-multiplier factor")
	assert.Lacks(t, "help", out, "exit-with-stdin")
	for _, size := range []int{api.MinAdminTokenBytes - 1, api.MinAdminTokenBytes} {
		if _, err := cli.ReadAdminToken(clitest.WriteFile(t, strings.Repeat("x", size), 0o600)); (err == nil) != (size == api.MinAdminTokenBytes) {
			t.Errorf("an admin token of %d bytes: %v; the API wants at least %d", size, err, api.MinAdminTokenBytes)
		}
	}
}

func serverCommand(t *testing.T) *cobra.Command {
	t.Helper()
	cmd, _, err := newRoot(&cli.Terminal{}).Find([]string{"server"})
	if err != nil {
		t.Fatal(err)
	}
	return cmd
}

// settingsOf returns the settings that a node takes from its flags.
func settingsOf(t *testing.T, args ...string) settings.Node {
	t.Helper()
	cmd := serverCommand(t)
	if err := cmd.ParseFlags(append(args, "--data-dir=d")); err != nil {
		t.Fatal(err)
	}
	s, err := settings.Load(cmd.Flags(), nil, "")
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestLimitsOfTheAPI: 0 sets no limit, where the API takes 0 for its default.
func TestLimitsOfTheAPI(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		args                   []string
		failedAuth, perAddress int
	}{
		{nil, 10, 0},
		{[]string{"--failed-auth-per-second=0", "--requests-per-address=7"}, api.NoLimit, 7},
		{[]string{"--failed-auth-per-second=1000000"}, 1_000_000, 0},
	} {
		cfg := settingsOf(t, c.args...).API
		if cfg.FailedAuthPerSecond != c.failedAuth || cfg.RequestsPerAddress != c.perAddress {
			t.Errorf("%v: got %d and %d", c.args, cfg.FailedAuthPerSecond, cfg.RequestsPerAddress)
		}
	}
}

// serverProcess is a running `syllecta server`.
type serverProcess struct {
	cmd   *exec.Cmd
	url   string
	stdin io.Closer
	log   bytes.Buffer
}

// isReady reports whether the node at an address says so.
func isReady(address string) bool {
	resp, err := http.Get("http://" + address + "/readyz")
	if err != nil {
		return false
	}
	resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// startServer starts a single node and waits until it is ready.
func startServer(t *testing.T, args ...string) *serverProcess {
	t.Helper()
	path, err := binary()
	if err != nil {
		t.Fatal(err)
	}
	at := freeAddresses(t, 1)[0]
	p := &serverProcess{url: "http://" + at.http, cmd: exec.Command(path, append([]string{"server", "--data-dir=" + t.TempDir(),
		"--http-addr=" + at.http, "--raft-addr=" + at.raft,
		"--gossip-addr=", "--bootstrap"}, args...)...)}
	p.cmd.Stderr = &p.log
	if p.stdin, err = p.cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.cmd.Process.Kill() })
	testcluster.Eventually(t, "the node is ready", func() bool { return isReady(at.http) })
	return p
}

func TestServerStopsInOrder(t *testing.T) {
	t.Parallel()
	p := startServer(t, "--admin-token-file="+clitest.WriteFile(t, clitest.Token, 0o600), "--max-connections=77")
	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := p.cmd.Wait(); err != nil {
		t.Errorf("got %v, want exit code 0", err)
	}
	log := p.log.String()
	for _, want := range []string{
		`"msg":"starting"`, `"max_connections":"77"`, `"msg":"node is open"`, `"msg":"stopping"`,
	} {
		if !strings.Contains(log, want) {
			t.Errorf("the log lacks %s", want)
		}
	}
	for _, unwanted := range []string{clitest.Token, `"raft_multiplier"`, "syllecta: "} {
		if strings.Contains(log, unwanted) {
			t.Errorf("the log has %s", unwanted)
		}
	}
	if t.Failed() {
		t.Log(log)
	}
}

func TestServerExitsWithStdin(t *testing.T) {
	t.Parallel()
	p := startServer(t, "--exit-with-stdin")
	if err := p.stdin.Close(); err != nil {
		t.Fatal(err)
	}
	var exit *exec.ExitError
	if err := p.cmd.Wait(); !errors.As(err, &exit) || exit.ExitCode() != cli.ExitFailure {
		t.Errorf("got %v, want exit code %d", err, cli.ExitFailure)
	}
}

func TestServerPortInUse(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ setting, network string }{
		{"http-addr", "tcp"}, {"raft-addr", "tcp"}, {"gossip-addr", "tcp"}, {"gossip-addr", "udp"},
	} {
		address := testcluster.FreeAddress(t)
		takePort(t, c.network, address)
		_, port, _ := net.SplitHostPort(address)
		want := "syllecta: port " + port + " is already in use (" + address + "); choose another with --" + c.setting + "\n"
		_, errText, code := program.Run(t, nil, serverAt(t, c.setting, address)...)
		if code != cli.ExitFailure || errText != want {
			t.Errorf("got exit code %d, %q; want %q", code, errText, want)
		}
	}
}

// serverAt is the command line of a server on free ports, but for one address.
func serverAt(t *testing.T, setting, address string) []string {
	t.Helper()
	node := freeAddresses(t, 1)[0]
	addresses := map[string]string{
		"http-addr": node.http, "raft-addr": node.raft,
		"gossip-addr": node.gossip,
	}
	addresses[setting] = address
	args := []string{"server", "--data-dir=" + t.TempDir()}
	for name, value := range addresses {
		args = append(args, "--"+name+"="+value)
	}
	return args
}

func TestServerRefusesAnOpenTokenFile(t *testing.T) {
	t.Parallel()
	file := clitest.WriteFile(t, clitest.Token, 0o644)
	_, errText, code := program.Run(t, nil, "server", "--data-dir="+t.TempDir(), "--admin-token-file="+file)
	if code != cli.ExitUsage || !strings.Contains(errText, "run: chmod 600 "+file) {
		t.Errorf("got exit code %d, %q", code, errText)
	}
}

func TestWrongAdminToken(t *testing.T) {
	t.Parallel()
	p := startServer(t, "--admin-token-file="+clitest.WriteFile(t, clitest.Token, 0o600))
	file := clitest.WriteFile(t, "another-admin-token", 0o600)
	for name, from := range map[string]string{
		"SYLLECTA_ADMIN_TOKEN": "SYLLECTA_ADMIN_TOKEN", "SYLLECTA_ADMIN_TOKEN_FILE": file + " (SYLLECTA_ADMIN_TOKEN_FILE)",
	} {
		_, errText, code := program.Run(t, map[string]string{name: file}, "tenant", "list", "--server", p.url)
		if want := "syllecta: the cluster does not know the admin token in " + from + "\n"; code != cli.ExitNotAuthorised || errText != want {
			t.Errorf("got exit code %d and %q, want %q", code, errText, want)
		}
	}
}

func TestUnknownVariable(t *testing.T) {
	for name, value := range map[string]string{
		"HTTP_ADR": "x", "LOG_LEVEL": "info", "SERVER": "x", "SERVICE_HOST": "x", "PORT": "tcp://10.0.0.1:4000", "PORT_4000_TCP_ADDR": "x",
	} {
		t.Setenv("SYLLECTA_"+name, value)
	}
	for args, want := range map[string]string{
		"server": "SYLLECTA_HTTP_ADR is unknown, did you mean SYLLECTA_HTTP_ADDR?",
		"server --data-dir d --admin-token-file /nonexistent": `"name":"SYLLECTA_HTTP_ADR","didYouMean":"SYLLECTA_HTTP_ADDR"`,
	} {
		if _, errText, _ := program.Run(t, nil, strings.Fields(args)...); !strings.Contains(errText, want) || strings.Count(errText, "unknown") != 1 {
			t.Errorf("%s: got %s", args, errText)
		}
	}
}
