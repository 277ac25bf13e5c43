package backoffice_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestEventPages(t *testing.T) {
	t.Parallel()
	n, sealed := apitest.NewSealedNode(t, apitest.Sensitive)
	n.Server.Config.Now = func() time.Time { return time.UnixMilli(n.NowMs) }
	const list = "/backoffice/t/demo/events"
	for _, secret := range []string{n.Key, fakenode.AdminToken} {
		b := apitest.SignedIn(t, n.Server, secret)
		b.Want(b.Send("GET", list, nil), 200, "1 of 6 failed.", "payment.succeeded", "github / ci", "Delivered", "Duplicates", "2 ×", "Live")
		failed := b.Send("GET", list+"?status=delivery_failed&provider=github&event="+n.Events["g1"].ID.String(), nil)
		b.Want(failed, 200, "Attempt 1", "it timed out", "<b>500</b>", "all retries are exhausted", `aria-selected="true"`)
		if strings.Contains(failed.Body.String(), "payment.failed") {
			t.Errorf("the filters do not count: %s", failed.Body)
		}
		shown := b.Send("GET", list+"/"+sealed.ID.String(), nil)
		b.Want(shown, 200, "Received from", "sensitive values are masked", "client_secret", "X-Api-Key")
		for _, canary := range []string{"canary", "4242424242424242"} {
			if strings.Contains(shown.Body.String(), canary) {
				t.Errorf("the page shows %s", canary)
			}
		}
		b.Want(b.Send("GET", list+"?source=off&type=refund.%2A", nil), 200, "No events from off of type refund.* in the last 24 hours.", "Any type")
		b.Want(b.Send("GET", list+"?status=none", nil), 400, "status")
		b.Want(b.Send("GET", list+"/"+n.Foreign.ID.String(), nil), 404, "Not found")
		b.Want(b.Send("GET", list+"?event="+n.Foreign.ID.String(), nil), 404, "Not found")
	}
}

func TestEventPagesWithoutSources(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	b := apitest.SignedIn(t, apitest.NewServer(t, n, nil), key)
	b.Want(b.Send("GET", "/backoffice/t/demo/events", nil), 200, "No events in the last 24 hours.", `/sources/new">Add a source`)
}

// TestNewEventsAreAnnounced: a poll shows the same rows as before, however many events are new.
func TestNewEventsAreAnnounced(t *testing.T) {
	t.Parallel()
	n := apitest.NewEventNode(t)
	b := apitest.SignedIn(t, n.Server, n.Key)
	const list = "/backoffice/t/demo/events"
	b.Want(b.Send("GET", list, nil), 200, "first="+n.Events["i1"].ID.String())
	poll := list + "?first=" + n.Events["i1"].ID.String()
	stripe := n.Directory().Source(1, "src_s")
	added := 0
	for _, c := range []struct {
		more int
		text string
	}{{1, "1 new event<"}, {59, "60 new events<"}, {60, "100 or more new events<"}} {
		for range c.more {
			added++
			n.Accept(stripe, fmt.Sprintf("new%d", added), "new.event")
		}
		for _, part := range []string{"rows", "main"} {
			w := b.Send("GET", poll, nil, "Syllecta-Poll: "+part)
			b.Want(w, http.StatusOK, c.text, "order.created", "payment.failed")
			if strings.Contains(w.Body.String(), "new.event") || strings.Contains(w.Body.String(), "<nav") != (part == "main") {
				t.Errorf("%s after %d new events: %s", part, added, w.Body)
			}
			if again := b.Send("GET", poll, nil, "Syllecta-Poll: "+part, "If-None-Match: "+w.Header().Get("ETag")); again.Code != http.StatusNotModified {
				t.Errorf("%s has not changed, but got %d", part, again.Code)
			}
		}
	}
	open := b.Send("GET", list+"?event="+n.Events["s2"].ID.String(), nil, "Syllecta-Poll: event")
	b.Want(open, 200, "<aside", "Attempt 1 is due")
	n.Apply(fsm.IgnoreEvents{Tenant: 1, Events: []fsm.EventID{n.Events["s2"].ID}})
	b.Want(b.Send("GET", list+"?event="+n.Events["s2"].ID.String(), nil, "Syllecta-Poll: event"), 200, "it will not be delivered")
}

func TestEventActions(t *testing.T) {
	t.Parallel()
	n := apitest.NewEventNode(t)
	b := apitest.SignedIn(t, n.Server, n.Key)
	const list = "/backoffice/t/demo/events"
	statusOf := func(id string) fsm.EventStatus { return n.Machine.Event(1, n.Events[id].ID).Status }
	done := func(w *httptest.ResponseRecorder, to string) {
		t.Helper()
		if w.Code != http.StatusSeeOther || w.Header().Get("Location") != to {
			t.Fatalf("got %d to %q, want %q: %s", w.Code, w.Header().Get("Location"), to, w.Body)
		}
	}
	b.Want(b.Send("GET", list+"?status=delivery_failed", nil), 200, "Replay all 1", "/replays?status=delivery_failed")
	const failed = "/backoffice/t/demo/replays?status=delivery_failed&type=push"
	b.Want(b.Send("GET", failed, nil), 200, "<nav", "Replay 1 failed event?", "Replay 1 event<")
	dialog := b.Send("GET", failed, nil, "HX-Request: true")
	b.Want(dialog, 200, "<dialog", `action="`+strings.ReplaceAll(failed, "&", "&amp;")+`"`)
	if statusOf("g1") != fsm.EventFailed {
		t.Fatal("the question has replayed the event")
	}
	done(b.Send("POST", failed, apitest.HiddenFields(dialog)), list+"?replayed=1&status=delivery_failed&type=push")
	if statusOf("g1") != fsm.EventQueued {
		t.Errorf("the event is %s after the replay", statusOf("g1"))
	}
	b.Want(b.Send("GET", list+"?replayed=1", nil), 200, "1 event is queued for replay.")
	b.Want(b.Send("GET", failed, nil), 200, "Nothing to replay", "There are no matching failed events.")

	s2 := list + "/" + n.Events["s2"].ID.String()
	b.Want(b.Send("GET", s2, nil), 200, "The next attempt is due.")
	n.Report(n.Events["s2"], fsm.Attempt{StatusCode: 500}, fsm.DeliveryRetry)
	b.Want(b.Send("GET", s2, nil), 200, "Deliver now")
	done(b.Send("POST", s2+"/replay", nil), s2+"#outcome")
	b.Want(b.Send("POST", s2+"/replay", nil), 409, "the event is already due", "Request")
	b.Want(b.Send("GET", s2+"/ignore", nil), 200, "Ignore this event?", "as long as its payload is stored")
	done(b.Send("POST", s2+"/ignore?next="+url.QueryEscape(list+"?status=queued"), nil), list+"?status=queued")
	b.Want(b.Send("GET", s2, nil), 200, "it will not be delivered", "Payload expires", "Allow resend")
	b.Want(b.Send("GET", s2+"/forget", nil), 200, "Allow the next resend?")
	b.Want(b.Send("POST", s2+"/forget", nil), 303)
	if w := b.Send("POST", s2+"/replay", nil, "Sec-Fetch-Site: cross-site"); w.Code != http.StatusForbidden {
		t.Errorf("another site's form has the response %d", w.Code)
	}

	reader := apitest.SignedIn(t, n.Server, n.AddKey("key_reader", fsm.ScopeEventsRead, 0))
	shown := reader.Send("GET", list+"?status=held&event="+n.Events["d1"].ID.String(), nil)
	reader.Want(shown, 200, "This requires the webhooks:write permission.", " disabled ")
	if page := shown.Body.String(); strings.Contains(page, "Replay all") || strings.Contains(page, "/ignore") {
		t.Errorf("a key that may only read gets actions: %s", page)
	}
	reader.Want(reader.Send("POST", s2+"/replay", nil), 403, "webhooks:write")
}

func TestFindEvents(t *testing.T) {
	t.Parallel()
	n := apitest.NewEventNode(t)
	stripe := n.Directory().Source(1, "src_s")
	slashed := n.Accept(stripe, "evt_9/a", "payment.succeeded")
	n.Accept(stripe, "evt_99", "payment.succeeded")
	for query, want := range map[string]*fsm.Event{
		"s2": n.Events["s2"], n.Events["g1"].ID.String(): n.Events["g1"], "evt_9": slashed, "evt_9%2Fa": slashed,
		n.Foreign.ID.String(): nil, "evt_": nil, "s": nil, "evt_9%2F": nil,
	} {
		w := apitest.Call(t, n.Server, "GET", "/v1/events?id="+query, "", apitest.AsTenant(n.Key))
		found := strings.Count(w.Body.String(), `"eventId"`)
		apitest.CheckStatus(t, query, w, 200)
		if want == nil {
			assert.Equal(t, query+": events", found, 0)
			continue
		}
		assert.Equal(t, query+": events", found, 1)
		assert.Contains(t, query+": body", w.Body.String(), want.ID.String())
	}
	b := apitest.SignedIn(t, n.Server, n.Key)
	b.Want(b.Send("GET", "/backoffice/t/demo/events?id=evt_9", nil), 200, slashed.ID.String(), `value="evt_9"`)
	b.Want(b.Send("GET", "/backoffice/t/demo/events?id=evt_8", nil), 200, "No event ID starts with evt_8", "No events found.")
	b.Want(b.Send("GET", "/backoffice/t/demo/events?id=evt_9+", nil), 200, "<small>evt_9/a</small>", "<small>evt_99</small>")
}

func TestEventHistogram(t *testing.T) {
	t.Parallel()
	n := apitest.NewEventNode(t)
	w := apitest.Call(t, n.Server, "GET", "/v1/events?limit=1&from=2026-11-20T12:00:00Z&to=2026-11-20T12:00:06Z&buckets=3", "", apitest.AsTenant(n.Key))
	const want = `"histogram":{"from":"2026-11-20T12:00:00.000Z","bucketSeconds":2,"buckets":[` +
		`{"queued":0,"processed":1,"delivery_failed":0,"held":0,"ignored":0},{"queued":1,"processed":0,"delivery_failed":1,"held":0,"ignored":0},` +
		`{"queued":0,"processed":0,"delivery_failed":0,"held":1,"ignored":1}]}`
	apitest.CheckStatus(t, "GET /v1/events", w, 200)
	assert.Contains(t, "body", w.Body.String(), want, `"cached":2`)
	for _, query := range []string{"buckets=3", "buckets=101&from=2026-11-20", "buckets=3&from=2026-11-20&counts=false"} {
		apitest.WantProblem(t, apitest.Call(t, n.Server, "GET", "/v1/events?"+query, "", apitest.AsTenant(n.Key)), problem.InvalidField)
	}
	b := apitest.SignedIn(t, n.Server, n.Key)
	for _, last := range []string{"hour", "", "week", "month"} {
		b.Want(b.Send("GET", "/backoffice/t/demo/events?last="+last, nil), 200, `class="hours"`, `class="fail"`, "1 failed", ">now<")
	}
}
