package webhooks

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/internal/ctxtime"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestRestoresUnderTraffic restores three backups in turn. Each has one tenant, so the tenants all have the same number. Their
// clients keep calling all nodes, whether or not their tenant exists at the moment.
func TestRestoresUnderTraffic(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			args := gatewayArgs(t)
			other := harness.NewCluster(t, 1, args...)
			bakery := newRestoredTenant(t, other, "bakery")
			other.KillAll()
			c := harness.NewCluster(t, size, args...)
			empty := saveBackup(c)
			shop := newRestoredTenant(t, c, "shop")
			restoreBackup(c, empty)
			cafe := newRestoredTenant(t, c, "cafe")

			ctx, cancel := context.WithCancel(t.Context())
			var traffic sync.WaitGroup
			defer traffic.Wait()
			defer cancel()
			for _, tenant := range []*restoredTenant{shop, cafe, bakery} {
				for name, call := range tenant.calls() {
					traffic.Go(func() { tenant.repeat(ctx, c, name, call) })
				}
			}

			current := cafe
			for _, next := range []*restoredTenant{shop, cafe, bakery, shop, bakery, cafe, shop} {
				finishLateClaim := current.beginLateClaim(c.Leader())
				restoreBackup(c, next.backup)
				finishLateClaim()
				next.checkRestored(c)
				if t.Failed() {
					return
				}
				current = next
			}
			cancel()
			traffic.Wait()
			current.awaitAllEvents(c)
			c.WaitConverged()
		})
	}
}

// markPattern finds the mark that each tenant puts into its results, scopes and events.
var markPattern = regexp.MustCompile(`data-of-[a-z]+`)

// restoredTenant is a tenant with a backup, clients and a destination.
type restoredTenant struct {
	harness.Tenant
	t      *testing.T
	mark   string
	backup string
	cookie atomic.Pointer[string] // of a Backoffice session from an admin's sign-in link
	queued []string               // the ids of the backup's events

	progress atomic.Pointer[progressSinceRestore]
}

// progressSinceRestore has three sets, which count only the requests that began after the tenant's latest restore.
type progressSinceRestore struct {
	served             sync.Map // names of calls
	accepted, received sync.Map // ids of events
}

func newRestoredTenant(t *testing.T, c *harness.Cluster, slug string) *restoredTenant {
	t.Helper()
	r := &restoredTenant{Tenant: c.NewTenant(slug, 0), t: t, mark: "data-of-" + slug}
	r.progress.Store(new(progressSinceRestore))
	destination := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		id := request.Header.Get("Syllecta-Event-Id")
		r.checkOwn("a delivery", []byte(id))
		r.progress.Load().received.Store(id, true)
	}))
	t.Cleanup(destination.Close)
	addGenericSource(c, slug, destination.URL)
	holdDeliveries(c)

	for _, key := range []string{"shared", slug} {
		r.must(c, func(api *harness.Client) harness.Answer {
			return api.Put(harness.PutRequest{Scope: "orders", Key: key, Body: harness.Encode(r.mark)})
		})
	}
	for i := range 3 {
		id := fmt.Sprint(r.mark, "-queued-", i)
		r.must(c, func(api *harness.Client) harness.Answer { return r.sendEvent(api, "/v1/webhooks/generic", id) })
		r.queued = append(r.queued, id)
	}
	r.signIn(c)
	r.backup = saveBackup(c)
	return r
}

func (r *restoredTenant) signIn(c *harness.Cluster) {
	testcluster.Eventually(r.t, "a session begins", func() bool {
		var link struct{ URL string }
		c.Admin(http.MethodPost, "/v1/admin/sign-in-links", map[string]any{"tenant": r.Slug}, &link)
		resp, err := harness.SharedHTTP.PostForm(link.URL, nil)
		assert.Must(r.t, err)
		defer resp.Body.Close()
		cookie, _, _ := strings.Cut(resp.Header.Get("Set-Cookie"), ";")
		r.cookie.Store(&cookie)
		return cookie != ""
	})
}

// must makes a call at the leader until it is decided, and returns the body of its success.
func (r *restoredTenant) must(c *harness.Cluster, call func(*harness.Client) harness.Answer) []byte {
	r.t.Helper()
	a := harness.UntilTold(func() harness.Answer { return call(harness.NewClient(c.Leader().URL(), r.Key).Following()) })
	if a.Outcome != harness.OK {
		r.t.Fatalf("%s: %v", r.Slug, a)
	}
	return a.Body
}

func (r *restoredTenant) checkOwn(what string, text []byte) {
	for _, mark := range markPattern.FindAll(text, -1) {
		if string(mark) != r.mark {
			r.t.Errorf("%s of %s contains %s", what, r.Slug, mark)
			return
		}
	}
}

func (r *restoredTenant) sendEvent(api *harness.Client, path, id string) harness.Answer {
	progress := r.progress.Load()
	body := fmt.Appendf(nil, `{"id":%q,"type":"payment.succeeded","data":{}}`, id)
	a := api.Call(http.MethodPost, path, body, "X-Syllecta-Signature", webhook.SignGeneric(harness.WebhookSecret, body, time.Now()))
	if a.Outcome == harness.OK {
		progress.accepted.Store(id, true)
	}
	return a
}

// trafficCall makes the i-th request of its kind.
type trafficCall func(api *harness.Client, i int) harness.Answer

func (r *restoredTenant) calls() map[string]trafficCall {
	shared := harness.ClaimRequest{Scope: "orders", Key: "shared"}
	result := func(i int) harness.PutRequest {
		return harness.PutRequest{Scope: r.mark, Key: fmt.Sprint(i), Body: harness.Encode(r.mark)}
	}
	return map[string]trafficCall{
		"a claim":      func(api *harness.Client, _ int) harness.Answer { return api.Claim(shared).Answer },
		"a read":       func(api *harness.Client, _ int) harness.Answer { return api.Get("orders", "shared").Answer },
		"a stale read": func(api *harness.Client, _ int) harness.Answer { return api.GetStale("orders", "shared").Answer },
		"a save":       func(api *harness.Client, i int) harness.Answer { return api.Put(result(i)) },
		"a batch": func(api *harness.Client, i int) harness.Answer {
			return api.Batch([]harness.BatchOperation{{Claim: &shared}, {Save: new(result(-i))}})[0]
		},
		"a deletion": func(api *harness.Client, _ int) harness.Answer {
			othersKey := map[string]string{"cafe": "shop", "shop": "cafe", "bakery": "shop"}[r.Slug]
			return api.Delete("orders", othersKey).Answer
		},
		"a webhook with an API key": func(api *harness.Client, i int) harness.Answer {
			return r.sendEvent(api, "/v1/webhooks/generic", fmt.Sprint(r.mark, "-own-", i))
		},
		"a provider's webhook": func(api *harness.Client, i int) harness.Answer {
			return r.sendEvent(harness.NewClient(api.Base, ""), "/v1/t/"+r.Slug+"/webhooks/generic", fmt.Sprint(r.mark, "-", i))
		},
		"a page": func(api *harness.Client, _ int) harness.Answer {
			browser := harness.NewClient(api.Base, "")
			browser.Bulk = true // openapi.json does not describe pages
			return browser.Call(http.MethodGet, "/backoffice/t/"+r.Slug+"/record?scope=orders&key=shared", nil, "Cookie", *r.cookie.Load())
		},
	}
}

func (r *restoredTenant) repeat(ctx context.Context, c *harness.Cluster, name string, call trafficCall) {
	for i := 0; ctxtime.Sleep(ctx, 10*time.Millisecond); i++ {
		progress := r.progress.Load()
		node := c.Nodes[i%len(c.Nodes)]
		a := call(harness.NewClient(node.URL(), r.Key).Following(), i)
		r.checkOwn(name, a.Body)
		switch {
		case a.Outcome == harness.OK:
			progress.served.Store(name, true)
		case a.Status == http.StatusInternalServerError:
			r.t.Errorf("%s of %s: %v", name, r.Slug, a)
		default:
			ctxtime.Sleep(ctx, 200*time.Millisecond)
		}
	}
}

// beginLateClaim returns when the node has authenticated a claim, and asks for its body. The returned function sends the body.
func (r *restoredTenant) beginLateClaim(n *harness.Node) (finish func()) {
	const body = `{"scope":"orders","key":"shared"}`
	const bodyTimeout = 15 * time.Second // of a node
	began := time.Now()
	conn, err := net.Dial("tcp", n.Ports.HTTP)
	assert.Must(r.t, err)
	r.t.Cleanup(func() { conn.Close() })
	assert.Must(r.t, conn.SetDeadline(time.Now().Add(testcluster.Patience)))
	responses := bufio.NewReader(conn)
	receive := func() (status int) {
		resp, err := http.ReadResponse(responses, nil)
		assert.Must(r.t, err)
		defer resp.Body.Close()
		r.checkOwn("a late claim", assert.MustGet(io.ReadAll(resp.Body)))
		return resp.StatusCode
	}

	fmt.Fprintf(conn, "POST /v1/record HTTP/1.1\r\nHost: node\r\nAuthorization: Bearer %s\r\nContent-Type: application/json\r\n"+
		"Content-Length: %d\r\nExpect: 100-continue\r\n\r\n", r.Key, len(body))
	assert.MustEqual(r.t, "status before the body", receive(), http.StatusContinue)
	return func() {
		fmt.Fprint(conn, body)
		status := receive()
		timedOut := status/100 == 4 && time.Since(began) > bodyTimeout
		if !timedOut {
			assert.Equal(r.t, "status of a late claim", status, http.StatusServiceUnavailable)
		}
	}
}

// checkRestored checks that the tenant's clients and deliveries work, and that no other tenant has changed its data.
func (r *restoredTenant) checkRestored(c *harness.Cluster) {
	progress := new(progressSinceRestore)
	r.progress.Store(progress)
	r.signIn(c) // a session does not move to another cluster
	releaseDeliveries(c)
	for name := range r.calls() {
		r.await(name+" succeeds", &progress.served, name)
	}
	for _, id := range r.queued {
		r.await(id+" arrives", &progress.received, id)
	}

	kept := r.must(c, func(api *harness.Client) harness.Answer { return api.Get("orders", r.Slug).Answer })
	assert.Contains(r.t, "the record that other tenants delete", string(kept), r.mark)
	for _, list := range []string{"scopes", "events?limit=200"} {
		var page json.RawMessage
		c.Admin(http.MethodGet, "/v1/admin/tenants/"+r.Slug+"/"+list, nil, &page)
		r.checkOwn(list, page)
	}
}

func (r *restoredTenant) await(what string, set *sync.Map, member any) {
	r.t.Helper()
	testcluster.Eventually(r.t, r.Slug+": "+what, func() bool {
		_, found := set.Load(member)
		return found
	})
}

func (r *restoredTenant) awaitAllEvents(c *harness.Cluster) {
	progress := r.progress.Load()
	for id := range progress.accepted.Range {
		r.await(fmt.Sprint(id, " arrives"), &progress.received, id)
	}
	testcluster.Eventually(r.t, "no event is queued", func() bool {
		time.Sleep(listingPause)
		var page struct{ Events []json.RawMessage }
		c.Admin(http.MethodGet, "/v1/admin/tenants/"+r.Slug+"/events?status=queued", nil, &page)
		return len(page.Events) == 0
	})
}
