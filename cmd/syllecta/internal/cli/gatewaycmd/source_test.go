package gatewaycmd

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jedib0t/go-pretty/v6/text"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
)

var (
	stripeSource = clitest.FullJSON[types.Source](`{"id":"src_1","provider":"stripe","name":"default","callbackUrl":"https://shop.example/hooks","enabled":true,` +
		`"raw":false,"options":{},"dedupeWindowSeconds":604800,"retryDelaysSeconds":[],"maxConcurrency":0,"maxPerSecond":0,` +
		`"secrets":[{"id":"sec_1","hint":"6789","createdAt":"2026-11-23T10:00:00.000Z"},` +
		`{"id":"sec_2","hint":"","createdAt":"2026-11-23T11:00:00.000Z"}],"ingressPath":"/v1/t/shop/webhooks/stripe",` +
		`"ingressUrl":"https://in.example/v1/t/shop/webhooks/stripe",` +
		`"createdAt":"2026-11-23T10:00:00.000Z","updatedAt":"2026-11-23T11:00:00.000Z",` +
		`"delivery":{"breaker":"closed","inFlight":2,"queued":3,"nextAttemptAt":"2026-11-23T11:00:01.000Z",` +
		`"lastSuccessAt":"2026-11-23T11:00:00.000Z"}}`)
	githubSource = clitest.FullJSON[types.Source](`{"id":"src_2","provider":"github","name":"ci","callbackUrl":"","enabled":false,"disabledReason":"410 Gone",` +
		`"raw":true,"options":{"toleranceSeconds":60},"dedupeWindowSeconds":60,"retryDelaysSeconds":[5,300],"maxConcurrency":4,` +
		`"maxPerSecond":9,"secrets":[],"ingressPath":"/v1/t/shop/webhooks/github?source=ci",` +
		`"ingressUrl":"https://in.example/v1/t/shop/webhooks/github?source=ci",` +
		`"createdAt":"2026-11-23T10:00:00.000Z","updatedAt":"2026-11-23T10:00:00.000Z",` +
		`"delivery":{"breaker":"open","inFlight":0,"queued":9,"failingSince":"2026-11-23T10:01:00.000Z",` +
		`"lastFailure":{"at":"2026-11-23T10:02:00.000Z","latencyMs":3,"statusCode":503}}}`)
)

const (
	shopSources = "/v1/admin/tenants/shop/sources"
	listShop    = "GET " + shopSources

	sourceTable = `ID     SOURCE     STATE     DELIVERIES    QUEUED  SECRETS  DESTINATION                 WEBHOOKS COME IN AT
src_1  stripe     enabled   ok            3       2        https://shop.example/hooks  /v1/t/shop/webhooks/stripe
src_2  github/ci  disabled  breaker open  9       0                                    /v1/t/shop/webhooks/github?source=ci
`
	stripeMembers = `FIELD                  VALUE
id                     src_1
source                 stripe
state                  enabled
webhooks come in at    https://in.example/v1/t/shop/webhooks/stripe
destination            https://shop.example/hooks
delivers               normalized JSON
options                {}
dedupe window          7 days
retry delays           5 s, 5 min, 30 min, 2 h, 5 h, 10 h, 14 h, 20 h, 24 h (default)
concurrent deliveries  4 (default)
deliveries per second  no limit (default)
created                2026-11-23T10:00:00.000Z
changed                2026-11-23T11:00:00.000Z
deliveries             ok: last success at 2026-11-23T11:00:00.000Z
breaker                closed
attempts in flight     2
events queued          3, next attempt at 2026-11-23T11:00:01.000Z
secret sec_1           ends in 6789, since 2026-11-23T10:00:00.000Z
secret sec_2           too short to show its ending, since 2026-11-23T11:00:00.000Z
`
	githubMembers = `FIELD                    VALUE
id                       src_2
source                   github/ci
state                    disabled: 410 Gone
webhooks come in at      https://in.example/v1/t/shop/webhooks/github?source=ci
destination              none: events are stored, but not delivered
delivers                 the provider's original body
options                  {"toleranceSeconds":60}
dedupe window            1 min
retry delays             5 s, 5 min
concurrent deliveries    4
deliveries per second    9
created                  2026-11-23T10:00:00.000Z
changed                  2026-11-23T10:00:00.000Z
deliveries               breaker open
breaker                  open
nothing delivered since  2026-11-23T10:01:00.000Z
last attempt             status 503 at 2026-11-23T10:02:00.000Z
attempts in flight       0
events queued            9
secrets                  none
`
	rollingLine  = "old signing secret     still valid until 2026-11-24T11:00:00.000Z\n"
	signingLine  = "\nSigning secret of deliveries, shown only once: whsec_made\n"
	rolledSecret = "\nSave the new signing secret, and configure it in your service before the old one expires at 2026-11-24T11:00:00.000Z." +
		signingLine
	createdSteps = "Register this URL with Stripe (Workbench → Webhooks → Add destination):\n" +
		"  https://in.example/v1/t/shop/webhooks/stripe\n\n"
	createdSecret = "\nSave the signing secret. Your service needs it to verify deliveries." + signingLine
	noSecretIn    = "standard input: it must contain one line of 1 to 2048 bytes"
)

// rolled is a source that signs with two secrets.
func rolled(source string) string {
	return clitest.FullJSON[types.Source](strings.TrimSuffix(source, "}") + `,"previousSigningSecretEndsAt":"2026-11-24T11:00:00.000Z"}`)
}

// made is a source with the signing secret that was just made.
func made(source string) string {
	return clitest.FullJSON[types.Source](strings.TrimSuffix(source, "}") + `,"signingSecret":"whsec_made"}`)
}

var sourceAnswers = map[string]string{
	listShop:                                         `{"sources":[` + stripeSource + `,` + githubSource + `]}`,
	"GET /v1/admin/tenants/nobody/sources":           clitest.Problem(404, "unknown_tenant"),
	"GET " + shopSources + "/src_1":                  stripeSource,
	"GET " + shopSources + "/src_2":                  githubSource,
	"POST " + shopSources:                            made(stripeSource),
	"POST /v1/admin/tenants/plain/sources":           `{"title":"T","status":503,"detail":"it cannot be","code":"no_kek","retryAfterMs":60000}`,
	"POST /v1/admin/tenants/lost/sources":            clitest.Problem(503, "outcome_unknown"),
	"PATCH " + shopSources + "/src_1":                stripeSource,
	"PATCH " + shopSources + "/src_2":                githubSource,
	"DELETE " + shopSources + "/src_1":               `{"ok":true}`,
	"DELETE " + shopSources + "/src_2":               clitest.Problem(409, "conflict"),
	"POST " + shopSources + "/src_1/secrets":         `{"id":"sec_3","hint":"wxyz","createdAt":"2026-11-23T10:00:00.000Z"}`,
	"POST " + shopSources + "/src_2/secrets":         clitest.Problem(409, "limit_reached"),
	"DELETE " + shopSources + "/src_1/secrets/sec_1": `{"ok":true}`,
	"POST " + shopSources + "/src_1/test":            `{"ok":true,"eventId":"evt_1"}`,
	"POST " + shopSources + "/src_1/signing-secret":  made(rolled(stripeSource)),
	"POST " + shopSources + "/src_2/signing-secret":  clitest.Problem(409, "limit_reached"),
	"GET " + shopSources + "/src_3":                  rolled(stripeSource),
	"POST " + shopSources + "/src_3/signing-secret":  clitest.Problem(503, "outcome_unknown"),
	"GET /v1/sources":                                `{"sources":[` + stripeSource + `]}`,
	"GET /v1/sources/src_1":                          stripeSource,
}

func TestSourceVerbs(t *testing.T) {
	t.Parallel()
	secretFile := clitest.WriteFile(t, "whsec_a\n", 0o600)
	otherFile := clitest.WriteFile(t, "a b|c,é", 0o400)
	openFile := clitest.WriteFile(t, "whsec_a\n", 0o644)
	twoLines := clitest.WriteFile(t, "whsec_a\nwhsec_b\n", 0o600)
	long := clitest.WriteFile(t, strings.Repeat("a", 2_049), 0o600)
	const stripe, change = shopSources + "/src_1", "PATCH " + shopSources + "/src_1 "
	for _, c := range []clitest.Case{
		{"source list --tenant shop", []string{listShop}, sourceTable, "", cli.ExitOK},
		{"source list --tenant shop --json", []string{listShop}, sourceAnswers[listShop] + "\n", "", cli.ExitOK},
		{"source list --tenant nobody", []string{"GET /v1/admin/tenants/nobody/sources"}, "",
			"it cannot be (unknown_tenant); list the tenants with: syllecta tenant list", cli.ExitNotFound},
		{"source show stripe", nil, "", "--tenant is required with the admin token; specify the tenant's slug", cli.ExitUsage},
		{"source list --tenant shop --api-key-file f", nil, "",
			"--tenant cannot be combined with --api-key-file, because an API key always acts on its own tenant", cli.ExitUsage},
		{"source list --admin-token-file f --api-key-file f", nil, "",
			"--api-key-file and --admin-token-file cannot be used together", cli.ExitUsage},

		{"source show src_1 --tenant shop", []string{"GET " + stripe}, stripeMembers, "", cli.ExitOK},
		{"source show stripe --tenant shop", []string{listShop, "GET " + stripe}, stripeMembers, "", cli.ExitOK},
		{"source show stripe/default --tenant shop --json", []string{listShop, "GET " + stripe}, stripeSource + "\n", "", cli.ExitOK},
		{"source show github/ci --tenant shop", []string{listShop, "GET " + shopSources + "/src_2"}, githubMembers, "", cli.ExitOK},
		{"source show github --tenant shop", []string{listShop}, "",
			`the tenant has no source "github"; list its sources with: syllecta source list --tenant shop`, cli.ExitNotFound},
		{"source show src_9/x --tenant shop", []string{"GET " + shopSources + "/src_9%2Fx"}, "",
			"no such thing (not_found); list the sources with: syllecta source list --tenant shop", cli.ExitNotFound},

		{"source create stripe --tenant shop --secret-file " + secretFile,
			[]string{"POST " + shopSources + ` {"provider":"stripe","secrets":["whsec_a"]}`}, createdSteps + stripeMembers + createdSecret, "", cli.ExitOK},
		{"source create stripe --tenant shop --json --name eu --callback-url https://x --secret-file " + secretFile +
			" --secret-file " + otherFile + ` --options {"webhookId":"1"} --raw --dedupe-window 24h --retry-delays 5s,10m ` +
			"--max-concurrency 4 --max-per-second 9", []string{"POST " + shopSources + ` {"provider":"stripe","name":"eu",` +
			`"secrets":["whsec_a","a b|c,é"],"callbackUrl":"https://x","options":{"webhookId":"1"},"raw":true,` +
			`"dedupeWindowSeconds":86400,"retryDelaysSeconds":[5,600],"maxConcurrency":4,"maxPerSecond":9}`},
			made(stripeSource) + "\n", "", cli.ExitOK},
		{"source create stripe --tenant plain", []string{`POST /v1/admin/tenants/plain/sources {"provider":"stripe"}`}, "",
			"it cannot be (no_kek)", cli.ExitUnreachable},
		{"source create stripe --tenant lost", []string{`POST /v1/admin/tenants/lost/sources {"provider":"stripe"}`}, "",
			"it cannot be (outcome_unknown); check whether it was done with: syllecta source list --tenant lost", cli.ExitUnreachable},
		{"source create stripe --tenant shop --secret-file " + openFile, nil, "", "secret file: " + openFile +
			" can be read by others (mode 0644); run: chmod 600 " + openFile, cli.ExitUsage},
		{"source create stripe --tenant shop --secret-file " + twoLines, nil, "",
			"secret file " + twoLines + ": it must contain one line of 1 to 2048 bytes", cli.ExitUsage},
		{"source create stripe --tenant shop --secret-file " + long, nil, "",
			"secret file " + long + ": it must contain one line of 1 to 2048 bytes", cli.ExitUsage},
		{"source create stripe --tenant shop --secret-file -", nil, "", noSecretIn, cli.ExitUsage},
		{"source create stripe --tenant shop --options []", nil, "",
			`--options: it must be a JSON object such as {"toleranceSeconds":60}`, cli.ExitUsage},
		{"source create stripe --tenant shop --options null", nil, "",
			`--options: it must be a JSON object such as {"toleranceSeconds":60}`, cli.ExitUsage},
		{"source create stripe --tenant shop --dedupe-window 59s", nil, "",
			"--dedupe-window: invalid value 59s; it must be a duration in whole seconds from 1m0s to 720h0m0s", cli.ExitUsage},
		{"source create stripe --tenant shop --retry-delays 5s,500ms", nil, "",
			`--retry-delays: invalid value "500ms"; it must be a duration in whole seconds up to 168h0m0s, such as 5m`, cli.ExitUsage},
		{"source create stripe --tenant shop --retry-delays 169h", nil, "",
			`--retry-delays: invalid value "169h"; it must be a duration in whole seconds up to 168h0m0s, such as 5m`, cli.ExitUsage},
		{"source update src_1 --tenant shop --retry-delays 5,10", nil, "",
			`--retry-delays: invalid value "5": a number needs a unit: s, m, h, d or w`, cli.ExitUsage},
		{"source create stripe --tenant shop --retry-delays 1s" + strings.Repeat(",1s", 20), nil, "",
			"--retry-delays: at most 20 are allowed", cli.ExitUsage},
		{"source create stripe --tenant shop --max-concurrency 101", nil, "",
			"--max-concurrency: invalid value 101; it must be a whole number from 0 to 100", cli.ExitUsage},
		{"source create stripe --tenant shop --max-per-second -1", nil, "",
			"--max-per-second: invalid value -1; it must be a whole number from 0 to 10000", cli.ExitUsage},

		{"source update stripe --tenant shop --callback-url=", []string{listShop, change + `{"callbackUrl":""}`},
			stripeMembers, "", cli.ExitOK},
		{"source update src_1 --tenant shop --raw=false --retry-delays= --options {} --json", []string{change +
			`{"options":{},"raw":false,"retryDelaysSeconds":[]}`}, stripeSource + "\n", "", cli.ExitOK},
		{"source update src_1 --tenant shop", nil, "", "nothing to change; specify --callback-url, --event-types, --options, --raw, --dedupe, " +
			"--dedupe-window, --retry-delays, --max-concurrency, --max-per-second, --header-file, --header, --no-headers, --filter, --order-by, --timeout or --resign-secret-file", cli.ExitUsage},
		{"source enable src_1 --tenant shop", []string{change + `{"enabled":true}`}, stripeMembers, "", cli.ExitOK},
		{"source disable github/ci --tenant shop --json", []string{listShop,
			"PATCH " + shopSources + `/src_2 {"enabled":false}`}, githubSource + "\n", "", cli.ExitOK},

		{"source delete stripe --tenant shop", []string{listShop, "GET " + stripe, "DELETE " + stripe},
			"source stripe was deleted\n", "", cli.ExitOK},
		{"source delete src_1 --tenant shop --json", []string{"GET " + stripe, "DELETE " + stripe}, `{"ok":true}` + "\n", "", cli.ExitOK},
		{"source delete src_2 --tenant shop", []string{"GET " + shopSources + "/src_2", "DELETE " + shopSources + "/src_2"},
			"", "it cannot be (conflict)", cli.ExitConflict},

		{"source secret add stripe --tenant shop --secret-file " + secretFile,
			[]string{listShop, "POST " + stripe + `/secrets {"secret":"whsec_a"}`},
			"secret sec_3 (ends in wxyz) was added to stripe\n", "", cli.ExitOK},
		{"source secret add src_2 --tenant shop --secret-file " + secretFile,
			[]string{"POST " + shopSources + `/src_2/secrets {"secret":"whsec_a"}`}, "", "it cannot be (limit_reached)", cli.ExitConflict},
		{"source secret add src_1 --tenant shop", nil, "", noSecretIn, cli.ExitUsage},
		{"source secret remove stripe sec_1 --tenant shop", []string{listShop, "GET " + stripe, "DELETE " + stripe + "/secrets/sec_1"},
			"secret sec_1 was removed from stripe\n", "", cli.ExitOK},
		{"source secret remove src_1 sec_9 --tenant shop", []string{"GET " + stripe, "DELETE " + stripe + "/secrets/sec_9"}, "",
			"no such thing (not_found); list the sources with: syllecta source list --tenant shop", cli.ExitNotFound},
		{"source test stripe --tenant shop", []string{listShop, "POST " + stripe + "/test"},
			"the test event was accepted; see its attempts with: syllecta events show evt_1 --tenant shop\n" +
				"this test does not verify the provider's secret or the source's options; send a real webhook to check them\n", "", cli.ExitOK},
		{"source roll-signing-secret src_1 --tenant shop", []string{"POST " + stripe + "/signing-secret {}"},
			stripeMembers + rollingLine + rolledSecret, "", cli.ExitOK},
		{"source roll-signing-secret src_1 --tenant shop --json", []string{"POST " + stripe + "/signing-secret {}"},
			made(rolled(stripeSource)) + "\n", "", cli.ExitOK},
		{"source roll-signing-secret stripe --tenant shop --overlap 72h",
			[]string{listShop, "POST " + stripe + `/signing-secret {"overlapSeconds":259200}`},
			stripeMembers + rollingLine + rolledSecret, "", cli.ExitOK},
		{"source roll-signing-secret src_1 --tenant shop --overlap 0s --json",
			[]string{"POST " + stripe + `/signing-secret {"overlapSeconds":0}`}, made(rolled(stripeSource)) + "\n", "", cli.ExitOK},
		{"source roll-signing-secret src_1 --tenant shop --overlap 168h --json",
			[]string{"POST " + stripe + `/signing-secret {"overlapSeconds":604800}`}, made(rolled(stripeSource)) + "\n", "", cli.ExitOK},
		{"source roll-signing-secret src_1 --tenant shop --overlap 168h1s", nil, "",
			"--overlap: invalid value 168h0m1s; it must be a duration in whole seconds from 0s to 168h0m0s", cli.ExitUsage},
		{"source roll-signing-secret src_1 --tenant shop --overlap -1s", nil, "",
			"--overlap: invalid value -1s; it must be a duration in whole seconds from 0s to 168h0m0s", cli.ExitUsage},
		{"source roll-signing-secret src_1 --tenant shop --overlap 500ms", nil, "",
			"--overlap: invalid value 500ms; it must be a duration in whole seconds from 0s to 168h0m0s", cli.ExitUsage},
		{"source roll-signing-secret src_2 --tenant shop", []string{"POST " + shopSources + "/src_2/signing-secret {}"}, "",
			"it cannot be (limit_reached)", cli.ExitConflict},
		{"source roll-signing-secret src_3 --tenant shop", []string{"POST " + shopSources + "/src_3/signing-secret {}"}, "",
			"it cannot be (outcome_unknown); check whether the secret was rotated with: syllecta source show src_3 --tenant shop; if so, the new secret is " +
				"lost: roll again with --overlap 0s", cli.ExitUnreachable},
		{"source show src_3 --tenant shop", []string{"GET " + shopSources + "/src_3"}, stripeMembers + rollingLine, "", cli.ExitOK},
	} {
		t.Run(c.Args, func(t *testing.T) {
			t.Parallel()
			program.Check(t, c, sourceAnswers)
		})
	}
}

func TestSourceUsage(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"nonsense", "list x", "show", "show a b", "create", "create a b", "update", "enable", "disable",
		"delete", "secret nonsense", "secret add", "secret remove a", "roll-signing-secret", "create stripe whsec_a",
		"secret add stripe --secret whsec_a"} {
		api := clitest.NewAdminAPI(t, sourceAnswers)
		args := append([]string{"source", "--tenant", "shop"}, strings.Fields(args)...)
		_, errText, code := program.Run(t, api.Env(), args...)
		what := strings.Join(args, " ")
		clitest.CheckExit(t, what, code, cli.ExitUsage, errText)
		assert.SliceEqual(t, what+": requests", api.Requests, nil)
		assert.NotEqual(t, what+": stderr", errText, "")
	}
}

// TestSecretFromStandardInput pipes a secret in.
func TestSecretFromStandardInput(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ in, args, request string }{
		{"whsec_a\n", "source secret add src_1 --tenant shop", "POST " + shopSources + `/src_1/secrets {"secret":"whsec_a"}`},
		{"whsec_a\r\n", "source secret add src_1 --tenant shop --secret-file -",
			"POST " + shopSources + `/src_1/secrets {"secret":"whsec_a"}`},
		{"whsec_a", "source create stripe --tenant shop --secret-file -",
			"POST " + shopSources + ` {"provider":"stripe","secrets":["whsec_a"]}`},
		{"whsec_a", "source create stripe --tenant shop --secret-file - --secret-file -", ""},
		{strings.Repeat("a", 2_049), "source secret add src_1 --tenant shop", ""},
		{"a\nb\n", "source secret add src_1 --tenant shop", ""},
	} {
		api := clitest.NewAdminAPI(t, sourceAnswers)
		environ := api.Env()
		var stdout, stderr bytes.Buffer
		code := program.RunAt(&cli.Terminal{In: strings.NewReader(c.in), Out: &stdout, Err: &stderr,
			Env: func(name string) string { return environ[name] }}, strings.Fields(c.args))
		if c.request == "" {
			clitest.CheckExit(t, c.args, code, cli.ExitUsage, stderr.String())
			assert.SliceEqual(t, c.args+": requests", api.Requests, nil)
			assert.Lacks(t, c.args+": stderr", stderr.String(), "whsec_a")
			continue
		}
		if code != cli.ExitOK || !slices.Equal(api.Requests, []string{c.request}) {
			t.Errorf("%s: exit code %d, %s, requests %q", c.args, code, stderr.String(), api.Requests)
		}
	}
}

// TestSourceCredentials says as whom the sources are asked for.
func TestSourceCredentials(t *testing.T) {
	t.Parallel()
	keyFile := clitest.WriteFile(t, clitest.APIKey+"\n", 0o600)
	key := map[string]string{"SYLLECTA_API_KEY": clitest.APIKey}
	both := map[string]string{"SYLLECTA_API_KEY": clitest.APIKey, "SYLLECTA_ADMIN_TOKEN": clitest.Token}
	for name, c := range map[string]struct {
		env     map[string]string
		args    string
		request string
		token   string
		code    int
	}{
		"a key":                 {key, "list", "GET /v1/sources", clitest.APIKey, cli.ExitOK},
		"a file with a key":     {nil, "show src_1 --api-key-file " + keyFile, "GET /v1/sources/src_1", clitest.APIKey, cli.ExitOK},
		"a flag before all":     {both, "list --api-key-file " + keyFile, "GET /v1/sources", clitest.APIKey, cli.ExitOK},
		"a tenant of the admin": {both, "list --tenant shop", listShop, clitest.Token, cli.ExitOK},
		"the admin of nobody":   {map[string]string{"SYLLECTA_ADMIN_TOKEN": clitest.Token}, "show src_1", "", "", cli.ExitUsage},
		"both without a tenant": {both, "show src_1", "GET /v1/sources/src_1", clitest.APIKey, cli.ExitOK},
		"a key for a tenant":    {key, "list --tenant shop", "", "", cli.ExitNotAuthorised},
		"nobody":                {nil, "list", "", "", cli.ExitNotAuthorised},
		"no such file":          {nil, "list --api-key-file /nonexistent/f", "", "", cli.ExitFailure},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			api := clitest.NewAdminAPI(t, sourceAnswers)
			out, errText, code := program.Run(t, c.env, append([]string{"source", "--server", api.URL}, strings.Fields(c.args)...)...)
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

func TestProvidersComplete(t *testing.T) {
	t.Parallel()
	offers, directive := program.Complete(t, nil, "source", "create", "")
	assert.Equal(t, "directive", directive, clitest.NoFiles)
	assert.AtLeast(t, "offers", len(offers), 20)
	if want := "stripe\tStripe"; !slices.Contains(offers, want) {
		t.Errorf("got the offers %q, want %q among them", offers, want)
	}
}

func TestDeliveriesInWords(t *testing.T) {
	t.Parallel()
	since := types.Time{Time: time.Date(2026, time.November, 23, 10, 1, 0, 0, time.UTC)}
	at := " at " + since.String()
	for _, c := range []struct {
		delivery types.SourceDelivery
		words    string
		colour   text.Color
		failure  string
	}{
		{types.SourceDelivery{Breaker: "closed", LastSuccessAt: since}, "ok", text.Reset, ""},
		{types.SourceDelivery{Breaker: "closed", FailingSince: since, LastFailure: &types.Attempt{At: since, StatusCode: 404}},
			"failing", text.FgYellow, "status 404" + at},
		{types.SourceDelivery{Breaker: "half_open", FailingSince: since, LastFailure: &types.Attempt{At: since, Error: "no answer in time"}},
			"breaker half_open", text.FgRed, "no answer in time" + at},
		{types.SourceDelivery{Breaker: "open"}, "breaker open", text.FgRed, ""},
	} {
		if words, colour := describeDelivery(&c.delivery); words != c.words || colour != c.colour {
			t.Errorf("%+v: %q, %v", c.delivery, words, colour)
		}
		shown := ""
		for _, line := range deliveryLines(cli.NewTenantFlags(nil), &c.delivery) {
			if line[0] == "last attempt" {
				shown = line[1]
			}
		}
		if shown != c.failure {
			t.Errorf("%+v: %q", c.delivery, shown)
		}
	}
}

func TestSourcesOfAllTenants(t *testing.T) {
	t.Parallel()
	const idle = `{"id":"src_9","provider":"generic","name":"default","enabled":true,"ingressPath":"/in","delivery":{"breaker":"closed"}}`
	api := clitest.NewAdminAPI(t, map[string]string{
		"GET /v1/admin/tenants":                    clitest.CannedAnswers["GET /v1/admin/tenants"],
		listShop:                                   `{"sources":[` + stripeSource + `]}`,
		"GET /v1/admin/tenants/demo/sources":       `{"sources":[` + idle + `]}`,
		"GET /v1/admin/tenants/demo/sources/src_9": idle,
	})
	for _, c := range [][2]string{
		{"source list", "\nshop    src_1  stripe   enabled  ok "},
		{"source list", "\ndemo    src_9  generic  enabled  none "},
		{"source list --json", `{"tenant":"demo","id":"src_9"`},
		{"source show generic --tenant demo", api.URL + "/in\n"},
	} {
		if out, errText, _ := program.Run(t, api.Env(), strings.Fields(c[0])...); !strings.Contains(out, c[1]) {
			t.Errorf("%s: got\n%s%swant %q", c[0], out, errText, c[1])
		}
	}
}
