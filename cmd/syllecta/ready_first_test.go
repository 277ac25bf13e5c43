package main

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// firstAsked runs a command with a list of servers, and returns the index of the first one that gets a request other than a
// probe. Each server is "ready", "unready", "frozen" or "stopped". All but the stopped ones reject that request, which ends
// the command.
func firstAsked(t *testing.T, command string, states ...string) int {
	t.Helper()
	first := -1
	var record sync.Once
	var urls []string
	for i, state := range states {
		if state == "stopped" {
			urls = append(urls, "http://"+testcluster.FreeAddress(t))
			continue
		}
		node := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path != "/readyz":
				record.Do(func() { first = i })
				w.WriteHeader(http.StatusForbidden)
				io.WriteString(w, clitest.Problem(http.StatusForbidden, "invalid_api_key"))
			case r.Header.Get("Authorization") != "":
				t.Error("a probe has credentials")
			case state == "frozen":
				<-r.Context().Done()
			case state == "unready":
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		})
		urls = append(urls, node.URL)
	}
	environ := map[string]string{
		"SYLLECTA_SERVER": strings.Join(urls, ","), "SYLLECTA_ADMIN_TOKEN": clitest.Token, "SYLLECTA_API_KEY": clitest.APIKey,
	}
	program.Run(t, environ, strings.Fields(command)...)
	record.Do(func() {}) // waits for the write to `first`
	return first
}

// awaitFirstAsked repeats the command, because a ready server can miss the probe's time limit on a busy machine.
func awaitFirstAsked(t *testing.T, want int, command string, states ...string) {
	t.Helper()
	got := -1
	for range 5 {
		if got = firstAsked(t, command, states...); got == want {
			break
		}
	}
	assert.Equal(t, fmt.Sprintf("first server of %v for %q", states, command), got, want)
}

func TestServerOrder(t *testing.T) {
	t.Parallel()
	for states, want := range map[string]int{
		"ready ready ready":       0,
		"ready frozen stopped":    0,
		"frozen ready ready":      1,
		"stopped unready ready":   2,
		"unready unready unready": 0,
		"stopped unready unready": 1,
	} {
		awaitFirstAsked(t, want, "tenant create shop", strings.Fields(states)...)
	}
}

func TestEveryKindOfCommandBeginsAtAReadyServer(t *testing.T) {
	t.Parallel()
	for _, command := range []string{
		"cluster status",
		"cluster remove node1 --yes",
		"key revoke --tenant shop key_1",
		"source list",
		"snapshot save -",
		"listen stripe --to http://127.0.0.1:3000",
		"once --scope s --key k -- true",
		"proxy --upstream http://127.0.0.1:3000 --scope s --principal-header X-User",
	} {
		awaitFirstAsked(t, 1, command, "unready", "ready", "ready")
	}
}

func TestSingleServerIsNotProbed(t *testing.T) {
	t.Parallel()
	api := clitest.NewAdminAPI(t, clitest.CannedAnswers)

	program.Run(t, api.Env(), "tenant", "list")

	assert.SliceEqual(t, "requests", api.Requests, []string{"GET /v1/admin/tenants"})
}
