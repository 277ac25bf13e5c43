package clients

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	syllecta "github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	chargeScope = "charge-order"
	// plainOrder is the only order of a plainShop. A recipe must escape it.
	plainOrder = `order "1"`
)

// plainShop runs a recipe that takes a payment without a client library. The test plays the payment provider, and must respond
// to each of the recipe's calls. So a second charge fails the test.
type plainShop struct {
	tenant
	t       *testing.T
	recipe  []string // the command, without its arguments
	dir     string   // has the programs charge and look-up
	servers string
	calls   chan providerCall
}

// providerCall is one run of charge or look-up. The program prints the response, and fails if the response is empty.
type providerCall struct {
	program  string
	response chan<- string
}

func newPlainShop(t *testing.T, c *testcluster.Cluster, recipe []string) *plainShop {
	s := &plainShop{t: t, recipe: recipe, dir: t.TempDir(), servers: c.Servers, calls: make(chan providerCall)}
	var err error
	s.slug, s.keyID, s.apiKey, err = c.NewTenant(t.Context(), types.NewTenant{})
	assert.Must(t, err)
	s.Client, err = syllecta.New(syllecta.WithServers(c.Servers), syllecta.WithAPIKey(s.apiKey))
	assert.Must(t, err)

	provider := httptest.NewServer(http.HandlerFunc(s.serveProvider))
	t.Cleanup(provider.Close)
	for _, program := range []string{"charge", "look-up"} {
		script := fmt.Sprintf("#!/bin/sh\nexec curl -fs --noproxy 127.0.0.1 %s/%s 2>/dev/null\n", provider.URL, program)
		// A process that another test forks while this one writes the file could make it "busy", so a child writes it.
		install := exec.Command("install", "-m", "700", "/dev/stdin", filepath.Join(s.dir, program))
		install.Stdin = strings.NewReader(script)
		assert.Must(t, install.Run())
	}
	return s
}

func (s *plainShop) serveProvider(w http.ResponseWriter, r *http.Request) {
	response := make(chan string, 1)
	select {
	case s.calls <- providerCall{strings.TrimPrefix(r.URL.Path, "/"), response}:
	case <-s.t.Context().Done():
		return
	}
	select {
	case text := <-response:
		if text == "" {
			w.WriteHeader(http.StatusGatewayTimeout)
		}
		io.WriteString(w, text)
	case <-s.t.Context().Done():
	}
}

// plainClick is one run of the recipe.
type plainClick struct {
	shop           *plainShop
	process        *os.Process
	ended          chan error
	stdout, stderr bytes.Buffer
}

// click starts the recipe with the arguments that follow the order.
func (s *plainShop) click(args ...string) *plainClick {
	s.t.Helper()
	c := &plainClick{shop: s, ended: make(chan error, 1)}
	cmd := s.command(s.t, slices.Concat(s.recipe, []string{plainOrder}, args)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // see kill
	cmd.Env = append(cmd.Env, "no_proxy=127.0.0.1", "SYLLECTA_SERVER="+s.servers)
	cmd.Dir = s.dir
	cmd.Stdout = &c.stdout
	cmd.Stderr = &c.stderr
	assert.Must(s.t, cmd.Start())
	c.process = cmd.Process
	go func() { c.ended <- cmd.Wait() }()
	return c
}

// calls waits until the click runs a program, and returns the channel for the provider's response.
func (c *plainClick) calls(program string) chan<- string {
	t := c.shop.t
	t.Helper()
	select {
	case call := <-c.shop.calls:
		assert.MustEqual(t, "the program that the recipe runs", call.program, program)
		return call.response
	case err := <-c.ended:
		t.Fatalf("the recipe ended with %v, want it to run %s:\n%s", err, program, &c.stderr)
	case <-time.After(patience):
		t.Fatalf("waited %s in vain for %s", patience, program)
	}
	return nil
}

// end waits until the click has ended, without another call to the provider.
func (c *plainClick) end() (err error) {
	t := c.shop.t
	t.Helper()
	select {
	case call := <-c.shop.calls:
		t.Fatalf("the recipe runs %s, want it to end", call.program)
	case err = <-c.ended:
	case <-time.After(patience):
		t.Fatalf("waited %s in vain for the end of the recipe", patience)
	}
	return err
}

func (c *plainClick) wantPayment(id string) {
	t := c.shop.t
	t.Helper()
	if err := c.end(); err != nil {
		t.Fatalf("the recipe ended with %v:\n%s", err, &c.stderr)
	}
	assert.Equal(t, "the payment", c.stdout.String(), id+"\n")
}

func (c *plainClick) wantFailure(message string) {
	t := c.shop.t
	t.Helper()
	if c.end() == nil {
		t.Fatalf("the recipe printed %q, want a failure", &c.stdout)
	}
	assert.Contains(t, "the error", c.stderr.String(), message)
}

// kill ends the click together with its children, because a subshell would go on retrying its request.
func (c *plainClick) kill() {
	c.shop.t.Helper()
	assert.Must(c.shop.t, syscall.Kill(-c.process.Pid, syscall.SIGKILL))
}

// crashInCharge kills the click while the provider has its charge, and lets the lease expire.
func (c *plainClick) crashInCharge() {
	t := c.shop.t
	t.Helper()
	response := c.calls("charge")
	c.kill()
	response <- "lost"
	c.wantFailure("")
	c.shop.expireLease()
}

func (s *plainShop) record() *types.RecordState {
	s.t.Helper()
	record, err := s.Record(s.t.Context(), types.RecordQuery{Scope: chargeScope, Key: plainOrder})
	assert.Must(s.t, err)
	return record
}

// expireLease requires that the order is still locked. It then shortens the lease in the holder's name, to spare the test the wait.
func (s *plainShop) expireLease() {
	s.t.Helper()
	held := s.record()
	assert.MustEqual(s.t, "the order's state", held.State, "locked")
	grant, err := s.ClaimRecord(s.t.Context(), types.Claim{Scope: chargeScope, Key: plainOrder, Owner: held.Owner})
	assert.Must(s.t, err)
	_, err = s.RenewLock(s.t.Context(), types.HeldLock{Scope: chargeScope, Key: plainOrder, Token: grant.Token, LockMs: new(int64(1000))})
	assert.Must(s.t, err)
	s.waitForState(s.t, chargeScope, plainOrder, "lapsed")
}

// leaveLapsedLock acts as an unprotected caller that crashes.
func (s *plainShop) leaveLapsedLock() {
	s.t.Helper()
	_, err := s.ClaimRecord(s.t.Context(), types.Claim{Scope: chargeScope, Key: plainOrder, LockMs: new(int64(1000))})
	assert.Must(s.t, err)
	s.waitForState(s.t, chargeScope, plainOrder, "lapsed")
}
