package gatewayapi_test

import (
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/fsm"
)

// TestWorkEndsWithItsRequest sends a webhook that needs 720 million comparisons.
func TestWorkEndsWithItsRequest(t *testing.T) {
	t.Parallel()
	g := newKeepingGateway(t)
	id := apitest.MakeSource(t, g.Server, g.Key, fmt.Sprintf(tokenSource, `,"idPointer":"/id"`, "")).ID
	var fields []string
	for _, steps := range strings.Fields("0/0/0 0/0/* 0/*/0 0/*/* */0/0 */0/* */*/0 */*/*") {
		fields = append(fields, `"/a/`+steps+`":[`+strings.Repeat(`"*0*x",`, fsm.MaxFilterValues-1)+`"x"]`)
	}
	for i := 1; i < fsm.MaxDestinations; i++ {
		body := fmt.Sprintf(`{"name":"d%d","callbackUrl":"https://a.example","filter":{%s}}`, i, strings.Join(fields, ","))
		if w := apitest.Call(t, g.Server, "POST", apitest.SourcesPath+"/"+id+"/destinations", body, apitest.AsTenant(g.Key)); w.Code != 201 {
			t.Fatalf("%d %s", w.Code, w.Body)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	body := strings.NewReader(`{"id":1,"a":[[[[` + strings.Repeat("0,", 500_000) + `0]]]]}`)
	w := apitest.Respond(t, g.Server, httptest.NewRequestWithContext(ctx, "POST", demoWebhooks+"generic?k=the-token", body))
	if w.Code != 503 || len(g.Events()) > 0 {
		t.Errorf("%d events after %d %s", len(g.Events()), w.Code, w.Body)
	}
}
