package gatewayapi_test

import (
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/webhook/delivery"
	"github.com/syllecta/syllecta/fsm"
)

// TestSourceTellsHowItsDeliveriesGo checks all four paths that show a source. Both nodes must respond with the leader's
// state of the deliveries.
func TestSourceTellsHowItsDeliveriesGo(t *testing.T) {
	t.Parallel()
	p := apitest.NewPair(t, api.FollowersForward)
	vault := envelope.NewVault(apitest.KEKs(t))
	p.LeaderAPI.Gateway.Vault, p.FollowerAPI.Gateway.Vault = vault, vault
	s := apitest.AddSource(t, []*fakenode.Node{p.Leader, p.Follower}, fsm.Source{Provider: "stripe"}, apitest.Secret)
	at := p.Leader.NowMs
	known := delivery.DestinationState{Breaker: "closed"}
	p.LeaderAPI.Gateway.Destination = func(asked *fsm.Source) delivery.DestinationState {
		if asked != p.Leader.Directory().SourceByID(s.ID) {
			t.Errorf("the leader asked for the state of %+v, want the stored source %s", asked, s.PublicID)
		}
		return known
	}
	p.FollowerAPI.Gateway.Destination = func(*fsm.Source) delivery.DestinationState {
		t.Error("the follower read its own state of a destination, want the leader's")
		return delivery.DestinationState{}
	}
	shown := func(want string) {
		t.Helper()
		for _, c := range []struct{ under, credentials string }{
			{"/v1", apitest.AsTenant(p.Key)}, {"/v1/admin/tenants/demo", apitest.AsAdmin},
		} {
			for _, path := range []string{c.under + "/sources", c.under + "/sources/" + s.PublicID} {
				for _, h := range []*apitest.Server{p.LeaderAPI, p.FollowerAPI} {
					w := apitest.Call(t, h, "GET", path, "", c.credentials)
					if body := w.Body.String(); w.Code != 200 || !strings.Contains(body, `,"delivery":`+want+`,"room":`) {
						t.Errorf("GET %s = %d %s, want 200 with the delivery %s", path, w.Code, body, want)
					}
				}
			}
		}
	}
	shown(`{"breaker":"closed","inFlight":0,"queued":0}`)
	for _, id := range []string{"evt_1", "evt_2"} {
		p.Leader.Apply(fsm.AcceptEvent{Tenant: 1, Source: s.ID, Nonce: 1, ProviderID: id, Payload: []byte("sealed")})
	}
	shown(`{"breaker":"closed","inFlight":0,"queued":2,"nextAttemptAt":"2026-11-20T12:00:00.000Z"}`)
	known = delivery.DestinationState{Breaker: "open", InFlight: 1, PausedUntilMs: at + 30_000, FailingSinceMs: at - 60_000,
		LastFailure: fsm.Attempt{StartedAtMs: at - 1_000, LatencyMs: 12, StatusCode: 503}}
	shown(`{"breaker":"open","inFlight":1,"queued":2,"nextAttemptAt":"2026-11-20T12:00:30.000Z",` +
		`"failingSince":"2026-11-20T11:59:00.000Z","lastFailure":{"at":"2026-11-20T11:59:59.000Z","latencyMs":12,"statusCode":503}}`)
	known = delivery.DestinationState{Breaker: "half_open", FailingSinceMs: at - 60_000,
		LastFailure: fsm.Attempt{StartedAtMs: at, LatencyMs: 15_000, Error: "no answer in time"}}
	shown(`{"breaker":"half_open","inFlight":0,"queued":2,"nextAttemptAt":"2026-11-20T12:00:00.000Z",` +
		`"failingSince":"2026-11-20T11:59:00.000Z",` +
		`"lastFailure":{"at":"2026-11-20T12:00:00.000Z","latencyMs":15000,"error":"no answer in time"}}`)

	// The events of a disabled source have no next attempt.
	p.Leader.Advance(time.Second)
	known = delivery.DestinationState{Breaker: "closed", SucceededAtMs: at}
	disabled := *s
	disabled.Disabled = true
	p.Leader.Apply(fsm.PutSource{Source: disabled, IfRevision: s.Revision})
	shown(`{"breaker":"closed","inFlight":0,"queued":2,"held":true,"lastSuccessAt":"2026-11-20T12:00:00.000Z"}`)
}
