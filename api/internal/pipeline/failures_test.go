package pipeline_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/internal/recordapi"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

const (
	stripePath    = "/v1/t/demo/webhooks/stripe"
	webhookRoute  = "POST /v1/t/:tenant/webhooks/:provider"
	someEventBody = `{"id":"evt_1","type":"charge.succeeded"}`
)

// wantFailing compares what the server reports about failing requests. want is "" for no report.
func wantFailing(t *testing.T, s *apitest.Server, want string) {
	t.Helper()
	got := ""
	if f := s.Facts().Requests.Failing; f.Failed > 0 {
		got = fmt.Sprintf("%d of %d %s %v", f.Failed, f.Total, f.Route, f.Codes)
		if f.Isolated {
			got += fmt.Sprint(" isolated to ", f.Tenant)
		}
	}
	if got != want {
		t.Errorf("the server reports %q, want %q", got, want)
	}
}

func TestFailingClaimsAreCounted(t *testing.T) {
	t.Parallel()
	for failure, want := range map[error]string{
		cluster.ErrBusy:        "3 of 3 POST /v1/record [busy] isolated to 1",
		cluster.ErrStorageFull: "3 of 3 POST /v1/record [storage_full]",
		cluster.ErrClosed:      "3 of 3 POST /v1/record [no_leader]",
		bytes.ErrTooLarge:      "3 of 3 POST /v1/record [internal] isolated to 1",
	} {
		t.Run(failure.Error(), func(t *testing.T) {
			n, key := fakenode.New(t, "n1")
			s := apitest.NewServer(t, n, nil)
			n.Failure = slices.Repeat([]error{failure}, 3)
			for range 3 {
				apitest.Call(t, s, "POST", "/v1/record", someClaim, apitest.AsTenant(key))
			}
			for range 10 { // a stranger must not dilute the share
				apitest.Call(t, s, "POST", "/v1/record", someClaim, apitest.AsTenant("ck_unknown"))
			}
			wantFailing(t, s, want)
		})
	}
}

func TestFailingOperationsOfABatchAreCounted(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	n.Failure = []error{cluster.ErrStorageFull}
	apitest.SendBatch(t, s, key, apitest.NewClaim(1), apitest.NewClaim(2), apitest.NewClaim(3))
	wantFailing(t, s, "3 of 3 POST /v1/record [storage_full]")
}

func TestFailingLockCommandsAreCounted(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	session := apitest.LockSession(t, s, key)
	n.Follow(nil)
	s.ShortenLeaderWait()
	for range 3 {
		session.Apply([]recordapi.LockOp{apitest.LockOp(recordapi.LockAcquire, "k")}, make([]recordapi.LockResult, 1))
	}
	wantFailing(t, s, "3 of 3 acquire lock-listener [no_leader]")
}

func TestRequestsThatDoNotCount(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, func(c *api.Config) { c.LeaderWait = time.Millisecond })
	g.Node.Follow(nil)
	for range 3 {
		for _, w := range []*httptest.ResponseRecorder{
			apitest.Call(t, g.Server, "POST", "/v1/admin/tenants", `{"slug":"new"}`, apitest.AsAdmin),
			apitest.Call(t, g.Server, "POST", "/v1/sources/src_1/destinations/dev/listen", `{}`, apitest.AsTenant(g.Key)),
			g.Post(t, "/v1/t/nobody/webhooks/stripe", someEventBody),
			g.Post(t, stripePath+"?source=unknown", someEventBody),
		} {
			apitest.WantProblem(t, w, problem.NoLeader)
		}
	}
	wantFailing(t, g.Server, "")
}

func TestClientThatLeavesDoesNotCount(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	name, signature, _ := strings.Cut(g.SignedStripe(someEventBody), ": ")
	g.Node.Follow(nil)
	for range 3 {
		r := httptest.NewRequestWithContext(gone, "POST", stripePath, strings.NewReader(someEventBody))
		r.Header.Set(name, signature)
		g.Server.ServeHTTP(httptest.NewRecorder(), r)
	}
	wantFailing(t, g.Server, "")
}

func TestUnsignedWebhooksNeitherCauseNorHideFailures(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	g.AddSource(t, fsm.Source{Provider: "github"})
	for range 10 {
		apitest.WantProblem(t, apitest.Call(t, g.Server, "POST", stripePath, someEventBody), problem.InvalidSignature)
		apitest.WantProblem(t, apitest.Call(t, g.Server, "POST", "/v1/t/demo/webhooks/github", "{}"), problem.SourceNotReady)
	}
	wantFailing(t, g.Server, "")

	g.Node.Failure = slices.Repeat([]error{cluster.ErrBusy}, 3)
	for range 3 {
		g.Post(t, stripePath, someEventBody)
	}
	wantFailing(t, g.Server, "3 of 3 "+webhookRoute+" [busy] isolated to 1")
}

func TestStrangerAtALimitCausesNoFailures(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	g.Server.Pipeline.AnonymousBytes().Store(pipeline.MaxAnonymousBytes)
	for range 3 {
		apitest.WantProblem(t, apitest.Call(t, g.Server, "POST", stripePath, someEventBody), problem.Busy)
	}
	wantFailing(t, g.Server, "")
}

func TestWebhookThatSpoilsItsTicketDoesNotCount(t *testing.T) {
	t.Parallel()
	p := apitest.NewWebhookPair(t, api.FollowersForward)
	p.FollowerAPI.ShortenLeaderWait()
	for range 3 {
		// The ticket covers this header, but the follower drops it as hop-by-hop.
		w := apitest.Call(t, p.FollowerAPI, "POST", stripePath, someEventBody, "Idempotency-Key: k", "Connection: Idempotency-Key")
		apitest.WantProblem(t, w, problem.NoLeader)
	}
	wantFailing(t, p.FollowerAPI, "")
	wantFailing(t, p.LeaderAPI, "")
}

func TestFormerLeaderDoesNotCountForwardedRequests(t *testing.T) {
	t.Parallel()
	p := apitest.NewPair(t, api.FollowersForward)
	p.FollowerAPI.ShortenLeaderWait()
	p.Leader.Follow(nil)
	for range 3 {
		apitest.Call(t, p.FollowerAPI, "POST", "/v1/record", someClaim, apitest.AsTenant(p.Key))
	}
	wantFailing(t, p.LeaderAPI, "")
	wantFailing(t, p.FollowerAPI, "3 of 3 POST /v1/record [no_leader]")
}

func TestUnreachableLeaderIsCountedAndLogged(t *testing.T) {
	t.Parallel()
	p := apitest.NewWebhookPair(t, api.FollowersForward)
	p.FollowerAPI.ShortenLeaderWait()
	log := new(bytes.Buffer)
	p.FollowerAPI.Config.Logger = slog.New(slog.NewTextHandler(log, nil))
	p.Peer.HTTPURL = closedURL(t)
	p.Follower.Follow(&p.Peer)
	wantLines := func(want int) {
		t.Helper()
		if got := strings.Count(log.String(), "cannot reach the leader"); got != want {
			t.Errorf("got %d lines about the leader, want %d:\n%s", got, want, log)
		}
	}

	for range 3 {
		apitest.WantProblem(t, p.Post(t, stripePath, someEventBody), problem.NoLeader)
	}
	wantFailing(t, p.FollowerAPI, "3 of 3 "+webhookRoute+" [no_leader]")
	wantLines(1)
	if want := "forwarding to n1 at " + p.Peer.HTTPURL + ": dial tcp"; !strings.Contains(log.String(), want) {
		t.Errorf("the log lacks %q:\n%s", want, log)
	}

	p.Follower.Advance(10 * time.Second)
	p.Post(t, stripePath, someEventBody)
	wantLines(2)
}

func TestConnectionLimitCountsKnownClients(t *testing.T) {
	t.Parallel()
	const record = "/v1/record?scope=s&key=k"
	for _, c := range []struct {
		name     string
		nodeFull bool
		target   string
		validKey bool
		want     string
	}{
		{"a stranger fills its address", false, record, false, ""},
		{"a stranger fills the node", true, record, false, ""},
		{"a stranger's webhooks fill its address", false, stripePath, false, ""},
		{"a tenant fills its address", false, record, true, "3 of 3 GET /v1/record [busy] isolated to 1"},
		{"a tenant finds the node full", true, record, true, "3 of 3 GET /v1/record [busy]"},
		{"a provider finds the node full", true, stripePath, false, "3 of 3 GET /v1/t/:tenant/webhooks/:provider [busy]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			g := apitest.NewGateway(t, func(c *api.Config) { c.MaxConnections = 4 })
			v := apitest.Serve(t, g.Server)
			holders := []string{"127.0.0.1", "127.0.0.1", "127.0.0.1"}
			if c.nodeFull {
				holders = append(holders, "127.0.0.2")
			}
			for _, from := range holders {
				if _, _, err := connect(t, v, from).get("/livez", ""); err != nil {
					t.Fatal(err)
				}
			}
			key := "ck_unknown"
			if c.validKey {
				key = g.Key
			}
			for range 3 {
				conn := connect(t, v, "127.0.0.1")
				if status, _, err := conn.get(c.target, key); status != http.StatusServiceUnavailable {
					t.Fatalf("got the status %d and the error %v, want 503", status, err)
				}
				conn.answers.ReadByte() // the server closes the connection after it has counted the request
			}
			wantFailing(t, g.Server, c.want)
		})
	}
}

func TestOneTenantCannotFillTheReportOfExpiredKeys(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	for i := range pipeline.MaxExpiredKeysOfTenant + 2 {
		key := n.AddKey(fmt.Sprint("key_", i), 0, n.NowMs+1000)
		n.Advance(time.Second)
		apitest.WantProblem(t, apitest.Call(t, s, "POST", "/v1/record", someClaim, apitest.AsTenant(key)), problem.InvalidAPIKey)
	}
	if got := len(s.Facts().Requests.ExpiredKeys); got != pipeline.MaxExpiredKeysOfTenant {
		t.Errorf("the report has %d keys, want %d", got, pipeline.MaxExpiredKeysOfTenant)
	}
}
