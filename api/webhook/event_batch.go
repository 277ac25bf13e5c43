package webhook

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"
)

// maxBatchHeaderBytes bounds the headers that all events of a request store together, because each has its own copy.
const maxBatchHeaderBytes = 2 << 20

// maxBatchQueryBytes is the same for the query, which a destination is more likely to need.
const maxBatchQueryBytes = 8 << 20

// Envelope returns what stands before and after an event's payload in a batch of that event alone. body is the provider's batch.
func Envelope(provider string, body []byte) (head, tail []byte) {
	if provider == "meta" || provider == "msgraph" { // their payloads are such batches
		return []byte{}, nil
	}
	if provider != "adyen" {
		return []byte("["), []byte("]")
	}
	head = []byte("{")
	// Only live is copied: other fields are not signed, and may have any size.
	if o, err := parseObject(toUTF8(body)); err == nil && (o.scalar("live") == "true" || o.scalar("live") == "false") {
		head = slices.Concat(head, []byte(`"live":`), o["live"], []byte(","))
	}
	return append(head, `"notificationItems":[{"NotificationRequestItem":`...), []byte("}]}")
}

// bodyHeaders are the beginnings of the names of headers that sign or hash the body of a batch.
var bodyHeaders = []string{
	sendgridSignature, sendgridTimestamp, "X-Hubspot-Signature", "X-Hubspot-Request-Timestamp", "Hmacsignature", "X-Hub-Signature",
	"Content-Md5", "Content-Digest", "Repr-Digest", "Digest",
}

// BatchHeaders returns the headers that each event of a request stores. With raw, an event of several gets a body of its own, so
// the headers about the request's body are left out. So are the longest ones, while all copies exceed maxBatchHeaderBytes.
func BatchHeaders(h http.Header, events int, raw bool) http.Header {
	if events < 2 {
		return h
	}
	size := func(name string) (n int) {
		for _, value := range h[name] {
			n += len(name) + len(value) + 2 // and their lengths
		}
		return n
	}
	shortestFirst := slices.SortedFunc(maps.Keys(h), func(a, b string) int { return cmp.Or(size(a)-size(b), cmp.Compare(a, b)) })
	kept, room := http.Header{}, maxBatchHeaderBytes/events
	for _, name := range []string{signedQueryName, unsignedQueryName} { // a destination may need it to place the event
		if n := size(name); n > 0 && n <= maxBatchQueryBytes/events {
			kept[name] = h[name]
		}
	}
	for _, name := range shortestFirst {
		if kept[name] != nil || raw && slices.ContainsFunc(bodyHeaders, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			continue
		}
		if room -= size(name); room < 0 {
			break
		}
		kept[name] = h[name]
	}
	return kept
}
