package gatewaycmd

import (
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestDestinationVerbs(t *testing.T) {
	t.Parallel()
	const (
		first = `{"name":"default","callbackUrl":"https://shop.example/in","enabled":true,` +
			`"delivery":{"breaker":"closed","queued":1,"lastSuccessAt":"2026-11-23T11:00:00.000Z"}}`
		billing = `{"name":"billing","callbackUrl":"https://b.example/","eventTypes":["invoice.*","refund.*"],"enabled":true,` +
			`"delivery":{"breaker":"open","queued":7,"lastFailure":{"statusCode":503}}`
		crm     = `{"name":"crm","callbackUrl":"https://c.example/","delivery":{"breaker":"closed"}}`
		several = `"destinations":[` + first + `,` + billing + `},` + crm + `]}`
		source  = `{"id":"src_1","provider":"stripe","name":"default","enabled":true,"delivery":{"breaker":"closed","queued":1},` + several
		secret  = billing + `,"signingSecret":"whsec_made"}`
		lost    = `{"eventId":"evt_2","status":"ignored","type":"plan.made","unmatched":true}`
		all     = shopSources + "/src_1/destinations"
		events  = "/v1/admin/tenants/shop/events"
		table   = `DESTINATION  STATE     DELIVERIES    QUEUED  EVENT TYPES         URL
default      enabled   ok            1       all                 https://shop.example/in
billing      enabled   breaker open  7       invoice.*,refund.*  https://b.example/
crm          disabled  none          0       all                 https://c.example/
`
	)
	answers := map[string]string{
		listShop: `{"sources":[` + source + `]}`, "GET " + shopSources + "/src_1": source, "GET " + all: `{` + several,
		"PATCH " + shopSources + "/src_1": `{"eventTypes":["a.*"]}`,
		"POST " + all:                     secret, "POST " + all + "/billing/signing-secret": secret,
		"POST " + all + "/crm/signing-secret": clitest.Problem(503, "outcome_unknown"),
		"GET " + all + "/billing":             billing + "}", "PATCH " + all + "/billing": billing + "}", "DELETE " + all + "/billing": `{"ok":true}`,
		"GET " + events + "?destination=billing&limit=50": `{"events":[{"eventId":"evt_1","source":"default","destination":"billing"}]}`,
		"GET " + events + "?limit=50&status=unmatched":    `{"events":[` + lost + `]}`,
		"GET " + events + "/evt_2":                        lost,
		"POST /v1/admin/tenants/shop/replays":             `{"replayed":2}`,
	}
	for _, c := range []struct {
		line, request, shows string
		code                 int
	}{
		{"source list", listShop, "disabled for crm  breaker open: billing  8       0        3 destinations", cli.ExitOK},
		{"source show stripe", "GET " + shopSources + "/src_1", "\n\n" + table, cli.ExitOK},
		{"source update src_1 --event-types a.*", "PATCH " + shopSources + `/src_1 {"eventTypes":["a.*"]}`, "event types            a.*\n", cli.ExitOK},
		{"source destination list stripe", "GET " + all, table, cli.ExitOK},
		{"source destination show stripe billing", "GET " + all + "/billing", "status 503", cli.ExitOK},
		{"source destination show stripe none", "GET " + all + "/none", "syllecta source destination list stripe --tenant shop", cli.ExitNotFound},
		{"source destination add stripe billing --callback-url https://b.example/ --event-types invoice.*,'refund.*', --max-per-second 3",
			"POST " + all + ` {"name":"billing","callbackUrl":"https://b.example/","eventTypes":["invoice.*","refund.*"],"maxPerSecond":3}`, signingLine, cli.ExitOK},
		{"source destination add stripe billing", "", "--callback-url is required", cli.ExitUsage},
		{"source destination update stripe billing --event-types=", "PATCH " + all + `/billing {"eventTypes":[]}`, "billing", cli.ExitOK},
		{"source destination update stripe billing --filter /a=x,y --filter /a=*=", "PATCH " + all + `/billing {"filter":{"/a":["x,y","*="]}}`, "billing", cli.ExitOK},
		{"source destination update stripe billing --filter=", "PATCH " + all + `/billing {"filter":{}}`, "billing", cli.ExitOK},
		{"source destination update stripe billing --filter a.b=c", "", "is invalid; use POINTER=VALUE", cli.ExitUsage},
		{"source update src_1 --order-by /a", "PATCH " + shopSources + `/src_1 {"orderBy":"/a"}`, "FIELD", cli.ExitOK},
		{"source destination update stripe billing", "", "specify --callback-url, --event-types, --retry-delays", cli.ExitUsage},
		{"source destination update stripe billing --raw", "", "--raw", cli.ExitUsage},
		{"source destination disable stripe billing", "PATCH " + all + `/billing {"enabled":false}`, "billing", cli.ExitOK},
		{"source destination enable stripe billing", "PATCH " + all + `/billing {"enabled":true}`, "billing", cli.ExitOK},
		{"source destination remove stripe billing", "DELETE " + all + "/billing", "destination billing was removed", cli.ExitOK},
		{"source destination roll-signing-secret stripe billing --overlap 0s", "POST " + all + `/billing/signing-secret {"overlapSeconds":0}`, signingLine, cli.ExitOK},
		{"source destination roll-signing-secret stripe crm", "POST " + all + "/crm/signing-secret {}", "source destination show stripe crm", cli.ExitUnreachable},
		{"events list --destination billing", "GET " + events + "?destination=billing&limit=50", "default  billing", cli.ExitOK},
		{"events list --destination=", "", "--destination: it must not be empty", cli.ExitUsage},
		{"events list --status unmatched", "GET " + events + "?limit=50&status=unmatched", "(none matched)", cli.ExitOK},
		{"events show evt_2", "GET " + events + "/evt_2", "or --callback-url, then have the provider send the event again.", cli.ExitOK},
		{"events replay --destination billing --yes", `POST /v1/admin/tenants/shop/replays {"destination":"billing","limit":10000}`, "2 events will be", cli.ExitOK},
		{"events replay evt_2 --destination billing", "", "cannot be used with the id", cli.ExitUsage},
	} {
		api := clitest.NewAdminAPI(t, answers)
		out, errText, code := program.Run(t, api.Env(), strings.Fields(c.line+" --tenant shop")...)
		asked := slices.Contains(api.Requests, c.request) || c.request == "" && api.Requests == nil
		if !asked {
			t.Errorf("%s: got the requests %q, want %q", c.line, api.Requests, c.request)
		}
		clitest.CheckExit(t, c.line, code, c.code, out+errText)
		assert.Contains(t, c.line+": output", out+errText, c.shows)
	}
}
