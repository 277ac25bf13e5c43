package tenantcmd

import (
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
)

var (
	gold = clitest.FullJSON[types.Plan](`{"name":"gold","monthlyClaims":1000,"requestsPerSecond":20,"maxTtlSeconds":604800}`)
	free = clitest.FullJSON[types.Plan](`{"name":"unlimited"}`)
	// held is a plan with limits of events.
	held = clitest.FullJSON[types.Plan](`{"name":"held","monthlyEvents":500,"onExceed":"hold","eventRetentionDays":90,"payloadRetentionDays":7}`)
)

// putPlan is the request that writes a plan with those fields.
func putPlan(name, fields string) string {
	return "PUT /v1/admin/plans/" + url.PathEscape(name) + " " + clitest.FullJSON[types.Plan](`{"name":"`+name+`"`+fields+`}`)
}

const (
	eventColumns = "  EVENTS PER MONTH  EVENT DAYS  PAYLOAD DAYS  STORED BYTES  STORED EVENTS  EVENT BYTES\n"
	noEvents     = "         no limit          180         30            no limit      default        default\n"

	planHeader = "NAME       CLAIMS PER MONTH  REQUESTS PER SECOND  MAX TTL SECONDS  MAX BODY BYTES" + eventColumns
	goldHeader = "NAME  CLAIMS PER MONTH  REQUESTS PER SECOND  MAX TTL SECONDS  MAX BODY BYTES" + eventColumns
	goldRow    = "gold  1000              20                   604800           by node" + noEvents
	heldRow    = "held  no limit          no limit             by node          by node         500, then hold    90          7             no limit      default        default\n"

	planInUse = "the plan gold is in use; move its tenants to another plan first"
)

var planAnswers = map[string]string{
	"GET /v1/admin/plans":           `{"plans":[` + free + `,` + gold + `]}`,
	"GET /v1/admin/plans/gold":      gold,
	"GET /v1/admin/plans/unlimited": free,
	"GET /v1/admin/plans/broken":    clitest.Problem(500, "internal"),
	"PUT /v1/admin/plans/gold":      gold,
	"GET /v1/admin/plans/held":      held,
	"PUT /v1/admin/plans/held":      held,
	"PUT /v1/admin/plans/new":       strings.Replace(gold, "gold", "new", 1),
	"PUT /v1/admin/plans/a%2Fb":     clitest.Problem(400, "invalid_field"),
	"PUT /v1/admin/plans/unlimited": clitest.Problem(409, "conflict"),
	"PUT /v1/admin/plans/full":      clitest.Problem(409, "limit_reached"),
	"PUT /v1/admin/plans/early":     clitest.Problem(409, "upgrade_pending"),
	"DELETE /v1/admin/plans/gold":   `{"ok":true}`,
	"DELETE /v1/admin/plans/used":   `{"title":"T","status":409,"detail":"` + planInUse + `","code":"conflict"}`,
}

func TestPlanVerbs(t *testing.T) {
	t.Parallel()
	const getGold = "GET /v1/admin/plans/gold"
	for _, c := range []clitest.Case{
		{"plan list", []string{"GET /v1/admin/plans"}, planHeader +
			"unlimited  no limit          no limit             by node          by node" + noEvents +
			"gold       1000              20                   604800           by node" + noEvents, "", cli.ExitOK},
		{"plan list --json", []string{"GET /v1/admin/plans"}, planAnswers["GET /v1/admin/plans"] + "\n", "", cli.ExitOK},
		{"plan show gold", []string{getGold}, goldHeader + goldRow, "", cli.ExitOK},
		{"plan show unlimited --json", []string{"GET /v1/admin/plans/unlimited"}, free + "\n", "", cli.ExitOK},
		{"plan show none", []string{"GET /v1/admin/plans/none"}, "",
			"no such thing (not_found); list the plans with: syllecta plan list", cli.ExitNotFound},

		{"plan set gold --monthly-claims 2000", []string{getGold,
			putPlan("gold", `,"monthlyClaims":2000,"requestsPerSecond":20,"maxTtlSeconds":604800`)},
			goldHeader + goldRow + "updated plan gold: monthly-claims from 1000 to 2000\n", "", cli.ExitOK},
		{"plan set gold --requests-per-second 0 --max-body-bytes 65536 --json", []string{getGold,
			putPlan("gold", `,"monthlyClaims":1000,"maxTtlSeconds":604800,"maxBodyBytes":65536`)}, gold + "\n", "", cli.ExitOK},
		{"plan set gold --max-ttl-seconds 0 --max-body-bytes 1", []string{getGold,
			putPlan("gold", `,"monthlyClaims":1000,"requestsPerSecond":20,"maxBodyBytes":1`)},
			goldHeader + goldRow + "updated plan gold: max-ttl-seconds from 604800 to 0, max-body-bytes from 0 to 1\n", "", cli.ExitOK},
		{"plan set gold --monthly-claims 1000", []string{getGold,
			putPlan("gold", `,"monthlyClaims":1000,"requestsPerSecond":20,"maxTtlSeconds":604800`)},
			goldHeader + goldRow + "plan gold is unchanged\n", "", cli.ExitOK},
		{"plan show held", []string{"GET /v1/admin/plans/held"}, goldHeader + heldRow, "", cli.ExitOK},
		{"plan set held --monthly-claims 3", []string{"GET /v1/admin/plans/held", putPlan("held",
			`,"monthlyClaims":3,"monthlyEvents":500,"onExceed":"hold","eventRetentionDays":90,"payloadRetentionDays":7`)},
			goldHeader + heldRow + "updated plan held: monthly-claims from 0 to 3\n", "", cli.ExitOK},
		{"plan set held --monthly-events 600 --on-exceed reject --event-retention 0 --payload-retention 8",
			[]string{"GET /v1/admin/plans/held",
				putPlan("held", `,"monthlyEvents":600,"onExceed":"reject","payloadRetentionDays":8`)},
			goldHeader + heldRow + "updated plan held: monthly-events from 500 to 600, " +
				"event-retention from 90 to 0, payload-retention from 7 to 8, on-exceed from hold to reject\n", "", cli.ExitOK},
		{"plan set new --monthly-claims 5", []string{"GET /v1/admin/plans/new",
			putPlan("new", `,"monthlyClaims":5`)},
			strings.Replace(goldHeader+goldRow, "gold", "new ", 1) +
				"created plan new; assign it to a tenant with: syllecta tenant update SLUG --plan new\n", "", cli.ExitOK},
		{"plan set a/b", []string{"GET /v1/admin/plans/a%2Fb", putPlan("a/b", "")}, "",
			"it cannot be (invalid_field)", cli.ExitUsage},
		{"plan set broken", []string{"GET /v1/admin/plans/broken"}, "", "it cannot be (internal)", cli.ExitFailure},
		{"plan set unlimited --monthly-claims 1", []string{"GET /v1/admin/plans/unlimited",
			putPlan("unlimited", `,"monthlyClaims":1`)}, "", "it cannot be (conflict)", cli.ExitConflict},
		{"plan set full", []string{"GET /v1/admin/plans/full", putPlan("full", "")}, "",
			"it cannot be (limit_reached)", cli.ExitConflict},
		{"plan set early", []string{"GET /v1/admin/plans/early", putPlan("early", "")}, "",
			"it cannot be (upgrade_pending); check the nodes' versions with: syllecta cluster status", cli.ExitConflict},

		{"plan delete gold", []string{"DELETE /v1/admin/plans/gold"}, "plan gold was deleted\n", "", cli.ExitOK},
		{"plan delete gold --json", []string{"DELETE /v1/admin/plans/gold"}, `{"ok":true}` + "\n", "", cli.ExitOK},
		{"plan delete used", []string{"DELETE /v1/admin/plans/used"}, "", planInUse + " (conflict)", cli.ExitConflict},
		{"plan delete none", []string{"DELETE /v1/admin/plans/none"}, "",
			"no such thing (not_found); list the plans with: syllecta plan list", cli.ExitNotFound},

		{"plan set gold --monthly-claims -1", nil, "",
			"--monthly-claims: invalid value -1; it must be a whole number from 0 to 9007199254740991", cli.ExitUsage},
		{"plan set gold --event-retention 3661", nil, "",
			"--event-retention: invalid value 3661; it must be a whole number from 0 to 3660", cli.ExitUsage},
		{"plan set gold --on-exceed drop", nil, "", `--on-exceed: invalid value "drop"; it must be reject or hold`, cli.ExitUsage},
		{"plan set gold --on-exceed=", nil, "", `--on-exceed: invalid value ""; it must be reject or hold`, cli.ExitUsage},
		{"plan set gold --requests-per-second 1000001", nil, "",
			"--requests-per-second: invalid value 1000001; it must be a whole number from 0 to 1000000", cli.ExitUsage},
	} {
		t.Run(c.Args, func(t *testing.T) {
			t.Parallel()
			program.Check(t, c, planAnswers)
		})
	}
}

func TestPlanUsage(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"nonsense", "list x", "show", "show a b", "set", "set gold --monthly-claims x",
		"set gold --max-ttl-seconds -1", "set gold --max-body-bytes 99999999999", "delete", "delete a b"} {
		api := clitest.NewAdminAPI(t, planAnswers)
		_, errText, code := program.Run(t, api.Env(), append([]string{"plan"}, strings.Fields(args)...)...)
		clitest.CheckExit(t, args, code, cli.ExitUsage, errText)
		assert.SliceEqual(t, args+": requests", api.Requests, nil)
		assert.NotEqual(t, args+": stderr", errText, "")
	}
}

// TestPlanLimits: each limit of the API's plans has a flag and a column, and the same largest value.
func TestPlanLimits(t *testing.T) {
	t.Parallel()
	var p types.Plan
	v := reflect.ValueOf(&p).Elem()
	for i := range v.NumField() {
		f := v.Type().Field(i)
		if f.Type.Kind() != reflect.Int64 {
			continue
		}
		at := slices.IndexFunc(planLimits, func(l planLimit) bool { return l.of(&p) == v.Field(i).Addr().Interface() })
		if at < 0 {
			t.Errorf("planLimits lacks %s", f.Name)
		} else if high := strconv.FormatInt(planLimits[at].high, 10); high != f.Tag.Get("maximum") {
			t.Errorf("%s: the flag allows %s, the API %s", f.Name, high, f.Tag.Get("maximum"))
		}
	}
}
