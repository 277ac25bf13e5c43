package backoffice

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// TestNoRouteActsOnABadForm goes through the table of pages, so it covers each form that is added.
func TestNoRouteActsOnABadForm(t *testing.T) {
	t.Parallel()
	b, err := New(Config{API: http.NotFoundHandler(), ClusterID: func() string { return "" }, Key: func(s string) []byte { return []byte(s) }, Now: time.Now})
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range pages {
		if !strings.HasPrefix(row.pattern, "POST ") {
			continue
		}
		row.open, row.show = true, func(context.Context, *visit) (page, error) { return noContent{}, nil }
		good := strings.Join(strings.Fields(row.fields+" last=x"), "=x&")
		for _, c := range []struct {
			query, body, header string
			lost                int64
			status              int
			says                string
		}{
			{body: good, status: 204},
			{body: good, header: "Content-Type: " + formType + ";charset=UTF-8", status: 204},
			{body: good + strings.Repeat("x", 70_000), status: 413, says: "larger than 65,536 bytes"},
			{body: good, lost: 1, status: 400, says: "was interrupted"},
			{body: good + "%2", status: 400, says: "malformed"},
			{body: good + ";b=c", status: 400, says: "malformed"},
			{body: good + "%ff", status: 400, says: "not valid UTF-8"},
			{body: `{"a":1}`, status: 400, says: "malformed"},
			{body: good, query: "type=%zz", status: 400, says: "URL is malformed"},
			{body: good, header: "Content-Type: application/json", status: 415, says: formType},
			{body: good, header: "Content-Type: multipart/form-data; boundary=x", status: 415, says: formType},
			{body: good, header: "Content-Type: " + formType + "; charset=utf-16", status: 415, says: formType},
			{body: good, header: "Content-Type: ", status: 415, says: formType},
			{body: good, header: "Content-Encoding: gzip", status: 415, says: "not compressed"},
		} {
			r, w := httptest.NewRequest("POST", "/?"+c.query, strings.NewReader(c.body)), httptest.NewRecorder()
			r.ContentLength += c.lost
			r.Header.Set("Content-Type", formType)
			if name, value, ok := strings.Cut(c.header, ": "); ok {
				r.Header.Set(name, value)
			}
			if b.handler(&row).ServeHTTP(w, r); w.Code != c.status || !strings.Contains(w.Body.String(), c.says) {
				t.Errorf("%s, %.40q, %q: got %d %s, want %d %s", row.pattern, c.body, c.header, w.Code, w.Body, c.status, c.says)
			}
		}
	}
}
