package backoffice_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/internal/assert"
)

// pageOfText returns the page of an event whose body is not JSON.
func pageOfText(t *testing.T, body string, headers http.Header) string {
	t.Helper()
	n, e := apitest.NewSealedNode(t, webhook.Stored{Headers: headers, Payload: assert.MustGet(json.Marshal(body)), Raw: []byte(body)})
	b := apitest.SignedIn(t, n.Server, n.Key)
	w := b.Send("GET", eventsPage+"/"+e.ID.String(), nil)
	b.Want(w, 200)
	return w.Body.String()
}

func TestTextPayloadIsShownAsLines(t *testing.T) {
	t.Parallel()
	page := pageOfText(t, "<order>\r\n  <password>canary</password>\r\n  <pre><script>alert(1)</script></pre>\r\n</order>", nil)
	assert.Contains(t, "the page", page, "&lt;order&gt;\n  &lt;password&gt;", "sensitive values are masked")
	assert.Contains(t, "the page", page, "\n  &lt;pre&gt;&lt;script&gt;alert(1)&lt;/script&gt;&lt;/pre&gt;\n&lt;/order&gt;\n</pre>")
	assert.Lacks(t, "the page", page, "canary")
	assert.Lacks(t, "the page", page, "truncated")

	assert.Contains(t, "the page of a long text", pageOfText(t, strings.Repeat("a\n", 10_000), nil), "The payload is truncated.")
}

func TestHeadersAreCounted(t *testing.T) {
	t.Parallel()
	assert.Contains(t, "the page", pageOfText(t, "a", http.Header{"X-A": {"1"}}), ">1 header<")
	assert.Contains(t, "the page", pageOfText(t, "a", http.Header{"X-A": {"1"}, "X-B": {"2"}}), ">2 headers<")
}
