package delivery

import (
	"net/http"

	"github.com/syllecta/syllecta/api/webhook"
)

const (
	queryHeader         = "Syllecta-Query"
	unsignedQueryHeader = "Syllecta-Unsigned-Query"

	// maxQueryBytes limits a query in the URL and in a header, so that it cannot make a server refuse the delivery.
	maxQueryBytes = 4 << 10
)

// addQuery passes on the query string of the URL that the provider called. It puts the query in a header of the request to
// the destination. If the provider has signed the query, addQuery also adds it to the destination's URL. An unsigned query
// stays out of the URL, because there it would look like the parameters that the destination's owner has configured.
func addQuery(r *http.Request, q webhook.Query) {
	switch {
	case q.Text == "" || len(q.Text) > maxQueryBytes:
	case q.Signed:
		r.Header.Set(queryHeader, q.Text)
		r.URL.RawQuery = q.After(r.URL.RawQuery)
	default:
		r.Header.Set(unsignedQueryHeader, q.Text)
	}
}

// urlWithQuery returns the URL that an attempt calls.
func (d delivery) urlWithQuery(stored http.Header) string {
	r, err := http.NewRequest(http.MethodPost, d.source.CallbackURL, nil)
	if err != nil {
		return d.source.CallbackURL
	}
	query, _ := webhook.SplitQuery(stored)
	addQuery(r, query)
	return r.URL.String()
}
