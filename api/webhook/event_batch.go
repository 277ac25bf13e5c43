package webhook

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"
)

// maxBatchHeaderBytes limits the total size of the headers that are stored for one request. The total grows with the number
// of events in the request, because each event stores its own copy of the headers.
const maxBatchHeaderBytes = 2 << 20

// maxBatchQueryBytes is the same kind of limit for the stored copies of the request's query string. It is higher, because a
// destination is more likely to need the query than a header.
const maxBatchQueryBytes = 8 << 20

// Envelope returns the bytes to put before and after an event's payload, in order to make a batch that contains only that
// event. body is the provider's original batch.
func Envelope(provider string, body []byte) (head, tail []byte) {
	if provider == "meta" || provider == "msgraph" { // their payloads are batches of one event already
		return []byte{}, nil
	}
	if provider != "adyen" {
		return []byte("["), []byte("]")
	}
	head = []byte("{")
	// Only the field "live" is copied: other fields are not signed, and may have any size.
	if o, err := parseObject(toUTF8(body)); err == nil {
		if live := o.scalar("live"); live == "true" || live == "false" {
			head = slices.Concat(head, []byte(`"live":`), o["live"], []byte(","))
		}
	}
	return append(head, `"notificationItems":[{"NotificationRequestItem":`...), []byte("}]}")
}

// bodyHeaders are the name prefixes of headers that sign or hash the body of a batch.
var bodyHeaders = []string{
	sendgridSignature, sendgridTimestamp, "X-Hubspot-Signature", "X-Hubspot-Request-Timestamp", "Hmacsignature", "X-Hub-Signature",
	"Content-Md5", "Content-Digest", "Repr-Digest", "Digest",
}

func isBodyHeader(name string) bool {
	return slices.ContainsFunc(bodyHeaders, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// BatchHeaders returns the headers to store with each event of a request. It leaves the longest headers out, until the
// copies for all events together fit into maxBatchHeaderBytes.
//
// The parameter `raw` says that the source delivers the provider's own bytes and headers. Each event of a batch is then
// delivered in a separate body. The headers that sign or hash the original body would not match it, so they are left out
// too.
func BatchHeaders(h http.Header, events int, raw bool) http.Header {
	if events < 2 {
		return h
	}
	size := func(name string) (n int) {
		for _, value := range h[name] {
			n += len(name) + len(value) + 2 // the encoding stores both lengths
		}
		return n
	}

	kept := http.Header{}
	for _, name := range []string{signedQueryName, unsignedQueryName} { // a destination may need the query to route the event
		if n := size(name); n > 0 && n <= maxBatchQueryBytes/events {
			kept[name] = h[name]
		}
	}

	shortestFirst := slices.SortedFunc(maps.Keys(h), func(a, b string) int { return cmp.Or(size(a)-size(b), cmp.Compare(a, b)) })
	bytesLeft := maxBatchHeaderBytes / events
	for _, name := range shortestFirst {
		describesOtherBody := raw && isBodyHeader(name)
		if kept[name] != nil || describesOtherBody {
			continue
		}
		bytesLeft -= size(name)
		if bytesLeft < 0 {
			break
		}
		kept[name] = h[name]
	}
	return kept
}
