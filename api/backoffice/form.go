package backoffice

import (
	"errors"
	"io"
	"mime"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/fairshare"
	"github.com/syllecta/syllecta/internal/words"
)

const (
	// maxFormBytes bounds the body of a form.
	maxFormBytes = 64 << 10
	// maxResultFormBytes bounds a form with a result, which has up to 1 MiB. A browser sends a line break as %0D%0A.
	maxResultFormBytes = 6<<20 + maxFormBytes
	// largeForms is how many forms above maxFormBytes a node holds at a time.
	largeForms = 8

	formType = "application/x-www-form-urlencoded"
)

// formPlaces are the places for large forms. Tenants take them by the rule of fairshare, which always leaves one free. The admin may
// take any free place.
type formPlaces struct {
	mu       sync.Mutex
	taken    int64
	byTenant fairshare.Held[string] // by Caller.Tenant, which is empty for the admin
}

func (p *formPlaces) take(tenant string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if free := largeForms - p.taken; tenant == "" && free > 0 {
		p.byTenant.Add(tenant, 1)
	} else if !p.byTenant.Take(tenant, 1, free) {
		return false
	}
	p.taken++
	return true
}

func (p *formPlaces) free(tenant string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.taken--
	p.byTenant.Add(tenant, -1)
}

// badForm refuses a form as a whole.
func badForm(status int, why string) error {
	return &client.Error{Problem: types.Problem{
		Status: status, Code: "invalid_form", Title: "This form was not accepted.", Detail: why + " Nothing was changed.",
	}}
}

// readForm reads a posted form. After an error the request has no fields, so a page must not act on it. Call done when the page
// has acted.
func (v *visit) readForm() (done func(), err error) {
	r, done := v.r, func() {}
	if r.Method != http.MethodPost {
		r.Body = http.NoBody // FormValue would read a multipart body of any size
		return done, nil
	}
	r.PostForm = url.Values{} // keeps net/http from reading the body, which drops errors
	limit := int64(maxFormBytes)
	if v.row.result && v.session != nil && (r.ContentLength < 0 || r.ContentLength > limit) {
		if _, err := v.api.Whoami(v.as(v.session)); err != nil { // a session that has ended gets no place
			return done, err
		}
		if !v.b.large.take(v.session.Tenant) {
			return done, badForm(http.StatusServiceUnavailable, "This node is reading too many large forms. Send it again.")
		}
		limit, done = maxResultFormBytes, func() { v.b.large.free(v.session.Tenant) }
	}
	body, err := io.ReadAll(http.MaxBytesReader(v.w, r.Body, limit))
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return done, badForm(http.StatusRequestEntityTooLarge, "It is larger than "+words.Number(limit)+" bytes. Go back and shorten it.")
	}
	if err != nil || int64(len(body)) < r.ContentLength {
		return done, badForm(http.StatusBadRequest, "It broke off before its end. Send it again.")
	}
	if !sentAsForm(r.Header, len(body) == 0) {
		return done, badForm(http.StatusUnsupportedMediaType, "It must be sent as "+formType+", in UTF-8 and not compressed.")
	}
	if _, err := url.ParseQuery(r.URL.RawQuery); err != nil { // a filter that is dropped would select more
		return done, badForm(http.StatusBadRequest, "Its address is malformed: "+err.Error()+".")
	}
	form, err := parseForm(string(body))
	if err != nil {
		return done, badForm(http.StatusBadRequest, "It is malformed: "+err.Error()+".")
	}
	r.PostForm = form
	return done, nil
}

// sentAsForm reports whether the headers are those of a form. An empty body needs no media type.
func sentAsForm(h http.Header, empty bool) bool {
	if h.Get("Content-Type") == "" {
		return empty
	}
	mediaType, params, err := mime.ParseMediaType(h.Get("Content-Type"))
	absentOr := func(value, want string) bool { return value == "" || strings.EqualFold(value, want) }
	return err == nil && mediaType == formType && absentOr(params["charset"], "utf-8") && absentOr(h.Get("Content-Encoding"), "identity")
}

// parseForm is stricter than url.ParseQuery, which takes nearly any text for the name of an empty field.
func parseForm(body string) (url.Values, error) {
	for field := range strings.SplitSeq(body, "&") {
		if field != "" && !strings.Contains(field, "=") {
			return nil, errors.New("a field has no =")
		}
	}
	if text, err := url.QueryUnescape(body); err == nil && !utf8.ValidString(text) {
		return nil, errors.New("its text is not UTF-8")
	}
	return url.ParseQuery(body)
}

// need refuses a form that lacks one of the fields. A browser sends empty fields, too, so an absent one was lost and is not empty.
func (v *visit) need(names ...string) error {
	for _, name := range names {
		if !v.r.PostForm.Has(name) {
			return badForm(http.StatusBadRequest, "It lacks the field "+name+". Open the page again.")
		}
	}
	return nil
}
