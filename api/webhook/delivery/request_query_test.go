package delivery

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/api/webhook/redact"
	"github.com/syllecta/syllecta/internal/assert"
)

func storedWith(q webhook.Query) webhook.Stored {
	s := webhook.Stored{Headers: http.Header{}, Payload: []byte(`{}`), Raw: []byte(`{}`)}
	q.AddTo(s.Headers)
	return s
}

func TestQueryReachesTheDestination(t *testing.T) {
	t.Parallel()
	const text, own = "order=77&Role=admin&%72ole=admin", "role=shop"
	long := "a=" + strings.Repeat("x", maxQueryBytes)
	for _, c := range []struct {
		query                          webhook.Query
		field, inURL, signed, unsigned string
	}{
		{webhook.Query{Text: text, Signed: true}, "query", own + "&order=77", text, ""},
		{webhook.Query{Text: text}, "unsignedQuery", own, "", text},
		{webhook.Query{Text: long, Signed: true}, "query", own, "", ""},
	} {
		for _, raw := range []bool{false, true} {
			d, stored := newDelivery(), storedWith(c.query)
			d.source.Raw, d.source.CallbackURL = raw, d.source.CallbackURL+"?"+own
			stored.Headers.Set(queryHeader, "forged=1")
			for range 2 { // an attempt leaves the event as it is
				r, body := request(t, d, stored)
				mode := fmt.Sprintf("raw %t: ", raw)
				assert.Equal(t, mode+"query of the URL", r.URL.RawQuery, c.inURL)
				assert.Equal(t, mode+queryHeader, r.Header.Get(queryHeader), c.signed)
				assert.Equal(t, mode+unsignedQueryHeader, r.Header.Get(unsignedQueryHeader), c.unsigned)
				if raw {
					continue
				}
				if end := `"` + c.field + `":"` + c.query.Text + `"}`; !strings.HasSuffix(body, end) {
					t.Errorf("body = %s, want it to end with %s", body, end)
				}
				if strings.Contains(body, `":query"`) {
					t.Errorf("body = %s, want no header :query", body)
				}
			}
		}
	}
}

func TestStoredQueryIsRedacted(t *testing.T) {
	t.Parallel()
	got, _ := webhook.SplitQuery(redact.Header(storedWith(webhook.Query{Text: "phone=5550100&order=77"}).Headers))
	if want := "phone=" + redact.Redacted + "&order=77"; got.Text != want {
		t.Errorf("redacted query = %q, want %q", got.Text, want)
	}
}
