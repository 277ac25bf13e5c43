package gatewaycmd

import (
	"context"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
)

var (
	eventOne = clitest.FullJSON[types.Event](`{"eventId":"evt_2","id":"s2","provider":"stripe","source":"default","providerRawType":"charge.failed",` +
		`"type":"payment.failed","status":"delivery_failed","receivedAt":"2026-11-29T12:00:02.000Z","attempts":10,"replayCount":3,` +
		`"payloadForm":"raw"}`)
	eventTwo = clitest.FullJSON[types.Event](`{"eventId":"evt_1","id":"g1","provider":"github","source":"ci","providerRawType":"push","type":"push",` +
		`"status":"queued","receivedAt":"2026-11-29T12:00:01.000Z","attempts":0,"replayCount":0,` +
		`"nextAttemptAt":"2026-11-29T12:00:05.000Z","payloadForm":"raw"}`)
)

const (
	eventCounts = `"counts":{"github":{"queued":1,"processed":0,"delivery_failed":0,"held":0,"ignored":0,"cached":0},` +
		`"stripe":{"queued":0,"processed":0,"delivery_failed":1,"held":0,"ignored":0,"cached":3}},"historySince":"2026-11-01T00:00:00.000Z"`

	eventTable = "EVENT  RECEIVED                  PROVIDER  SOURCE   TYPE            STATUS           ATTEMPTS  DUPLICATES  " +
		"NEXT ATTEMPT              PROVIDER'S TYPE  PROVIDER'S ID\n" +
		"evt_2  2026-11-29T12:00:02.000Z  stripe    default  payment.failed  delivery_failed  10        3           " +
		"                          charge.failed    s2\n" +
		"evt_1  2026-11-29T12:00:01.000Z  github    ci       push            queued           0         0           " +
		"2026-11-29T12:00:05.000Z  push             g1\n"
	eventOneTable = "EVENT  RECEIVED                  PROVIDER  SOURCE   TYPE            STATUS           ATTEMPTS  DUPLICATES  " +
		"NEXT ATTEMPT  PROVIDER'S TYPE  PROVIDER'S ID\n" +
		"evt_2  2026-11-29T12:00:02.000Z  stripe    default  payment.failed  delivery_failed  10        3           " +
		"              charge.failed    s2\n"
	countTable = "\nPROVIDER  QUEUED  PROCESSED  DELIVERY FAILED  HELD  IGNORED  CACHED\n" +
		"github    1       0          0                0     0        0\n" +
		"stripe    0       0          1                0     0        3\n"

	shopEvents = "/v1/admin/tenants/shop/events"
)

var eventAnswers = map[string]string{
	"GET " + shopEvents + "?limit=50":            `{"events":[` + eventOne + `,` + eventTwo + `],` + eventCounts + `}`,
	"GET " + shopEvents + "?limit=1":             `{"events":[` + eventOne + `],` + eventCounts + `,"nextCursor":"AB"}`,
	"GET " + shopEvents + "?limit=500":           `{"events":[` + eventOne + `],` + eventCounts + `,"nextCursor":"AB"}`,
	"GET " + shopEvents + "?cursor=AB&limit=500": `{"events":[` + eventTwo + `]}`,
	"GET " + shopEvents + "?cursor=AB&limit=50":  `{"events":[]}`,
	"GET " + shopEvents + "?from=2026-11-01&limit=50&provider=stripe&source=eu&status=cached&to=2026-11-29T12%3A00%3A00Z&type=payment.%2A": `{"events":[],"counts":{}}`,
	"GET /v1/events?limit=50":                      `{"events":[` + eventTwo + `],"counts":{}}`,
	"GET /v1/admin/tenants/nobody/events?limit=50": clitest.Problem(404, "unknown_tenant"),
	"GET " + shopEvents + "/evt_2":                 eventShown,
	"GET " + shopEvents + "/evt_2?raw=true":        eventShown,
	"GET " + shopEvents + "/evt_1":                 eventTwo,
	"GET " + shopEvents + "/evt_9":                 clitest.Problem(404, "not_found"),
	"POST " + shopEvents + "/evt_2/replay":         `{"ok":true,"changed":1}`,
	"POST " + shopEvents + "/evt_1/replay":         clitest.Problem(409, "conflict"),
	"POST " + shopEvents + "/evt_2/ignore":         `{"ok":true,"changed":1}`,
	"POST " + shopEvents + "/evt_2/forget":         `{"ok":true,"changed":1}`,
	"POST " + shopEvents + "/a%2Fb/ignore":         clitest.Problem(404, "not_found"),
}

var eventShown = clitest.FullJSON[types.Event](strings.TrimSuffix(eventOne, "}") + `,"payloadMismatch":true,"attemptLog":[` +
	`{"number":9,"at":"2026-11-29T12:00:02.000Z","latencyMs":15000,"error":"it\ntimed out"},` +
	`{"number":10,"at":"2026-11-29T13:00:02.000Z","latencyMs":7,"statusCode":500,"answer":"no\r\n\u001broom","replay":"rpl_1"}],` +
	`"duplicates":[{"at":"2026-11-29T12:00:04.000Z","source":"default"}],"masked":true,` +
	`"payload":{"amount":12,"note":"\u001b[31m` + "\u009b" + `","list":[]},"headers":{"User-Agent":["Stripe/1.0"],"A":["b","\u001b"]}}`)

func TestEventVerbs(t *testing.T) {
	t.Parallel()
	for _, c := range []clitest.Case{
		{"events list --tenant shop", []string{"GET " + shopEvents + "?limit=50"}, eventTable + countTable, "", cli.ExitOK},
		{"events list --tenant shop --json", []string{"GET " + shopEvents + "?limit=50"},
			`{"events":[` + eventOne + `,` + eventTwo + `],` + eventCounts + "}\n", "", cli.ExitOK},
		{"events list --tenant shop --limit 1 --json", []string{"GET " + shopEvents + "?limit=1"},
			`{"events":[` + eventOne + `],` + eventCounts + `,"nextCursor":"AB"}` + "\n", "", cli.ExitOK},
		{"events list --tenant shop --limit 1", []string{"GET " + shopEvents + "?limit=1"},
			eventOneTable + countTable,
			"note: there are more events; continue with --cursor AB", cli.ExitOK},
		{"events list --tenant shop --limit 600", []string{"GET " + shopEvents + "?limit=500",
			"GET " + shopEvents + "?cursor=AB&limit=500"}, eventTable + countTable, "", cli.ExitOK},
		{"events list --tenant shop --cursor AB --json", []string{"GET " + shopEvents + "?cursor=AB&limit=50"},
			`{"events":[]}` + "\n", "", cli.ExitOK},
		{"events list --tenant shop --provider stripe --source eu --status cached --type payment.* --from 2026-11-01 " +
			"--to 2026-11-29T12:00:00Z --json",
			[]string{"GET " + shopEvents + "?from=2026-11-01&limit=50&provider=stripe&source=eu&status=cached" +
				"&to=2026-11-29T12%3A00%3A00Z&type=payment.%2A"}, `{"events":[],"counts":{}}` + "\n", "", cli.ExitOK},
		{"events list --tenant nobody", []string{"GET /v1/admin/tenants/nobody/events?limit=50"}, "",
			"it cannot be (unknown_tenant); list the tenants with: syllecta tenant list", cli.ExitNotFound},

		{"events show evt_2 --tenant shop", []string{"GET " + shopEvents + "/evt_2"},
			eventOneTable +
				"\nATTEMPT  AT                        MS     STATUS  ERROR         REPLAY\n" +
				"9        2026-11-29T12:00:02.000Z  15000          it\uFFFDtimed out\n" +
				"10       2026-11-29T13:00:02.000Z  7      500                   rpl_1\n" +
				"\nThe destination's response to attempt 10:\n  no\n  \uFFFDroom\n" +
				"\nDUPLICATE AT              SOURCE\n2026-11-29T12:00:04.000Z  default\n" +
				"\nA duplicate had a different payload; this is the first one.\n" +
				"\nA: b\nA: \uFFFD\nUser-Agent: Stripe/1.0\n" +
				"\n{\n  \"amount\": 12,\n  \"note\": \"\\u001b[31m\uFFFD\",\n  \"list\": []\n}\n", "", cli.ExitOK},
		{"events show evt_2 --tenant shop --raw --json", []string{"GET " + shopEvents + "/evt_2?raw=true"}, eventShown + "\n", "", cli.ExitOK},
		{"events show evt_1 --tenant shop", []string{"GET " + shopEvents + "/evt_1"},
			"EVENT  RECEIVED                  PROVIDER  SOURCE  TYPE  STATUS  ATTEMPTS  DUPLICATES  NEXT ATTEMPT              PROVIDER'S ID\n" +
				"evt_1  2026-11-29T12:00:01.000Z  github    ci      push  queued  0         0           2026-11-29T12:00:05.000Z  g1\n" +
				"\nThe payload is no longer stored; see the tenant's payload policy.\n", "", cli.ExitOK},
		{"events show evt_9 --tenant shop", []string{"GET " + shopEvents + "/evt_9", "GET " + shopEvents + "?id=evt_9&limit=5"}, "",
			"it cannot be (not_found); list the events with: syllecta events list --tenant shop", cli.ExitNotFound},

		{"events replay evt_2 --tenant shop", []string{"POST " + shopEvents + "/evt_2/replay"}, "evt_2 is being replayed\n", "", cli.ExitOK},
		{"events replay evt_2 --tenant shop --json", []string{"POST " + shopEvents + "/evt_2/replay"},
			`{"ok":true,"changed":1}` + "\n", "", cli.ExitOK},
		{"events replay evt_1 --tenant shop", []string{"POST " + shopEvents + "/evt_1/replay"}, "", "it cannot be (conflict)", cli.ExitConflict},
		{"events ignore evt_2 --tenant shop", []string{"POST " + shopEvents + "/evt_2/ignore"},
			"evt_2 was ignored; you can replay it until its payload is deleted, which is in 30 days unless the plan sets a different period\n", "", cli.ExitOK},
		{"events forget evt_2 --tenant shop", []string{"POST " + shopEvents + "/evt_2/forget"},
			"the next resend of evt_2 will be delivered as a new event; now have the provider send it again\n", "", cli.ExitOK},
		{"events ignore a/b --tenant shop", []string{"POST " + shopEvents + "/a%2Fb/ignore"}, "",
			"it cannot be (not_found); list the events with: syllecta events list --tenant shop", cli.ExitNotFound},

		{"events list", nil, "", "--tenant is required with the admin token; specify the tenant's slug", cli.ExitUsage},
		{"events list --tenant=", nil, "", "--tenant must not be empty", cli.ExitUsage},
		{"events list --tenant shop --status done", nil, "",
			`--status: invalid value "done"; it must be queued, processed, delivery_failed, held, ignored, cached, payload_mismatch or unmatched`, cli.ExitUsage},
		{"events list --tenant shop --from x", nil, "",
			`--from: invalid value "x": ` + clitest.NoTime, cli.ExitUsage},
		{"events list --tenant shop --to 2026-11-31", nil, "",
			`--to: invalid value "2026-11-31": it is not a valid date such as 2026-12-25`, cli.ExitUsage},
		{"events list --tenant shop --provider=", nil, "", "--provider: it must not be empty", cli.ExitUsage},
		{"events list --tenant shop --limit 10001", nil, "",
			"--limit: invalid value 10001; it must be a whole number from 1 to 10000", cli.ExitUsage},
		{"events tail --tenant shop --lines 101", nil, "",
			"--lines: invalid value 101; it must be a whole number from 0 to 100", cli.ExitUsage},
		{"events replay --tenant shop", nil, "",
			"specify an event ID, or select events with --status, --provider, --source, --destination, --type, --from or --to", cli.ExitUsage},
		{"events replay evt_1 --tenant shop --status held", nil, "", "--status cannot be used with the id of an event", cli.ExitUsage},
		{"events replay --tenant shop --status cached", nil, "",
			`--status: invalid value "cached"; it must be delivery_failed, queued, held, processed, ignored or unmatched`, cli.ExitUsage},
		{"events replay --tenant shop --limit 0", nil, "",
			"--limit: invalid value 0; it must be a whole number from 1 to 10000", cli.ExitUsage},
	} {
		t.Run(c.Args, func(t *testing.T) {
			t.Parallel()
			program.Check(t, c, eventAnswers)
		})
	}
}

func TestEventsReplayMany(t *testing.T) {
	t.Parallel()
	const path = "POST /v1/admin/tenants/shop/replays"
	const asked = path + ` {"provider":"stripe","limit":10000,"dryRun":true}`
	const done = path + ` {"provider":"stripe","limit":10000}`
	answer := func(matched, replayed, rest string) string {
		return `{"ok":true,"matched":` + matched + `,"replayed":` + replayed + `,"dryRun":` + rest + `}`
	}
	for name, c := range map[string]struct {
		args     string
		plan     string // the answer to a dry run
		requests []string
		out      string
		errText  string
		code     int
	}{
		"dry run":         {"--dry-run", answer("2", "0", "true"), []string{asked}, "2 events would be replayed\n", "", cli.ExitOK},
		"dry run of more": {"--dry-run", answer("10000", "0", `true,"more":true`), []string{asked}, "10000 events would be replayed, and there are more\n", "", cli.ExitOK},
		"dry run, JSON":   {"--dry-run --json", answer("2", "0", "true"), []string{asked}, answer("2", "0", "true") + "\n", "", cli.ExitOK},
		"none":            {"", answer("0", "0", "true"), []string{asked}, "0 events would be replayed\n", "note: the filters match no delivery_failed event", cli.ExitOK},
		"some passed over": {"--dry-run", answer("2", "0", `true,"passedOver":3`), []string{asked},
			"2 events would be replayed; 3 were skipped: their deliveries are held, or the payload or source was deleted\n", "", cli.ExitOK},
		"still unmatched": {"--dry-run --status unmatched", answer("0", "0", `true,"passedOver":3`),
			[]string{path + ` {"provider":"stripe","status":"unmatched","limit":10000,"dryRun":true}`},
			"0 events would be replayed; 3 were skipped: no destination matches, or the payload or source was deleted\n", "", cli.ExitOK},
		"one is not asked": {"", answer("1", "0", "true"), []string{asked, done}, "7 events will be replayed\n", "", cli.ExitOK},
		"nobody to ask": {"", answer("2", "0", "true"), []string{asked}, "",
			"2 events would be replayed; there is no terminal for the confirmation prompt, so add --yes to confirm", cli.ExitUsage},
		"yes":       {"--yes", answer("2", "0", "true"), []string{done}, "7 events will be replayed\n", "", cli.ExitOK},
		"yes, JSON": {"--yes --json", "", []string{done}, answer("7", "7", "false") + "\n", "", cli.ExitOK},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var mu sync.Mutex
			var requests []string
			node := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				mu.Lock()
				defer mu.Unlock()
				requests = append(requests, r.Method+" "+r.URL.Path+" "+string(body))
				if strings.Contains(string(body), `"dryRun":true`) {
					io.WriteString(w, c.plan)
				} else {
					io.WriteString(w, answer("7", "7", "false"))
				}
			})
			environ := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_ADMIN_TOKEN": clitest.Token}
			args := append([]string{"events", "replay", "--tenant", "shop", "--provider", "stripe"}, strings.Fields(c.args)...)
			out, errText, code := program.Run(t, environ, args...)
			assert.Equal(t, "exit code", code, c.code)
			assert.Equal(t, "stdout", out, c.out)
			assert.Equal(t, "stderr", strings.TrimPrefix(errText, "syllecta: "), clitest.Line(c.errText))
			if !slices.Equal(requests, c.requests) {
				t.Errorf("got requests %q", requests)
			}
		})
	}
}

// TestEventsOfAKey asks as the tenant whose key is given.
func TestEventsOfAKey(t *testing.T) {
	t.Parallel()
	file := clitest.WriteFile(t, clitest.APIKey, 0o600)
	for name, c := range map[string]struct {
		env   map[string]string
		args  string
		path  string
		token string
		code  int
	}{
		"key file":                {nil, "--api-key-file " + file, "/v1/events", clitest.APIKey, cli.ExitOK},
		"key of the environment":  {map[string]string{"SYLLECTA_API_KEY": clitest.APIKey}, "", "/v1/events", clitest.APIKey, cli.ExitOK},
		"the admin comes first":   {map[string]string{"SYLLECTA_API_KEY": clitest.APIKey, "SYLLECTA_ADMIN_TOKEN": clitest.Token}, "--tenant shop", shopEvents, clitest.Token, cli.ExitOK},
		"a tenant is the admin's": {map[string]string{"SYLLECTA_API_KEY": clitest.APIKey}, "--tenant shop", "", "", cli.ExitNotAuthorised},
		"nobody":                  {nil, "", "", "", cli.ExitNotAuthorised},
		"two of them":             {nil, "--api-key-file " + file + " --admin-token-file " + file, "", "", cli.ExitUsage},
		"a tenant beside the key": {nil, "--tenant shop --api-key-file " + file, "", "", cli.ExitUsage},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			api := clitest.NewAdminAPI(t, eventAnswers)
			_, errText, code := program.Run(t, c.env, append([]string{"events", "list", "--server", api.URL}, strings.Fields(c.args)...)...)
			if code != c.code || strings.Contains(errText, clitest.APIKey) {
				t.Errorf("exit code %d, %s", code, errText)
			}
			if c.path == "" {
				if len(api.Requests) != 0 {
					t.Errorf("got requests %q", api.Requests)
				}
			} else if !slices.Equal(api.Requests, []string{"GET " + c.path + "?limit=50"}) ||
				!slices.Equal(api.Tokens, []string{"Bearer " + c.token}) {
				t.Errorf("got requests %q with %q", api.Requests, api.Tokens)
			}
		})
	}
}

func TestEventsComplete(t *testing.T) {
	t.Parallel()
	answers := maps.Clone(eventAnswers)
	answers["GET "+shopEvents+"?counts=false"] = eventAnswers["GET "+shopEvents+"?limit=50"]
	answers["GET /v1/admin/tenants"] = clitest.CannedAnswers["GET /v1/admin/tenants"]
	const offers = "evt_2\tstripe/default payment.failed delivery_failed|evt_1\tgithub/ci push queued"
	for line, want := range map[string]string{
		"events list --tenant ":            "shop\tThe Shop|demo",
		"events list --status ":            strings.Join(eventStatuses, "|"),
		"events replay --status ":          strings.Join(replayableStatuses, "|"),
		"events list --provider ":          "",
		"events show --tenant shop ":       offers,
		"events replay --tenant shop ":     offers,
		"events ignore --tenant shop ":     offers,
		"events show --tenant shop evt_1 ": "",
		"events show ":                     "",
	} {
		api := clitest.NewAdminAPI(t, answers)
		got, directive := program.Complete(t, api.Env(), strings.Split(line, " ")...)
		if strings.Join(got, "|") != want || directive != clitest.NoFiles {
			t.Errorf("%q: got %q and directive %s", line, got, directive)
		}
	}
}

// recorder is a terminal's output that can be read while it is written to.
type recorder struct {
	mu sync.Mutex
	b  strings.Builder
}

func (r *recorder) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.b.Write(p)
}

func (r *recorder) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.b.String()
}

// TestEventsTail follows events over several pages, a change of status, and a time without a leader.
func TestEventsTail(t *testing.T) {
	t.Parallel()
	event := func(id, status string) string {
		return clitest.FullJSON[types.Event](`{"eventId":"` + id + `","provider":"stripe","source":"default","type":"t","status":"` + status +
			`","receivedAt":"2026-11-29T12:00:00.000Z"}`)
	}
	polls := []map[string]string{ // by cursor, one for each poll
		{"": `{"events":[` + event("evt_2", "queued") + `,` + event("evt_1", "processed") + `],"nextCursor":"old"}`},
		{"": clitest.Problem(429, "rate_limited")},
		{"": `{"events":[` + event("evt_5", "queued") + `,` + event("evt_4", "held") + `],"nextCursor":"c1"}`,
			"c1": `{"events":[` + event("evt_3", "queued") + `,` + event("evt_2", "processed") + `],"nextCursor":"old"}`},
		{"": `{"events":[` + event("evt_5", "queued") + `,` + event("evt_0", "ignored") + `],"nextCursor":"old"}`},
		{"": clitest.Problem(403, "forbidden")},
	}
	var mu sync.Mutex
	var requests []string
	poll := 0
	node := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		requests = append(requests, r.URL.RawQuery)
		answer := polls[poll][r.URL.Query().Get("cursor")]
		if r.URL.Query().Get("cursor") == "" && poll == 2 {
			io.WriteString(w, answer)
			return
		}
		poll++
		if strings.Contains(answer, `"status":4`) {
			w.WriteHeader(map[bool]int{true: 429, false: 403}[strings.Contains(answer, "429")])
		}
		io.WriteString(w, answer)
	})
	for _, asJSON := range []bool{false, true} {
		mu.Lock()
		poll, requests = 0, nil
		mu.Unlock()
		var out, errText recorder
		f := cli.NewTenantFlags(&cli.Terminal{Out: &out, Err: &errText, JSON: asJSON})
		query := types.EventQuery{EventFilter: types.EventFilter{Provider: "stripe"}, Counts: new(bool)}
		x := &tail{TenantFlags: f, api: clitest.NewClient(t, node.URL), query: query, shown: make(map[string]string)}
		err := x.run(t.Context(), 1, time.Millisecond)
		if code := cli.ExitCode(err); code != cli.ExitNotAuthorised {
			t.Errorf("it ends with %v", err)
		}
		const at = "2026-11-29T12:00:00.000Z  "
		want := at + "evt_2  stripe/default  t  queued\n" + at + "evt_2  stripe/default  t  queued → processed\n" +
			at + "evt_3  stripe/default  t  queued\n" + at + "evt_4  stripe/default  t  held\n" + at + "evt_5  stripe/default  t  queued\n"
		if asJSON {
			want = event("evt_2", "queued") + "\n" + event("evt_2", "processed") + "\n" + event("evt_3", "queued") + "\n" +
				event("evt_4", "held") + "\n" + event("evt_5", "queued") + "\n"
		}
		if out.String() != want || errText.String() != "syllecta: it cannot be (rate_limited)\n" {
			t.Errorf("got\n%s%swant\n%s", out.String(), errText.String(), want)
		}
		if got := strings.Join(requests[:2], " "); got != "counts=false&limit=1&provider=stripe counts=false&limit=100&provider=stripe" {
			t.Errorf("asked %q", requests)
		}
	}
}

// TestEventsTailEnds: an interrupt is how it ends well.
func TestEventsTailEnds(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	asked := 0
	node := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
		if asked++; asked == 3 {
			cancel()
		}
		io.WriteString(w, `{"events":[]}`)
	})
	var out recorder
	f := cli.NewTenantFlags(&cli.Terminal{Out: &out, Err: &out})
	x := &tail{TenantFlags: f, api: clitest.NewClient(t, node.URL), shown: make(map[string]string)}
	if err := x.run(ctx, 0, time.Millisecond); err != nil || out.String() != "" {
		t.Errorf("%v, %q", err, out.String())
	}
}

// TestTailRemembersABoundedNumber of the events that it has shown.
func TestTailRemembersABoundedNumber(t *testing.T) {
	t.Parallel()
	x := &tail{shown: make(map[string]string)}
	for i := range 3 * tailedEvents {
		id := strings.Repeat("x", i+1)
		if before := x.remember(id, "queued"); before != "" {
			t.Fatal(before)
		}
		if before := x.remember(id, "processed"); before != "queued" {
			t.Fatal(before)
		}
	}
	if len(x.shown) != tailedEvents || len(x.order) != tailedEvents {
		t.Errorf("%d, %d", len(x.shown), len(x.order))
	}
}

func TestLongTypeWidensNoTable(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	err := printEventTable((&cli.Terminal{Out: &out}), types.Event{Type: strings.Repeat("é", 200), Status: "queued"})
	if want := " " + strings.Repeat("é", maxTypeWidth-1) + "… "; err != nil || !strings.Contains(out.String(), want) {
		t.Errorf("got %s, %v", &out, err)
	}
}

func TestListCountsEachDuplicateOnce(t *testing.T) {
	t.Parallel()
	api := clitest.NewAdminAPI(t, map[string]string{
		"GET " + shopEvents + "?limit=50": `{"events":[],"counts":{"github":{"cached":5},"stripe":{"cached":34,"cachedWebhooks":17}}}`,
	})
	out, _, _ := program.Run(t, api.Env(), "events", "list", "--tenant", "shop")
	const want = "PROVIDER  QUEUED  PROCESSED  DELIVERY FAILED  HELD  IGNORED  CACHED\n" +
		"github    0       0          0                0     0        5\n" +
		"stripe    0       0          0                0     0        17\n"
	if !strings.HasSuffix(out, want) {
		t.Errorf("got:\n%swant it to end with:\n%s", out, want)
	}
}
