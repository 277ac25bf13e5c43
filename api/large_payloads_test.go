package api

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

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

var toCompressingLevel = fsm.RaiseFeatureLevel{Level: fsm.Level6, Version: "0.6.0"}

// largeStripeEvent has 1.5 MB, and compresses well.
func largeStripeEvent(id string) string {
	return `{"id":"` + id + `","type":"x","cvc":"123","lines":[` + strings.Repeat("true,", 300_000) + `true]}`
}

func wantNoLargeMemory(t *testing.T, s *Server) {
	t.Helper()
	s.largeMemory.mu.Lock()
	defer s.largeMemory.mu.Unlock()
	if s.largeMemory.total != 0 || s.anonymousBytes.Load() != 0 {
		t.Errorf("%d and %d bytes are still counted", s.largeMemory.total, s.anonymousBytes.Load())
	}
}

func TestLargeWebhooks(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	g := newGateway(t, nil)
	g.n.apply(fsm.RaiseFeatureLevel{Level: fsm.Level5, Version: "0.5.0"})
	body := largeStripeEvent("evt_1")
	wantWebhookProblem(t, g.post(t, stripeRoute, body), problem.BodyTooLarge, "body too large")
	wantBody(t, g.post(t, stripeRoute, `{"id":"evt_0","type":"x"`+strings.Repeat(" ", 9_000)+`}`), 200, acceptedReceipt)
	if n := len(g.events()[0].Payload); n < 9_000 {
		t.Errorf("below level 6, a payload was compressed to %d bytes", n)
	}

	g.n.apply(toCompressingLevel)
	wantBody(t, g.post(t, stripeRoute, body), 200, acceptedReceipt)
	if string(g.stored(t, g.events()[1]).Payload) != body {
		t.Error("another payload is stored")
	}
	chunked := func(body string) *httptest.ResponseRecorder {
		r, w := httptest.NewRequest("POST", stripeRoute, strings.NewReader(body)), httptest.NewRecorder()
		r.ContentLength = -1
		r.Header.Set("Stripe-Signature", webhook.SignStripe(testSecret, []byte(body), g.s.now()))
		g.s.ServeHTTP(w, r)
		return w
	}
	wantBody(t, chunked(body), 200, cachedReceipt)
	wantBody(t, chunked(stripeEvent("evt_small", "x")), 200, acceptedReceipt)
	over := strings.Repeat(" ", webhook.MaxBodyBytes+1)
	wantWebhookProblem(t, chunked(over), problem.BodyTooLarge, "body too large")
	wantWebhookProblem(t, call(t, g.s, "POST", stripeRoute, over), problem.BodyTooLarge, "body too large")
	noise := make([]byte, 1200<<10)
	rand.Read(noise)
	doc := wantWebhookProblem(t, g.post(t, stripeRoute, `{"id":"evt_2","type":"x","a":"`+hex.EncodeToString(noise)+`"}`), problem.BodyTooLarge, "body too large")
	if !strings.Contains(doc, "even when it is compressed") {
		t.Error(doc)
	}

	show := func(query string) (e types.Event) {
		w := call(t, g.s, "GET", "/v1/events/"+g.events()[1].ID.String()+query, "", asTenant(g.key))
		if err := json.Unmarshal(w.Body.Bytes(), &e); err != nil || w.Code != 200 {
			t.Fatalf("%d %.200s", w.Code, w.Body)
		}
		return e
	}
	if e := show(""); e.Payload != nil || e.LargePayloadBytes < int64(len(body)) || !strings.Contains(e.PayloadError, "--large") {
		t.Errorf("%d bytes of %d are shown: %s", len(e.Payload), e.LargePayloadBytes, e.PayloadError)
	}
	if e := show("?large=true"); string(e.Payload) != strings.Replace(body, "123", "[redacted]", 1) || e.PayloadError != "" {
		t.Errorf("%.80s is shown: %s", e.Payload, e.PayloadError)
	}
	wantNoLargeMemory(t, g.s)
}

func TestLargeWebhookIsForwarded(t *testing.T) {
	t.Parallel()
	p := newWebhookPair(t, FollowersRedirect)
	p.leader.apply(toCompressingLevel)
	p.follower.apply(toCompressingLevel)
	p.leaderAPI.tenantBytes.most = 1 << 20 // a large body does not count there
	wantBody(t, p.post(t, stripeRoute, largeStripeEvent("evt_1")), 200, acceptedReceipt)
	wantBody(t, p.post(t, "/v1/webhooks/stripe", largeStripeEvent("evt_1"), asTenant(p.key)), 200, cachedReceipt)
	wantNoLargeMemory(t, p.followerAPI)
}

// TestSlowLargeWebhookGivesWay has memory for one large body, whose sender stops in the middle.
func TestSlowLargeWebhookGivesWay(t *testing.T) {
	t.Parallel()
	g := newGateway(t, func(c *Config) { c.RequestTimeout = time.Minute })
	g.n.apply(toCompressingLevel)
	g.s.stalledAfter, g.s.largeMemory.limit = 20*time.Millisecond, func() int64 { return 1 }
	server := httptest.NewServer(g.s)
	defer server.Close()
	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s", stripeRoute, 2<<20, strings.Repeat(" ", 100<<10))
	for held := int64(0); held == 0 && pause(t.Context(), time.Millisecond); {
		g.s.largeMemory.mu.Lock()
		held = g.s.largeMemory.total
		g.s.largeMemory.mu.Unlock()
	}
	wantBody(t, g.post(t, stripeRoute, stripeEvent("evt_small", "x")), 200, acceptedReceipt)
	wantBody(t, g.post(t, stripeRoute, largeStripeEvent("evt_1")), 200, acceptedReceipt)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if doc, _ := io.ReadAll(resp.Body); !strings.Contains(string(doc), "could not be read to its end") {
		t.Errorf("the slow sender got %d %s", resp.StatusCode, doc)
	}
}

func TestLargeWebhookNeedsFreeMemory(t *testing.T) {
	t.Parallel()
	g := newGateway(t, func(c *Config) {
		c.RequestTimeout = 100 * time.Millisecond
		c.Memory = func() cluster.Memory { return cluster.Memory{Used: 12 << 20, Budget: 16 << 20} }
	})
	g.n.apply(toCompressingLevel)
	wantProblem(t, g.post(t, stripeRoute, largeStripeEvent("evt_1")), problem.Busy)
	wantNoLargeMemory(t, g.s)
}

// TestLargeWebhookToNobodyReservesNothing has no memory for a large body, so a request that asks for some gets 503.
func TestLargeWebhookToNobodyReservesNothing(t *testing.T) {
	t.Parallel()
	g := newGateway(t, nil)
	g.n.apply(toCompressingLevel)
	g.s.largeRequests = newShares(0)
	body := strings.Repeat(" ", webhookBodyBytes+1)
	wantProblem(t, g.post(t, "/v1/t/nobody/webhooks/stripe", body), problem.UnknownTenant)
	wantProblem(t, g.post(t, stripeRoute+"?source=none", body), problem.NotFound)
	wantProblem(t, g.post(t, "/v1/webhooks/github", body, asTenant(g.key)), problem.NotFound)
	wantProblem(t, g.post(t, stripeRoute, body), problem.Busy)
	wantNoLargeMemory(t, g.s)
}

func TestLargeWebhookToASourceThatTheFollowerLacks(t *testing.T) {
	t.Parallel()
	p := newWebhookPair(t, FollowersForward)
	p.leader.apply(toCompressingLevel)
	p.follower.apply(toCompressingLevel)
	later, _ := newFakeNode(t, "n2")
	later.apply(toCompressingLevel)
	addSource(t, []*fakeNode{p.leader, later}, fsm.Source{Provider: "stripe", Name: "new"}, testSecret)
	p.follower.catchUp = later.machine
	wantBody(t, p.post(t, stripeRoute+"?source=new", largeStripeEvent("evt_1")), 200, acceptedReceipt)
}

func TestOneAddressLeavesPlacesForLargeWebhooks(t *testing.T) {
	t.Parallel()
	g := newGateway(t, func(c *Config) { c.RequestTimeout = time.Minute })
	g.n.apply(toCompressingLevel)
	g.s.largeRequests = newShares(2 * (maxLargePerAddress + 1))
	var stalled sync.WaitGroup
	defer stalled.Wait()
	for i := range maxLargePerAddress + 1 {
		body, sender := io.Pipe()
		defer sender.Close()
		r := httptest.NewRequest("POST", stripeRoute, body)
		r.ContentLength, r.RemoteAddr = webhookBodyBytes+1, "198.51.100.1:1"
		w := httptest.NewRecorder()
		stalled.Go(func() {
			g.s.ServeHTTP(w, r)
			body.Close()
		})
		// The last byte is read only by a request that has its memory.
		if _, err := sender.Write(make([]byte, smallAnonymousBytes+1)); (err != nil) != (i == maxLargePerAddress) {
			t.Fatalf("request %d: %v", i, err)
		} else if err != nil {
			wantProblem(t, w, problem.Busy)
		}
	}
	wantBody(t, g.post(t, stripeRoute, largeStripeEvent("evt_1")), 200, acceptedReceipt)
}

// TestBodiesOfOneMiBAreShownUnasked: programs for 0.5.0 do not know large=true.
func TestBodiesOfOneMiBAreShownUnasked(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	g := newGateway(t, nil)
	g.n.apply(toCompressingLevel)
	g.addSource(t, fsm.Source{Provider: "stripe", Name: "raw", Raw: true}, testSecret)
	const head, tail = `{"id":"e","type":"x","a":"`, `"}`
	for i, body := range []string{
		head + strings.Repeat("\xe9", webhookBodyBytes-len(head+tail)) + tail,
		strings.Repeat("\xe9", webhookBodyBytes),
		strings.Repeat("\x01", webhookBodyBytes),
	} {
		wantBody(t, g.post(t, stripeRoute+"?source=raw", body, "Content-Type: text/"+strings.Repeat("x", 8<<10)), 200, acceptedReceipt)
		stored, w := g.events()[i], httptest.NewRecorder()
		r := httptest.NewRequest("GET", "/v1/events/"+stored.ID.String(), nil)
		r.Header.Set("Authorization", "Bearer "+g.key)
		g.s.ServeHTTP(w, r)
		var e types.Event
		err := json.Unmarshal(w.Body.Bytes(), &e)
		if err != nil || e.PayloadError != "" || string(e.Payload) != string(g.stored(t, stored).Payload) || len(stored.Payload) > len(body)/2 {
			t.Errorf("body %d, stored in %d bytes: %v, %.40s, %s", i, len(stored.Payload), err, e.Payload, e.PayloadError)
		}
	}
}
