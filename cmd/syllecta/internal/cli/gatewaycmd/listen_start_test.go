package gatewaycmd

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/test/testcluster"
)

func reject(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	io.WriteString(w, clitest.Problem(status, code))
}

// startListener runs the command against a node that lets `intercept` respond first, and works normally if that returns false.
// The node rejects the listener as soon as it waits for an attempt, which ends the command. Requests are handled one at a time.
func startListener(t *testing.T, flags string, intercept func(http.ResponseWriter, *http.Request) bool) (out, errText string, code int) {
	t.Helper()
	var mu sync.Mutex
	node := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		isWaiting := strings.HasSuffix(r.URL.Path, "/listen") && !strings.Contains(clitest.BodyOf(t, r), `"last":true`)
		switch {
		case intercept(w, r):
		case isWaiting:
			reject(w, http.StatusForbidden, "forbidden")
		case r.URL.Path == "/v1/sources":
			io.WriteString(w, `{"sources":[{"id":"src_1","provider":"stripe","name":"default"}]}`)
		default:
			io.WriteString(w, `{"name":"billing","enabled":true}`)
		}
	})
	env := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_API_KEY": clitest.APIKey}
	return program.Run(t, env, strings.Fields("listen stripe --to http://127.0.0.1:3000 "+flags)...)
}

// Until a follower notices that the leader is dead, it redirects to the leader's address.
func TestListenWaitsForAnElection(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ flags, failingPath string }{
		"finding the source":       {"", "/v1/sources"},
		"reading the source":       {"", "/v1/sources/src_1"},
		"creating the destination": {"", "/v1/sources/src_1/destinations"},
		"the first request":        {"--destination billing", "/v1/sources/src_1/destinations/billing/listen"},
		"reading the destination":  {"--destination billing", "/v1/sources/src_1/destinations/billing"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			deadLeader := "http://" + testcluster.FreeAddress(t)
			redirects := 0
			wasRedirected := false

			out, errText, _ := startListener(t, c.flags, func(w http.ResponseWriter, r *http.Request) bool {
				switch {
				case r.URL.Path != c.failingPath:
					return false
				case wasRedirected:
					// The client retries by itself. A wait beyond its time limit makes it leave the election to the listener.
					wasRedirected = false
					w.Header().Set("Retry-After", "60")
					reject(w, http.StatusServiceUnavailable, "no_leader")
				case redirects < 2:
					redirects++
					wasRedirected = true
					http.Redirect(w, r, deadLeader+r.URL.Path, http.StatusTemporaryRedirect)
				default:
					return false
				}
				return true
			})

			if !strings.Contains(out, "Listening as") {
				t.Errorf("the listener has not started: %s%s", out, errText)
			}
			if got := strings.Count(errText, "retrying"); got != 1 {
				t.Errorf("got %d notes about the wait, want 1: %s", got, errText)
			}
		})
	}
}

func TestListenWaitsIfTheRedirectsOutlastTheClient(t *testing.T) {
	t.Parallel()
	deadLeader := "http://" + testcluster.FreeAddress(t)
	clientGaveUp := false

	out, errText, _ := startListener(t, "", func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == "/readyz" { // the listener checks the node after a failed call
			clientGaveUp = true
		}
		if clientGaveUp {
			return false
		}
		http.Redirect(w, r, deadLeader+r.URL.Path, http.StatusTemporaryRedirect)
		return true
	})

	if !strings.Contains(out, "Listening as") {
		t.Errorf("the listener has not started: %s%s", out, errText)
	}
	if got := strings.Count(errText, "retrying"); got != 1 {
		t.Errorf("got %d notes about the wait, want 1: %s", got, errText)
	}
}

func TestListenStartsAfterAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	attempts := 0
	exists := false

	out, errText, _ := startListener(t, "", func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodDelete {
			exists = false
		}
		if !strings.HasSuffix(r.URL.Path, "/destinations") {
			return false
		}
		attempts++
		existed := exists
		exists = true
		switch {
		case attempts == 1:
			reject(w, http.StatusServiceUnavailable, "outcome_unknown")
		case existed:
			reject(w, http.StatusConflict, "conflict")
		default:
			return false
		}
		return true
	})

	if !strings.Contains(out, "Listening as") {
		t.Errorf("the listener has not started: %s%s", out, errText)
	}
	if exists {
		t.Error("the temporary destination was left behind")
	}
}

func TestListenDoesNotWaitForAMistake(t *testing.T) {
	t.Parallel()
	check := func(name, errText string, code, wantCode int) {
		t.Helper()
		if code != wantCode {
			t.Errorf("%s: exit code = %d, want %d: %s", name, code, wantCode, errText)
		}
		if strings.Contains(errText, "retrying") {
			t.Errorf("%s: the listener has waited: %s", name, errText)
		}
	}

	_, errText, code := startListener(t, "", func(w http.ResponseWriter, _ *http.Request) bool {
		reject(w, http.StatusUnauthorized, "invalid_api_key")
		return true
	})
	check("a wrong key", errText, code, cli.ExitNotAuthorised)

	env := map[string]string{"SYLLECTA_SERVER": "http://" + testcluster.FreeAddress(t), "SYLLECTA_API_KEY": clitest.APIKey}
	_, errText, code = program.Run(t, env, "listen", "stripe", "--to", "http://127.0.0.1:3000")
	check("a wrong address", errText, code, cli.ExitUnreachable)
}

// With several addresses, a request may end with the error of a dead node while the others are still electing a leader. The
// listener has no patience here, so only the nodes' state keeps it waiting.
func TestListenWaitsWhileTheNodesHaveNoLeader(t *testing.T) {
	t.Parallel()
	const failures = 3
	for name, c := range map[string]struct {
		status       int
		body         string
		wantRequests int
	}{
		"no leader":             {http.StatusServiceUnavailable, "[-]leader failed: no leader", failures + 1},
		"an unreachable leader": {http.StatusOK, "[+]leader ok", 2},
		"an idle load balancer": {http.StatusServiceUnavailable, "no backend", 2},
		"another server":        {http.StatusBadGateway, "", 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			node := clitest.NewNode(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, c.body, c.status) })
			env := map[string]string{"SYLLECTA_SERVER": node.URL + ",http://" + testcluster.FreeAddress(t)}
			term := &cli.Terminal{Err: io.Discard, Env: func(name string) string { return env[name] }}
			l := &listener{term: term}
			l.probe = func(ctx context.Context) nodeState { return probeNodes(ctx, cli.NewTenantFlags(term)) }
			requests := 0

			err := l.duringStart(t.Context(), func() error {
				requests++
				if requests > failures {
					return nil
				}
				return &client.Error{Err: io.EOF}
			})

			if requests != c.wantRequests {
				t.Errorf("got %d requests and the error %v, want %d requests", requests, err, c.wantRequests)
			}
		})
	}
}
