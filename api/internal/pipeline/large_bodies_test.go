package pipeline_test

import (
	"bufio"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/internal/ctxtime"
	"github.com/syllecta/syllecta/test/testcluster"
)

// largeStripeEvent has 1.5 MB, and compresses well.
func largeStripeEvent(id string) string {
	return `{"id":"` + id + `","type":"x","cvc":"123","lines":[` + strings.Repeat("true,", 300_000) + `true]}`
}

func wantNoLargeMemory(t *testing.T, s *apitest.Server) {
	t.Helper()
	if s.Pipeline.LargeMemory().Held() != 0 || s.Pipeline.AnonymousBytes().Load() != 0 {
		t.Errorf("%d and %d bytes are still counted", s.Pipeline.LargeMemory().Held(), s.Pipeline.AnonymousBytes().Load())
	}
}

func TestLargeWebhooks(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	body := largeStripeEvent("evt_1")
	apitest.WantBody(t, g.Post(t, apitest.StripeRoute, body), 200, apitest.AcceptedReceipt)
	if string(g.Stored(t, g.Events()[0]).Payload) != body {
		t.Error("another payload is stored")
	}
	chunked := func(body string) *httptest.ResponseRecorder {
		r, w := httptest.NewRequest("POST", apitest.StripeRoute, strings.NewReader(body)), httptest.NewRecorder()
		r.ContentLength = -1
		r.Header.Set("Stripe-Signature", webhook.SignStripe(apitest.Secret, []byte(body), g.Server.Config.Now()))
		g.Server.ServeHTTP(w, r)
		return w
	}
	apitest.WantBody(t, chunked(body), 200, apitest.CachedReceipt)
	apitest.WantBody(t, chunked(apitest.StripeEvent("evt_small", "x")), 200, apitest.AcceptedReceipt)
	over := strings.Repeat(" ", webhook.MaxBodyBytes+1)
	apitest.WantWebhookProblem(t, chunked(over), problem.BodyTooLarge, "body too large")
	apitest.WantWebhookProblem(t, apitest.Call(t, g.Server, "POST", apitest.StripeRoute, over), problem.BodyTooLarge, "body too large")
	noise := make([]byte, 1200<<10)
	rand.Read(noise)
	doc := apitest.WantWebhookProblem(t, g.Post(t, apitest.StripeRoute, `{"id":"evt_2","type":"x","a":"`+hex.EncodeToString(noise)+`"}`), problem.BodyTooLarge, "body too large")
	if !strings.Contains(doc, "even when it is compressed") {
		t.Error(doc)
	}

	show := func(query string) (e types.Event) {
		w := apitest.Call(t, g.Server, "GET", "/v1/events/"+g.Events()[0].ID.String()+query, "", apitest.AsTenant(g.Key))
		if err := json.Unmarshal(w.Body.Bytes(), &e); err != nil || w.Code != 200 {
			t.Fatalf("%d %.200s", w.Code, w.Body)
		}
		return e
	}
	withheld := show("")
	if withheld.Payload != nil {
		t.Errorf("Payload has %d bytes, want nil", len(withheld.Payload))
	}
	assert.AtLeast(t, "LargePayloadBytes", withheld.LargePayloadBytes, int64(len(body)))
	assert.Contains(t, "PayloadError", withheld.PayloadError, "--large")
	if e := show("?large=true"); string(e.Payload) != strings.Replace(body, "123", "[redacted]", 1) || e.PayloadError != "" {
		t.Errorf("%.80s is shown: %s", e.Payload, e.PayloadError)
	}
	wantNoLargeMemory(t, g.Server)
}

func TestLargeWebhookIsForwarded(t *testing.T) {
	t.Parallel()
	p := apitest.NewWebhookPair(t, api.FollowersRedirect)
	p.LeaderAPI.Pipeline.TenantBytes().Most = 1 << 20 // a large body does not count there
	apitest.WantBody(t, p.Post(t, apitest.StripeRoute, largeStripeEvent("evt_1")), 200, apitest.AcceptedReceipt)
	apitest.WantBody(t, p.Post(t, "/v1/webhooks/stripe", largeStripeEvent("evt_1"), apitest.AsTenant(p.Key)), 200, apitest.CachedReceipt)
	wantNoLargeMemory(t, p.FollowerAPI)
}

// TestSlowLargeWebhookGivesWay has memory for one large body, whose sender stops in the middle.
func TestSlowLargeWebhookGivesWay(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, func(c *api.Config) { c.RequestTimeout = time.Minute })
	g.Server.Pipeline.TightenLargeMemory(20*time.Millisecond, 1)
	server := httptest.NewServer(g.Server)
	defer server.Close()
	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s", apitest.StripeRoute, 2<<20, strings.Repeat(" ", 100<<10))
	for held := int64(0); held == 0 && ctxtime.Sleep(t.Context(), time.Millisecond); {
		held = g.Server.Pipeline.LargeMemory().Held()
	}
	apitest.WantBody(t, g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_small", "x")), 200, apitest.AcceptedReceipt)
	apitest.WantBody(t, g.Post(t, apitest.StripeRoute, largeStripeEvent("evt_1")), 200, apitest.AcceptedReceipt)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if doc, _ := io.ReadAll(resp.Body); !strings.Contains(string(doc), "could not be read completely") {
		t.Errorf("the slow sender got %d %s", resp.StatusCode, doc)
	}
}

func TestLargeWebhookNeedsFreeMemory(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, func(c *api.Config) {
		c.RequestTimeout = 100 * time.Millisecond
		c.Memory = func() cluster.Memory { return cluster.Memory{Used: 12 << 20, Budget: 16 << 20} }
	})
	apitest.WantProblem(t, g.Post(t, apitest.StripeRoute, largeStripeEvent("evt_1")), problem.Busy)
	wantNoLargeMemory(t, g.Server)
}

// TestLargeWebhookToNobodyReservesNothing has no memory for a large body, so a request that asks for some gets 503.
func TestLargeWebhookToNobodyReservesNothing(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	g.Server.Pipeline.LargeRequests().Most = 0
	body := strings.Repeat(" ", apitest.WebhookBodyBytes+1)
	apitest.WantProblem(t, g.Post(t, "/v1/t/nobody/webhooks/stripe", body), problem.UnknownTenant)
	apitest.WantProblem(t, g.Post(t, apitest.StripeRoute+"?source=none", body), problem.NotFound)
	apitest.WantProblem(t, g.Post(t, "/v1/webhooks/github", body, apitest.AsTenant(g.Key)), problem.NotFound)
	apitest.WantProblem(t, g.Post(t, apitest.StripeRoute, body), problem.Busy)
	wantNoLargeMemory(t, g.Server)
}

func TestLargeWebhookToASourceThatTheFollowerLacks(t *testing.T) {
	t.Parallel()
	p := apitest.NewWebhookPair(t, api.FollowersForward)
	later, _ := fakenode.New(t, "n2")
	apitest.AddSource(t, []*fakenode.Node{p.Leader, later}, fsm.Source{Provider: "stripe", Name: "new"}, apitest.Secret)
	p.Follower.Latest = later.Machine
	apitest.WantBody(t, p.Post(t, apitest.StripeRoute+"?source=new", largeStripeEvent("evt_1")), 200, apitest.AcceptedReceipt)
}

func TestOneAddressLeavesPlacesForLargeWebhooks(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, func(c *api.Config) { c.RequestTimeout = time.Minute })
	g.Server.Pipeline.LargeRequests().Most = 2 * (pipeline.MaxLargePerAddress + 1)
	var stalled sync.WaitGroup
	defer stalled.Wait()
	for i := range pipeline.MaxLargePerAddress + 1 {
		body, sender := io.Pipe()
		defer sender.Close()
		r := httptest.NewRequest("POST", apitest.StripeRoute, body)
		r.ContentLength, r.RemoteAddr = apitest.WebhookBodyBytes+1, "198.51.100.1:1"
		w := httptest.NewRecorder()
		stalled.Go(func() {
			g.Server.ServeHTTP(w, r)
			body.Close()
		})
		// The last byte is read only by a request that has its memory.
		if _, err := sender.Write(make([]byte, pipeline.SmallAnonymousBytes+1)); (err != nil) != (i == pipeline.MaxLargePerAddress) {
			t.Fatalf("request %d: %v", i, err)
		} else if err != nil {
			apitest.WantProblem(t, w, problem.Busy)
		}
	}
	apitest.WantBody(t, g.Post(t, apitest.StripeRoute, largeStripeEvent("evt_1")), 200, apitest.AcceptedReceipt)
}
