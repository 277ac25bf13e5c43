package gatewayapi_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

func TestDuplicateInAnotherAPIVersionWarns(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	send := func(version string, pending int, receipt string) {
		t.Helper()
		body := fmt.Sprintf(`{"id":"evt_1","type":"invoice.paid","api_version":%q,"pending_webhooks":%d}`, version, pending)
		apitest.WantBody(t, g.Post(t, apitest.StripeRoute, body), 200, receipt)
	}
	send("2025-09-30.clover", 2, apitest.AcceptedReceipt)
	g.Node.Apply(fsm.ReportAttempt{Tenant: 1, Event: g.Events()[0].ID, Number: 1, Result: fsm.DeliverySucceeded, SetPayload: true})
	send("2025-09-30.clover", 1, apitest.CachedReceipt)
	send("<no version>", 1, apitest.CachedReceipt)
	apitest.WantWarnings(t, g.Server, "/v1/warnings", apitest.AsTenant(g.Key))

	send("2026-03-25.dahlia", 1, apitest.CachedReceipt)
	apitest.WantWarnings(t, g.Server, "/v1/warnings", apitest.AsTenant(g.Key),
		"warning source_dropping: stripe/default receives events in two API versions, and has dropped one in 2026-03-25.dahlia as a duplicate of one "+
			"in 2025-09-30.clover: create a second source for the new version, and enable it once your service has switched")
	b := apitest.SignedIn(t, g.Server, g.Key)
	b.Want(b.Send("GET", apitest.SourcePages+"/src_stripe_default", nil), 200, "<code>2026-03-25.dahlia</code> was dropped")
}

func TestSlowFiltersAreNoLackOfALeader(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, func(c *api.Config) { c.RequestTimeout = 100 * time.Millisecond })
	var patterns, pointers []string
	for i := range fsm.MaxFilterValues {
		patterns = append(patterns, fmt.Sprintf(`"*%s%d*"`, strings.Repeat("a*", 20), i))
	}
	for i := range fsm.MaxFilterFields {
		pointers = append(pointers, fmt.Sprintf(`"/list%s":[%s]`, strings.Repeat("/*", i%2), strings.Join(patterns, ",")))
	}
	filter := `{"filter":{` + strings.Join(pointers[:2], ",") + `}}`
	apitest.Ask[types.Source](t, g, "PATCH", apitest.SourcesPath+"/src_stripe_default", filter)
	list := strings.Repeat(`"`+strings.Repeat("a", 30)+`",`, 600_000)
	w := g.Post(t, apitest.StripeRoute, `{"id":"evt_1","type":"invoice.paid","list":[`+list+`""]}`)
	if doc := apitest.WantProblem(t, w, problem.Busy); !strings.Contains(doc, "the request timed out") {
		t.Errorf("got %s, want the cause", doc)
	}
}
