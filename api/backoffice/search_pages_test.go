package backoffice_test

import (
	"context"
	"encoding/json"
	"fmt"
	"html"
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestListRecordsInAnyState(t *testing.T) {
	t.Parallel()
	n := apitest.NewSearchedNode(t)
	for query, want := range map[string]string{
		"key=order-2001":                 "labels/order-2001 mails/order-2001 orders/order-2001",
		"key=order-2001&limit=1":         "labels/order-2001 orders/order-2001 mails/order-2001",
		"key=order-2001&scope=mails":     "mails/order-2001",
		"key=order-200":                  "",
		"key=order-2001+":                "",
		"idempotencyKey=order-2001":      "http/" + apitest.StoredByMiddleware,
		"prefix=order-2001&scope=orders": "orders/order-2001 orders/order-20011",
		"scope=orders&limit=1":           "orders/order-2001 orders/order-20011 orders/order-2002",
	} {
		var names []string
		for cursor, more := "", true; more; {
			var page types.LockList
			w := apitest.Call(t, n.Server, "GET", "/v1/records?state=any&"+query+cursor, "", apitest.AsTenant(n.Key))
			if err := json.Unmarshal(w.Body.Bytes(), &page); err != nil || w.Code != 200 {
				t.Fatalf("%s: %d %s", query, w.Code, w.Body)
			}
			for _, l := range page.Records {
				names = append(names, l.Scope+"/"+l.Key)
			}
			for _, r := range page.Completed {
				names = append(names, r.Scope+"/"+r.Key)
			}
			cursor, more = "&cursor="+page.Cursor, page.Cursor != ""
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%s: %q, want %q", query, got, want)
		}
	}
	for _, query := range []string{"key=a&prefix=a", "key=a&idempotencyKey=a", "prefix=a&idempotencyKey=a", "state=any&cursor=1"} {
		if w := apitest.Call(t, n.Server, "GET", "/v1/records?"+query, "", apitest.AsTenant(n.Key)); w.Code != 400 {
			t.Errorf("%s: %d %s", query, w.Code, w.Body)
		}
	}
}

func TestSearchPage(t *testing.T) {
	t.Parallel()
	n := apitest.NewSearchedNode(t)
	const search, records, record = apitest.DemoPage + "/search?q=", apitest.DemoPage + "/records?", apitest.DemoPage + "/record?"
	for _, secret := range []string{n.Key, fakenode.AdminToken} {
		b := apitest.SignedIn(t, n.Server, secret)
		for target, want := range map[string][]string{
			search + "order-2001": {"5 records and 1 event found.", "In progress", "Lapsed</span>", "Completed", "May have run twice", "worker-2",
				">order-20011<", apitest.StoredByMiddleware, "<small>order-2001-cancel</small>", `action="/backoffice/t/demo/search"`},
			search + "order-2001&scope=mails":       {"1 record and 1 event found."},
			search + "order-2001+":                  {"order-2001␣", `search?q=order-2001">Search for order-2001<`},
			search + "%E2%80%8Border-2001%09":       {"‹U&#43;200B›order-2001‹U&#43;0009›", ">Search for order-2001<"},
			search + "+":                            {"Nothing found."},
			search + "%3Cb%3E":                      {"Nothing found.", "&lt;b&gt;", "specify the scope"},
			search + strings.Repeat("k", 513):       {"limited to 512 bytes"},
			search:                                  {"Enter a key"},
			record + "scope=orders&key=order-2001":  {"May have run twice.", "<dt>Last lock held by</dt><dd>worker-2</dd>", "<dd>1099511627779</dd>"},
			record + "scope=orders&key=order-20011": {"No lock was taken over,"},
			record + "scope=orders&key=order-2002":  {"It is unknown whether the work ran twice"},
			record + "scope=mails&key=order-2001":   {"<dt>Started by</dt><dd>mailer</dd>", "<dd>1099511627778</dd>"},
			records + "scope=mails":                 {">1099511627778</td>"},
			record + "scope=labels&key=order-2001":  {"<dt>Held by</dt><dd>printer</dd>"},
			record + "scope=orders&key=order-2001+": {"order-2001␣</h2>", "Not found</span>", ">Search for order-2001<"},
			records + "state=scopes":                {"?scope=http&amp;state=any", "?scope=orders&amp;state=any"},
			records + "state=any&prefix=x+":         {"with the key prefix <code>x␣</code>"},
		} {
			b.Want(b.Send("GET", target, nil), 200, want...)
		}
	}
	b := apitest.SignedIn(t, n.Server, n.AddKey("key_r", fsm.ScopeRecordsRead, 0))
	b.Want(b.Send("GET", search+"order-2001", nil), 200, "5 records found.", "<code>events:read</code>")
	b = apitest.SignedIn(t, n.Server, n.AddKey("key_e", fsm.ScopeEventsRead, 0))
	b.Want(b.Send("GET", search+"order-2001", nil), 200, "1 event found.", "<code>records:read</code>")
}

// TestBrowseRecordsPage follows the links to the next rows until it has seen each record once.
func TestBrowseRecordsPage(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	const saved = 130
	for i := range saved {
		apitest.Call(t, s, "PUT", "/v1/record", fmt.Sprintf(`{"scope":"orders","key":"order-%d","body":1}`, i), apitest.AsTenant(key))
	}
	b := apitest.SignedIn(t, s, key)
	next, row := regexp.MustCompile(`href="([^"]+)">(?:Next page|Load more)<`), regexp.MustCompile(`>(order-\d+)</a>`)
	for page, query := range map[string]string{"records": "?state=completed&scope=orders&prefix=order-", "search": "?q=order-"} {
		seen, rows := make(map[string]bool), 0
		for query != "" {
			body := b.Send("GET", "/backoffice/t/demo/"+page+query, nil).Body.String()
			for _, m := range row.FindAllStringSubmatch(body, -1) {
				seen[m[1]] = true
				rows++
			}
			query = ""
			if m := next.FindStringSubmatch(body); m != nil {
				query = html.UnescapeString(m[1])
			}
		}
		if len(seen) != saved || rows != saved {
			t.Errorf("%s: %d records in %d rows, want %d", page, len(seen), rows, saved)
		}
	}
}

// partialEvents is a node on which too many events have any prefix.
type partialEvents struct{ *fakenode.Node }

func (partialEvents) ListEvents(context.Context, fsm.EventQuery) (fsm.EventPage, error) {
	return fsm.EventPage{Partial: true}, nil
}

func TestEventsPageAdmitsAPartialSearch(t *testing.T) {
	t.Parallel()
	n := apitest.NewEventNode(t)
	n.Server.Attach(partialEvents{n.Node})
	b := apitest.SignedIn(t, n.Server, n.Key)
	b.Want(b.Send("GET", "/backoffice/t/demo/events?id=evt_3", nil), 200, "some were not searched")
}

func TestEventsByTheStartOfTheirID(t *testing.T) {
	t.Parallel()
	n := apitest.NewSearchedNode(t)
	ours := n.Events["g1"].ID.String()
	for prefix, want := range map[string]int{
		"order-2001": 1, "order-2001-cancel": 1, "order-2001-cancelled": 0, "rder": 0, ours: 1, ours[:20]: 1, ours + "0": 0, "evt_Z": 0,
		"evt_0": len(n.Events) + 1, n.Foreign.ID.String()[:20]: 0,
	} {
		w := apitest.Call(t, n.Server, "GET", "/v1/events?idPrefix="+prefix, "", apitest.AsTenant(n.Key))
		if got := strings.Count(w.Body.String(), `"eventId"`); w.Code != 200 || got != want {
			t.Errorf("%s: %d with %d events, want %d", prefix, w.Code, got, want)
		}
	}
}

func TestRunningSearchAsksForASignIn(t *testing.T) {
	t.Parallel()
	n := apitest.NewSearchedNode(t)
	b := apitest.SignedIn(t, n.Server, n.Key)
	b.Cookie = ""
	w := b.Send("GET", apitest.DemoPage+"/search?q=a&in=payloads&cursor=s.2", nil, "Syllecta-Poll: payloads", "HX-Request: true")
	b.Want(w, 403, `id="signed-out"`)
}

func TestInvalidCursorNamesTheFieldOfTheList(t *testing.T) {
	t.Parallel()
	n := apitest.NewSearchedNode(t)
	w := apitest.Call(t, n.Server, "GET", "/v1/records?state=any&cursor=1", "", apitest.AsTenant(n.Key))
	if want := "use the cursor of a list"; !strings.Contains(w.Body.String(), want) {
		t.Errorf("got %s, want the advice %q", w.Body, want)
	}
}

func TestSearchWithoutMatchesSaysWhereCaseMatters(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	sendWebhook(t, g, "evt_abc")
	b := apitest.SignedIn(t, g.Server, g.Key)
	const search = apitest.DemoPage + "/search?q="
	b.Want(b.Send("GET", search+"none", nil), 200, "Keys and event IDs are case-sensitive, but text in payloads and headers is not.")

	page := b.Send("GET", search+"EVT_ABC", nil)
	b.Want(page, 200, "1 event found.", "Events with this text in the payload")
	assert.Equal(t, "found by its ID", strings.Contains(page.Body.String(), "Events with this ID prefix"), false)
}
