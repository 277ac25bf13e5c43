package webhook

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// Request is an HTTP request as it arrived. Do not trust any of it before Accept.
type Request struct {
	Method string
	// URL is the URL that the provider was told to call, with scheme, host, path and query. It may differ from the URL of
	// the request that arrived, because a proxy may have changed that.
	URL string
	// Header has canonical names, as in net/http.
	Header http.Header
	// Body is the unchanged body. Payloads are slices of it, so it must not be changed later.
	Body []byte
	// ReceivedAt is when the request arrived. The timestamps that providers sign are compared with it.
	ReceivedAt time.Time
	// Raw says that Body is delivered to the destination unchanged. Body may then contain any bytes.
	Raw bool

	ctx        context.Context // may be nil
	admitBatch func()          // may be nil
	oneEvent   bool            // reading stops with errSeveralEvents at the second event of a batch
}

// WithContext returns a copy of the request that has ctx. When ctx ends, Accept stops working on that request and returns
// ctx's error.
func (r Request) WithContext(ctx context.Context) Request {
	r.ctx = ctx
	return r
}

// WithBatchLimit returns a copy of the request for which Accept calls admit before it goes on with each event of a large, verified
// batch. The events of a batch can need a hundred times the memory of its body, so admit may wait, until the request's context ends.
func (r Request) WithBatchLimit(admit func()) Request {
	r.admitBatch = admit
	return r
}

func (r Request) context() context.Context { return cmp.Or(r.ctx, context.Background()) }

// header returns the value of a header that occurs exactly once, otherwise "". A repeated header is ambiguous, so it counts
// as missing.
func (r Request) header(name string) string {
	values := r.Header.Values(name)
	if len(values) != 1 {
		return ""
	}
	return values[0]
}

// has reports whether the request has a header.
func (r Request) has(name string) bool { return len(r.Header.Values(name)) > 0 }

// query returns everything after the URL's first question mark, unparsed.
func (r Request) query() string {
	_, query, _ := strings.Cut(r.URL, "?")
	return query
}

// queryValues returns the values of the query parameter with the given name. It works even if other parts of the query are
// not valid form encoding.
func (r Request) queryValues(name string) (values []string) {
	for pair := range strings.SplitSeq(r.query(), "&") {
		key, value, _ := strings.Cut(pair, "=")
		if key, err := url.QueryUnescape(key); err != nil || key != name {
			continue
		}
		if value, err := url.QueryUnescape(value); err == nil {
			values = append(values, value)
		}
	}
	return values
}

// parameter returns the value of a query parameter that occurs exactly once, otherwise "".
func (r Request) parameter(name string) string {
	values := r.queryValues(name)
	if len(values) != 1 {
		return ""
	}
	return values[0]
}

// isForm reports whether Content-Type says that the body is an HTML form.
func (r Request) isForm() bool {
	mediaType, _, _ := strings.Cut(r.header("Content-Type"), ";")
	return strings.EqualFold(strings.TrimSpace(mediaType), "application/x-www-form-urlencoded")
}

// beforeQuery returns a URL without its query.
func beforeQuery(u string) string {
	base, _, _ := strings.Cut(u, "?")
	return base
}

// portVariants returns the URLs that a provider may have signed, because a proxy in front of us may have added or removed
// the port. The first variant is u itself. If u has a port, the second variant lacks it. Otherwise the second variant has
// the default port of u's scheme.
func portVariants(u string) []string {
	variants := []string{u}
	parsed, err := url.Parse(u)
	if err != nil || parsed.Host == "" {
		return variants
	}
	scheme, rest, _ := strings.Cut(u, "://")
	end := strings.IndexAny(rest, "/?#")
	if end < 0 {
		end = len(rest)
	}
	authority := rest[:end]
	tail := rest[end:]
	if port := parsed.Port(); port != "" {
		return append(variants, scheme+"://"+strings.TrimSuffix(authority, ":"+port)+tail)
	}
	switch parsed.Scheme {
	case "https":
		return append(variants, scheme+"://"+authority+":443"+tail)
	case "http":
		return append(variants, scheme+"://"+authority+":80"+tail)
	}
	return variants
}
