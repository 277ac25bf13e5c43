package tenantcmd

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
)

var (
	shopUsage = clitest.FullJSON[types.Usage](`{"month":{"month":"2026-11","claims":850,"limit":1000,"resetsAt":"2026-12-01T00:00:00.000Z"},` +
		`"days":[{"day":"2026-11-01","claims":800,"replays":7,"conflicts":1,"rejected":0},` +
		`{"day":"2026-11-03","claims":50,"replays":0,"conflicts":12,"rejected":3,"events":9,"duplicates":4,"deliveries":8,` +
		`"delivery_failures":2}],` +
		`"total":{"claims":850,"replays":7,"conflicts":13,"rejected":3,"events":9,"duplicates":4,"deliveries":8,"delivery_failures":2}}`)
	demoUsage = clitest.FullJSON[types.Usage](`{"month":{"month":"2026-11","claims":0},"days":[],"total":{"claims":0}}`)
	allUsage  = clitest.FullJSON[types.UsageList](`{"tenants":[{"id":"ten_1","slug":"shop","total":{"claims":850,"replays":7,"conflicts":13,"rejected":3,` +
		`"events":9,"duplicates":4,"deliveries":8,"delivery_failures":2},"storedBytes":4096},` +
		`{"id":"ten_2","slug":"demo","total":{"claims":2,"replays":1,"conflicts":0,"rejected":0,"events":1,"deliveries":1},"storedBytes":0}]}`)
)

const (
	shopUsageTable = "DAY         CLAIMS  REPLAYS  CONFLICTS  REJECTED  EVENTS  DUPLICATES  DELIVERED  FAILED\n" +
		"2026-11-01  800     7        1          0         0       0           0          0\n" +
		"2026-11-03  50      0        12         3         9       4           8          2\n" +
		"total       850     7        13         3         9       4           8          2\n" +
		"\n2026-11: 850 of 1000 claims (85%), resets at 2026-12-01T00:00:00.000Z\n" +
		"warning: 85% of the monthly limit on claims has been used\n"
)

var usageAnswers = map[string]string{
	"GET /v1/usage":       shopUsage,
	"GET /v1/admin/usage": allUsage,
	"GET /v1/admin/usage?from=2026-11-01&to=2026-11-30": allUsage,
	"GET /v1/admin/usage?to=2026-11-30":                 clitest.Problem(400, "invalid_field"),
	"GET /v1/admin/tenants/shop/usage":                  shopUsage,
	"GET /v1/admin/tenants/shop/usage?from=2026-11-01":  shopUsage,
	"GET /v1/admin/tenants/demo/usage":                  demoUsage,
	"GET /v1/admin/tenants/nobody/usage":                clitest.Problem(404, "unknown_tenant"),
	"GET /v1/admin/tenants/forbidden/usage":             clitest.Problem(403, "forbidden"),
	"GET /v1/admin/tenants/a%2Fb/usage?from=2026-01-01": demoUsage,
}

func TestUsage(t *testing.T) {
	t.Parallel()
	for _, c := range []clitest.Case{
		{"usage", []string{"GET /v1/admin/usage"}, "ID     SLUG  CLAIMS  REPLAYS  CONFLICTS  REJECTED  EVENTS  DUPLICATES  DELIVERED  FAILED  STORED\n" +
			"ten_1  shop  850     7        13         3         9       4           8          2       4096\n" +
			"ten_2  demo  2       1        0          0         1       0           1          0       0\n" +
			"total        852     8        13         3         10      4           9          2       4096\n", "", cli.ExitOK},
		{"usage --from 2026-11-01 --to 2026-11-30 --json", []string{"GET /v1/admin/usage?from=2026-11-01&to=2026-11-30"},
			allUsage + "\n", "", cli.ExitOK},
		{"usage --to 2026-11-30", []string{"GET /v1/admin/usage?to=2026-11-30"}, "",
			"it cannot be (invalid_field)", cli.ExitUsage},
		{"usage --tenant shop", []string{"GET /v1/admin/tenants/shop/usage"}, shopUsageTable, "", cli.ExitOK},
		{"usage --tenant shop --from 2026-11-01 --json", []string{"GET /v1/admin/tenants/shop/usage?from=2026-11-01"},
			shopUsage + "\n", "", cli.ExitOK},
		{"usage --tenant demo", []string{"GET /v1/admin/tenants/demo/usage"},
			"DAY    CLAIMS  REPLAYS  CONFLICTS  REJECTED  EVENTS  DUPLICATES  DELIVERED  FAILED\n" +
				"total  0       0        0          0         0       0           0          0\n" +
				"\n2026-11: 0 claims, no limit\n", "", cli.ExitOK},
		{"usage --tenant a/b --from 2026-01-01 --json", []string{"GET /v1/admin/tenants/a%2Fb/usage?from=2026-01-01"},
			demoUsage + "\n", "", cli.ExitOK},
		{"usage --tenant nobody", []string{"GET /v1/admin/tenants/nobody/usage"}, "",
			"it cannot be (unknown_tenant); list the tenants with: syllecta tenant list", cli.ExitNotFound},
		{"usage --tenant forbidden", []string{"GET /v1/admin/tenants/forbidden/usage"}, "",
			"it cannot be (forbidden)", cli.ExitNotAuthorised},

		{"usage --from 2026-11-31", nil, "", `--from: invalid value "2026-11-31": it is not a valid date such as 2026-12-25`, cli.ExitUsage},
		{"usage --to soon", nil, "", `--to: invalid value "soon": ` + clitest.NoTime, cli.ExitUsage},
		{"usage --to=", nil, "", `--to: invalid value "": ` + clitest.NoTime, cli.ExitUsage},
		{"usage --from 2026-11-02 --to 2026-11-01", nil, "",
			"--from: invalid value 2026-11-02; it must not be after --to, 2026-11-01", cli.ExitUsage},
		{"usage --tenant=", nil, "", "--tenant must not be empty", cli.ExitUsage},
		{"usage --api-key-file f --admin-token-file g", nil, "",
			"--api-key-file and --admin-token-file cannot be used together", cli.ExitUsage},
		{"usage --api-key-file f --tenant shop", nil, "",
			"--tenant cannot be combined with --api-key-file, because an API key always acts on its own tenant", cli.ExitUsage},
		{"usage --api-key-file /nonexistent/f", nil, "",
			"API key file: open /nonexistent/f: no such file or directory", cli.ExitFailure},
	} {
		t.Run(c.Args, func(t *testing.T) {
			t.Parallel()
			program.Check(t, c, usageAnswers)
		})
	}
}

// TestUsageCredentials says as whom the usage is asked for.
func TestUsageCredentials(t *testing.T) {
	t.Parallel()
	keyFile := clitest.WriteFile(t, clitest.APIKey+"\n", 0o600)
	tokenFile := clitest.WriteFile(t, clitest.Token, 0o600)
	key := map[string]string{"SYLLECTA_API_KEY": clitest.APIKey}
	both := map[string]string{"SYLLECTA_API_KEY": clitest.APIKey, "SYLLECTA_ADMIN_TOKEN": clitest.Token}
	const own, all = "GET /v1/usage", "GET /v1/admin/usage"
	for name, c := range map[string]struct {
		env     map[string]string
		args    string
		request string
		token   string
		code    int
	}{
		"a key":                     {key, "", own, clitest.APIKey, cli.ExitOK},
		"a file with a key":         {nil, "--api-key-file " + keyFile, own, clitest.APIKey, cli.ExitOK},
		"the admin before a key":    {both, "", all, clitest.Token, cli.ExitOK},
		"the admin's file likewise": {key, "--admin-token-file " + tokenFile, all, clitest.Token, cli.ExitOK},
		"a flag before the admin":   {both, "--api-key-file " + keyFile, own, clitest.APIKey, cli.ExitOK},
		"nobody":                    {nil, "", "", "", cli.ExitNotAuthorised},
		"a key for a tenant":        {key, "--tenant shop", "", "", cli.ExitNotAuthorised},
		"the days of a key":         {key, "--from 2026-11-01", own + "?from=2026-11-01", clitest.APIKey, cli.ExitOK},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			answers := maps.Clone(usageAnswers)
			answers[own+"?from=2026-11-01"] = shopUsage
			api := clitest.NewAdminAPI(t, answers)
			args := append([]string{"usage", "--server", api.URL}, strings.Fields(c.args)...)
			out, errText, code := program.Run(t, c.env, args...)
			clitest.CheckExit(t, c.args, code, c.code, out+errText)
			assert.Lacks(t, "stderr", errText, clitest.APIKey)
			if code == cli.ExitOK {
				assert.NotEqual(t, "stdout", out, "")
			}
			if got := strings.Join(api.Requests, "|"); got != c.request {
				t.Errorf("got requests %q, want %q", got, c.request)
			}
			if c.token != "" && !slices.Equal(api.Tokens, []string{"Bearer " + c.token}) {
				t.Errorf("got tokens %q", api.Tokens)
			}
		})
	}
}

func TestMonthInWords(t *testing.T) {
	t.Parallel()
	reset := types.Time{Time: time.Date(2026, time.December, 1, 0, 0, 0, 0, time.UTC)}
	for _, c := range []struct {
		month types.MonthUsage
		want  string
	}{
		{types.MonthUsage{Month: "2026-11"}, "\n2026-11: 0 claims, no limit\n"},
		{types.MonthUsage{Month: "2026-11", Events: 7}, "\n2026-11: 0 claims, no limit\n2026-11: 7 events, no limit\n"},
		{types.MonthUsage{Month: "2026-11", Events: 79, EventLimit: 100, ResetsAt: reset},
			"\n2026-11: 0 claims, no limit\n2026-11: 79 of 100 events (79%), resets at 2026-12-01T00:00:00.000Z\n"},
		{types.MonthUsage{Month: "2026-11", Events: 80, EventLimit: 100, ResetsAt: reset}, "\n2026-11: 0 claims, no limit\n" +
			"2026-11: 80 of 100 events (80%), resets at 2026-12-01T00:00:00.000Z\nwarning: 80% of the monthly limit on events has been used\n"},
		{types.MonthUsage{Month: "2026-11", Claims: 5, Limit: 5, Events: 101, EventLimit: 100, ResetsAt: reset},
			"\n2026-11: 5 of 5 claims (100%), resets at 2026-12-01T00:00:00.000Z\n" +
				"warning: the monthly limit on claims has been reached: no more locks are granted until 2026-12-01T00:00:00.000Z\n" +
				"2026-11: 101 of 100 events (101%), resets at 2026-12-01T00:00:00.000Z\n" +
				"warning: the monthly limit on events has been reached: new events are rejected or held, depending on the plan, until 2026-12-01T00:00:00.000Z\n"},
	} {
		var out strings.Builder
		if err := printMonth((&cli.Terminal{Out: &out}), &c.month); err != nil || out.String() != c.want {
			t.Errorf("%+v: %v\n%swant\n%s", c.month, err, out.String(), c.want)
		}
	}
}

func TestUsageShowsStoredBytes(t *testing.T) {
	t.Parallel()
	answers := map[string]string{
		"GET /v1/admin/tenants/shop/usage": `{"month":{"month":"2026-11","storedBytes":4096,"storedBytesLimit":9000}}`,
	}
	out, _, _ := program.Run(t, clitest.NewAdminAPI(t, answers).Env(), "usage", "--tenant", "shop")
	if want := "stored now: 4096 of 9000 bytes\n"; !strings.HasSuffix(out, want) {
		t.Errorf("got %q, want it to end with %q", out, want)
	}
}

func TestUsageShowsStorageWithoutHistory(t *testing.T) {
	t.Parallel()
	api := clitest.NewAdminAPI(t, map[string]string{
		"GET /v1/admin/tenants/shop/usage": `{"month":{"month":"2026-11","storedBytes":2300000,"reclaimableBytes":2071000}}`,
	})
	out, _, _ := program.Run(t, api.Env(), "usage", "--tenant", "shop")
	const want = "stored now: 2300000 bytes\nwithout event history: 229000 bytes (229 kB);"
	if !strings.Contains(out, want) {
		t.Errorf("got %q, want it to contain %q", out, want)
	}
}
