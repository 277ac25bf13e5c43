package webhook

import (
	"errors"
	"net/http"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// HeaderNamedBy returns the header that a filter's field or an order key names, as in "header:X-Shopify-Shop-Domain". ok is
// false for a JSON Pointer, which always begins with a slash.
func HeaderNamedBy(field string) (name string, ok bool) { return strings.CutPrefix(field, "header:") }

// CheckHeaderName returns an error unless an event can have a header of that name.
func CheckHeaderName(name string) error {
	if !httpguts.ValidHeaderFieldName(name) {
		return errors.New("must contain a valid header name, such as X-Shopify-Shop-Domain")
	}
	if kept := KeptHeaders(http.Header{http.CanonicalHeaderKey(name): {"any"}}); len(kept) == 0 {
		return errors.New("refers to a header that is never stored")
	}
	return nil
}
