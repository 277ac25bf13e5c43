package gatewaycmd

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/test/testcluster"
)

func anAttempt() *types.ListenerAttempt {
	return &types.ListenerAttempt{
		ID: "a1", Type: "invoice.paid\x1b[2J", Body: []byte("{}"), TimeoutMs: 60_000,
		Headers: map[string][]string{"Webhook-Id": {"evt_1"}, "host": {"other.example"}},
	}
}

// listenOnce runs the command against a node that is behind a failing proxy at first, then hands out one attempt, and refuses the
// listener when it has the response.
func listenOnce(t *testing.T, to string) (response types.ListenerResponse, out, errText string) {
	var mu sync.Mutex
	waits := 0
	node := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
		var in types.Listening
		json.NewDecoder(r.Body).Decode(&in)
		mu.Lock()
		isWait := strings.HasSuffix(r.URL.Path, "/listen") && !in.Last && in.Response == nil
		if isWait {
			waits++
		}
		if in.Response != nil {
			response = *in.Response
		}
		number := waits
		mu.Unlock()

		switch {
		case in.Response != nil:
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprint(w, `{"status":403,"code":"forbidden","title":"revoked"}`)
		case !isWait:
			fmt.Fprint(w, `{"name":"billing","enabled":true}`)
		case number == 1:
			http.Error(w, "sign in to the hotel's network", http.StatusForbidden)
		case number == 2:
			json.NewEncoder(w).Encode(types.NextAttempt{Attempt: anAttempt()})
		default:
			<-r.Context().Done()
		}
	})
	env := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_ADMIN_TOKEN": strings.Repeat("t", 40)}
	out, errText, code := program.Run(t, env, "listen", "src_1", "--tenant=shop", "--destination=billing", "--to="+to)
	if code != cli.ExitNotAuthorised {
		t.Errorf("the exit code is %d, want %d: %s", code, cli.ExitNotAuthorised, errText)
	}
	mu.Lock()
	defer mu.Unlock()
	return response, out, errText
}

func TestListenerCallsOnlyItsURL(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	service := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if r.RequestURI != "/hooks?a=b" || !strings.HasPrefix(r.Host, "127.0.0.1:") {
			t.Errorf("the service got a request for %s%s", r.Host, r.RequestURI)
		}
		w.Header().Set("Location", "/elsewhere")
		w.Header().Set("Retry-After", "7")
		w.WriteHeader(http.StatusTemporaryRedirect)
		fmt.Fprint(w, "moved\n\x1b[31maway")
	})
	response, out, errText := listenOnce(t, service.URL+"/hooks?a=b")

	body := base64.StdEncoding.EncodeToString([]byte("moved\n\x1b[31maway"))
	if want := (types.ListenerResponse{AttemptID: "a1", Status: 307, RetryAfter: "7", Body: body}); response != want {
		t.Errorf("the response is %+v, want %+v", response, want)
	}
	if requests.Load() != 1 {
		t.Errorf("the service got %d requests, want 1", requests.Load())
	}
	for _, want := range []string{"evt_1  invoice.paid\uFFFD[2J  307  ", "moved \uFFFD[31maway\n", "retrying", "reconnected"} {
		if !strings.Contains(out+errText, want) {
			t.Errorf("the output lacks %q:\n%s%s", want, out, errText)
		}
	}
}

func TestListenerReportsAServiceThatIsDown(t *testing.T) {
	t.Parallel()
	response, out, _ := listenOnce(t, "http://"+testcluster.FreeAddress(t))
	if !response.Refused || !strings.Contains(out, "connection refused") {
		t.Errorf("the response is %+v, and the output is %s", response, out)
	}
}

func TestWrongUsageOfListenAndTest(t *testing.T) {
	t.Parallel()
	large := clitest.WriteFile(t, strings.Repeat(" ", maxTestPayloadBytes+1), 0o644)
	for command, want := range map[string]string{
		"listen stripe":                     "--to must be the URL",
		"listen stripe --to localhost:3000": "--to must be the URL",
		"listen stripe --to http://localhost --destination a --event-types a.*": "--destination has its own settings",
		"source test stripe --file a.json":                                      "requires both --file and --destination",
		"source test stripe --destination default":                              "requires both --file and --destination",
		"source test stripe --destination default --file " + large:              "larger than 1 MiB",
		"source update stripe --resign-secret-file - --header-file -":           "can be read only once",
	} {
		if _, errText, code := program.Run(t, nil, strings.Fields(command)...); code != cli.ExitUsage || !strings.Contains(errText, want) {
			t.Errorf("%s: exit code %d with %q, want %d with %q", command, code, errText, cli.ExitUsage, want)
		}
	}
}

func TestRawNamesTheOptionWhereItFits(t *testing.T) {
	t.Parallel()
	for provider, fits := range map[string]bool{"stripe": true, "slack": true, "github": true, "paypal": false} {
		var notes strings.Builder
		adviseOnRaw(&cli.Terminal{Err: &notes}, &types.Source{Provider: provider})
		if strings.Contains(notes.String(), "--resign-secret-file") != fits {
			t.Errorf("%s: the advice is %s", provider, &notes)
		}
	}
}
