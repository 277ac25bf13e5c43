package pipeline_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/webhook"
)

func TestForwardedWebhookIsCountedOnce(t *testing.T) {
	t.Parallel()
	p := apitest.NewWebhookPair(t, api.FollowersRedirect)
	p.LeaderAPI.Config.RequestsPerAddress, p.FollowerAPI.Config.RequestsPerAddress = 1, 1
	for i := range 2 {
		apitest.WantBody(t, p.Post(t, apitest.StripeRoute, apitest.StripeEvent(fmt.Sprint("evt_", i), "x")), 200, apitest.AcceptedReceipt)
	}
	if w := p.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_2", "x")); w.Code != 429 {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	if p.LeaderAPI.Pipeline.PerAddress().Len() != 0 {
		t.Error("the leader counted the follower")
	}
}

// TestForwardedWebhooksAreBounded: nobody is known before the leader has verified a signature, so what a follower
// passes on has bounds, and beyond them nothing reaches the leader.
func TestForwardedWebhooksAreBounded(t *testing.T) {
	t.Parallel()
	body := apitest.StripeEvent("evt_1", "x")
	large := strings.Repeat("x", webhook.MaxBodyBytes+1)
	for name, c := range map[string]struct {
		fill func(*apitest.Server)
		body string
		want *problem.Kind
		word string
	}{
		"a body": {func(*apitest.Server) {}, large, problem.BodyTooLarge, "body too large"},
		"all bodies": {func(s *apitest.Server) {
			s.Pipeline.AnonymousBytes().Store(pipeline.MaxAnonymousBytes - int64(len(body)) + 1)
		}, body,
			problem.Busy, "busy"},
		"requests": {func(s *apitest.Server) { s.Pipeline.ProviderForwards().Store(pipeline.MaxProviderForwards) }, body, problem.Busy, "busy"},
	} {
		p := apitest.NewWebhookPair(t, api.FollowersRedirect)
		c.fill(p.FollowerAPI)
		for _, declared := range []int64{int64(len(c.body)), -1} {
			r := httptest.NewRequest("POST", apitest.StripeRoute, strings.NewReader(c.body))
			r.ContentLength = declared
			r.Header.Set("Stripe-Signature", webhook.SignStripe(apitest.Secret, []byte(c.body), p.LeaderAPI.Config.Now()))
			w := httptest.NewRecorder()
			p.FollowerAPI.ServeHTTP(w, r)
			apitest.WantWebhookProblem(t, w, c.want, c.word)
			if n := len(p.Reached()); n != 0 {
				t.Errorf("%s: %d requests reached the leader", name, n)
			}
		}
	}
}

// TestPlacesOfForwardedWebhooks are taken while one is under way, by those of strangers alone, and free afterwards.
func TestPlacesOfForwardedWebhooks(t *testing.T) {
	t.Parallel()
	p := apitest.NewWebhookPair(t, api.FollowersForward)
	places := p.FollowerAPI.Pipeline.ProviderForwards()
	var taken []int64
	p.BeforeAnswer = func(http.ResponseWriter, *http.Request) bool {
		taken = append(taken, places.Load())
		return true
	}
	places.Store(pipeline.MaxProviderForwards - 1)
	for i := range 3 {
		apitest.WantBody(t, p.Post(t, apitest.StripeRoute, apitest.StripeEvent(fmt.Sprint("evt_", i), "x")), 200, apitest.AcceptedReceipt)
	}
	places.Store(pipeline.MaxProviderForwards)
	apitest.WantBody(t, p.Post(t, "/v1/webhooks/stripe", apitest.StripeEvent("evt_3", "x"), apitest.AsTenant(p.Key)), 200, apitest.AcceptedReceipt)
	if want := fmt.Sprint(slices.Repeat([]int64{pipeline.MaxProviderForwards}, 4)); fmt.Sprint(taken) != want {
		t.Errorf("places taken: %v, want %s", taken, want)
	}
	if n := places.Load(); n != pipeline.MaxProviderForwards {
		t.Errorf("%d places are taken in the end", n)
	}
}

// TestForwardedWebhookHasItsTime: a leader that does not answer holds nobody up for longer.
func TestForwardedWebhookHasItsTime(t *testing.T) {
	t.Parallel()
	p := apitest.NewWebhookPair(t, api.FollowersRedirect)
	p.FollowerAPI.Config.RequestTimeout = 100 * time.Millisecond
	brokenOff := make(chan struct{})
	p.BeforeAnswer = func(_ http.ResponseWriter, r *http.Request) bool {
		_, _ = io.Copy(io.Discard, r.Body) // only then the server sees that the caller has gone
		<-r.Context().Done()
		close(brokenOff)
		return false
	}
	apitest.WantWebhookProblem(t, p.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_1", "x")), problem.OutcomeUnknown, "outcome unknown")
	<-brokenOff
	if n := p.FollowerAPI.Pipeline.ProviderForwards().Load(); n != 0 {
		t.Errorf("%d places are taken in the end", n)
	}
}

// TestWebhookBytesAreBounded: strangers cannot fill the memory with bodies.
func TestWebhookBytesAreBounded(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	body := apitest.StripeEvent("evt_1", "x")
	g.Server.Pipeline.AnonymousBytes().Store(pipeline.MaxAnonymousBytes - int64(len(body)) + 1)
	apitest.WantWebhookProblem(t, g.Post(t, apitest.StripeRoute, body), problem.Busy, "busy")
	if w := g.Post(t, "/v1/webhooks/stripe", body, apitest.AsTenant(g.Key)); w.Code != 200 {
		t.Errorf("with a key: %d %s", w.Code, w.Body)
	}
	g.Server.Pipeline.AnonymousBytes().Add(-1)
	apitest.WantBody(t, g.Post(t, apitest.StripeRoute, body), 200, apitest.CachedReceipt)
	if got := g.Server.Pipeline.AnonymousBytes().Load(); got != pipeline.MaxAnonymousBytes-int64(len(body)) {
		t.Errorf("%d bytes are still counted", got)
	}
}

// TestLargeBodiesLeaveRoomForSmallOnes: a few strangers that send large bodies, and never their end, keep out large ones only.
func TestLargeBodiesLeaveRoomForSmallOnes(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	large := strings.Repeat(" ", pipeline.SmallAnonymousBytes) + apitest.StripeEvent("evt_1", "x")
	g.Server.Pipeline.AnonymousBytes().Store(pipeline.MaxLargeAnonymousBytes - int64(len(large)) + 1)
	apitest.WantWebhookProblem(t, g.Post(t, apitest.StripeRoute, large), problem.Busy, "busy")
	g.Server.Pipeline.AnonymousBytes().Add(-1)
	apitest.WantBody(t, g.Post(t, apitest.StripeRoute, large), 200, apitest.AcceptedReceipt)
	g.Server.Pipeline.AnonymousBytes().Store(pipeline.MaxLargeAnonymousBytes)
	apitest.WantBody(t, g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_2", "x")), 200, apitest.AcceptedReceipt)
}
