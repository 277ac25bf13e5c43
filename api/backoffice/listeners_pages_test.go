package backoffice_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/listeners"
	"github.com/syllecta/syllecta/api/types"
)

func TestPagesSayWhetherAListenerIsConnected(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const source, page = "/v1/sources/src_stripe_default", apitest.SourcePages + "/src_stripe_default"
		hub := new(listeners.Hub)
		g := apitest.NewGateway(t, func(c *api.Config) { c.Listeners = hub })
		go hub.Run(t.Context(), g.Node)
		synctest.Wait()
		b := apitest.SignedIn(t, g.Server, g.Key)

		b.Submit(page+"/destination", "callbackUrl=listener", 200, "No listener is connected", "Not connected")
		apitest.Ask[types.Destination](t, g, "POST", source+"/destinations", `{"name":"listen_a","callbackUrl":"listener"}`)
		for _, name := range []string{"default", "listen_a"} {
			apitest.Ask[types.NextAttempt](t, g, "POST", source+"/destinations/"+name+"/listen", `{"last":true}`)
		}

		// The page of a temporary destination's event links to the second path.
		for _, path := range []string{page, page + "/destinations/listen_a"} {
			shown := b.Send("GET", path, nil)
			b.Want(shown, 200, "Temporary destinations", "listen_a", "Connected API keys", "<code>key_")
			if n := strings.Count(shown.Body.String(), ">Connected<"); n != 2 {
				t.Errorf("%s shows %d connected listeners, want 2", path, n)
			}
		}
	})
}
