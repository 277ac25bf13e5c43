package gatewaycmd

import (
	"io"
	"net/http"
	"path"
	"strings"
	"sync"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestEventsErase(t *testing.T) {
	t.Parallel()
	const first, last = `{"matched":2000,"erased":2000,"more":true,"nextCursor":"c"}`, `{"matched":1,"undelivered":1,"erased":2}`
	const page, next, plan = `erasures {"type":"a","limit":2000}`, `erasures {"type":"a","limit":2000,"cursor":"c"}`, `erasures {"type":"a","dryRun":true}`
	refusals := map[string]struct {
		status int
		body   string
	}{
		"election": {503, `{"title":"Unknown","status":503,"code":"outcome_unknown","requestId":"r"}`},
		"limited":  {429, `{"title":"Too many","status":429,"code":"rate_limited","requestId":"r","retryAfterMs":1}`},
		"used up":  {429, `{"title":"Too many","status":429,"code":"rate_limited","requestId":"r","retryAfterMs":3600000}`},
	}
	for _, c := range []struct {
		args      string
		responses []string
		requests  string
		words     string
		code      int
	}{
		{"--type a --yes", []string{first, last}, page + next, "2002 events were erased\nnote: 2000 were erased so far", cli.ExitOK},
		{"--type a --yes", []string{first, "election", "limited", last}, page + next + next + next, "2002 events were erased", cli.ExitOK},
		{"--type a --yes", []string{first, "used up"}, page + next, "2000 were erased before the error; run the command again", cli.ExitQuota},
		{"--type a --yes --json", []string{first, last}, page + next, `"matched":2001,"undelivered":1,"alreadyErased":0,"erased":2002`, cli.ExitOK},
		{"--type a", []string{last}, plan, "1 was not delivered yet; there is no terminal for the confirmation prompt", cli.ExitUsage},
		{"--type a --dry-run --yes", []string{`{"matched":3}`}, plan, "3 events would be erased", cli.ExitOK},
		{"--type a", []string{`{"alreadyErased":2}`}, plan, "2 were already erased", cli.ExitOK},
		{"evt_2 evt_1 evt_2 --yes", []string{last}, `erasures {"eventIds":["evt_1","evt_2"]}`, "2 events were erased", cli.ExitOK},
		{"--yes", nil, "", "specify an event ID, or select events", cli.ExitUsage},
		{"evt_1 --type a --yes", nil, "", "event IDs cannot be combined with filter flags", cli.ExitUsage},
		{"--type= --yes", nil, "", "must not be empty", cli.ExitUsage},
	} {
		t.Run(c.args, func(t *testing.T) {
			t.Parallel()
			var mu sync.Mutex
			requests, responses := "", c.responses
			node := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				mu.Lock()
				defer mu.Unlock()
				requests += path.Base(r.URL.Path) + " " + string(body)
				if len(responses) == 0 {
					return
				}
				response := responses[0]
				if refused, ok := refusals[response]; ok {
					w.Header().Set("Content-Type", "application/problem+json")
					w.WriteHeader(refused.status)
					response = refused.body
				}
				io.WriteString(w, response)
				responses = responses[1:]
			})
			environ := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_ADMIN_TOKEN": clitest.Token}
			out, errText, code := program.Run(t, environ, strings.Fields("events erase "+c.args+" --tenant shop")...)
			mu.Lock()
			defer mu.Unlock()
			clitest.CheckExit(t, c.args, code, c.code, out+errText)
			assert.Contains(t, "output", out+errText, c.words)
			assert.Equal(t, "requests", requests, c.requests)
		})
	}
}
