package idempotency

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	gohash "hash"
	"io"
	"net/http"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	// openingBytes is how much of the canonical body names a request that is still running. It is well below fingerprintBytes,
	// because boundaries of different lengths leave different amounts of the first MiB.
	openingBytes = 512 << 10
	maxJSONDepth = 64
)

// parameter finds the parameters of a Content-Type. Package mime refuses bare boundaries that the other languages take, such as a=b.
var parameter = regexp.MustCompile(`;\s*([^\s;=]+)\s*=\s*(?:"([^"]*)"|([^\s;]*))`)

// canonical hashes the form of a request that stays the same when the customer's library encodes it again.
// docs/internals/clients.md defines that form for all languages.
type canonical struct {
	opening string
	whole   gohash.Hash
	// delimiter is "--" and the boundary of a multipart body. pending may be the beginning of one.
	delimiter, pending []byte
}

// sorting has a slot for each large body that is being sorted, which takes several times its size. The work needs only a
// processor, so more slots would make no request faster.
var sorting = make(chan struct{}, runtime.GOMAXPROCS(0))

const largeBodyBytes = 64 << 10

// newCanonical takes what peekBody has read. The caller writes the rest of the body.
func newCanonical(r *http.Request, head []byte) *canonical {
	if len(head) > largeBodyBytes {
		sorting <- struct{}{}
		defer func() { <-sorting }()
	}
	c := &canonical{whole: sha256.New()}
	contentType := r.Header.Get("Content-Type")
	media, _, _ := strings.Cut(contentType, ";")
	media = strings.ToLower(strings.TrimSpace(media))
	short := len(head) <= fingerprintBytes
	body, rest := head[:min(len(head), fingerprintBytes)], head[min(len(head), fingerprintBytes):]
	switch {
	case media == "application/json" || strings.HasSuffix(media, "+json"):
		if contentType = media; short {
			body = sortJSON(body)
		}
	case media == "application/x-www-form-urlencoded":
		if contentType = media; short {
			body = sortPairs(body)
		}
	case strings.HasPrefix(media, "multipart/") && boundary(contentType) != "":
		c.delimiter, contentType = []byte("--"+boundary(contentType)), media
		body = c.mask(body)
	}
	path, query := rawTarget(r)
	lines := r.Method + "\n" + strings.TrimRight(path, "/") + "\n" + string(sortPairs([]byte(query))) + "\n" + contentType + "\n"
	io.WriteString(c.whole, lines)
	if len(body) >= openingBytes {
		c.whole.Write(body[:openingBytes])
		c.opening, body = hex.EncodeToString(c.whole.Sum(nil)), body[openingBytes:]
	} else {
		c.opening = hash(lines + string(slices.Concat(body, c.pending)[:min(len(body)+len(c.pending), openingBytes)]))
	}
	c.whole.Write(body)
	c.write(rest)
	return c
}

func (c *canonical) write(b []byte) { c.whole.Write(c.mask(b)) }

// sum ends the body.
func (c *canonical) sum() string {
	c.whole.Write(c.pending)
	c.pending = nil
	return hex.EncodeToString(c.whole.Sum(nil))
}

// mask replaces the delimiters in the next part of the body, and holds back what may be the beginning of one.
func (c *canonical) mask(b []byte) (masked []byte) {
	if c.delimiter == nil {
		return b
	}
	b = append(c.pending, b...)
	for {
		before, after, found := bytes.Cut(b, c.delimiter)
		if !found {
			break
		}
		masked, b = append(append(masked, before...), "--\x00"...), after
	}
	sure := max(0, len(b)-len(c.delimiter)+1)
	c.pending = bytes.Clone(b[sure:])
	return append(masked, b[:sure]...)
}

func boundary(contentType string) string {
	for _, p := range parameter.FindAllStringSubmatch(contentType, -1) {
		if strings.EqualFold(p[1], "boundary") {
			return p[2] + p[3]
		}
	}
	return ""
}

// sortPairs sorts a query or a form by name. Values of one name keep their order, since they are a list.
func sortPairs(text []byte) []byte {
	// A form of 1 MiB can have a million pairs. Those without a name come first, and need no sorting.
	type name struct{ start, end uint32 }
	ampersand, count := []byte("&"), 0
	for pair := range bytes.SplitSeq(text, ampersand) {
		if len(pair) > 0 && pair[0] != '=' {
			count++
		}
	}
	names, sorted, start := make([]name, 0, count), make([]byte, 0, len(text)+1), 0
	for pair := range bytes.SplitSeq(text, ampersand) {
		if before, _, _ := bytes.Cut(pair, []byte("=")); len(before) > 0 {
			names = append(names, name{uint32(start), uint32(start + len(before))})
		} else {
			sorted = append(append(sorted, pair...), '&')
		}
		start += len(pair) + 1
	}
	slices.SortFunc(names, func(a, b name) int {
		return cmp.Or(bytes.Compare(text[a.start:a.end], text[b.start:b.end]), cmp.Compare(a.start, b.start))
	})
	for _, n := range names {
		pair, _, _ := bytes.Cut(text[n.start:], ampersand)
		sorted = append(append(sorted, pair...), '&')
	}
	return sorted[:len(text)]
}

// sortJSON removes whitespace and sorts the fields of objects. It decodes nothing, because that would round numbers.
// Text that is invalid or too deep stays as it is.
func sortJSON(text []byte) []byte {
	var compact bytes.Buffer
	if !utf8.Valid(text) || json.Compact(&compact, text) != nil {
		return text
	}
	if _, ok := sortValue(compact.Bytes(), 1); !ok {
		return text
	}
	return compact.Bytes()
}

// sortValue sorts, in place, the value with which b begins, and returns its length. b is compact and valid.
func sortValue(b []byte, depth int) (n int, ok bool) {
	switch {
	case b[0] == '"':
		for n = 1; b[n] != '"'; n++ {
			if b[n] == '\\' {
				n++
			}
		}
		return n + 1, true
	case b[0] != '{' && b[0] != '[':
		for n < len(b) && b[n] != ',' && b[n] != ']' && b[n] != '}' {
			n++
		}
		return n, true
	case depth > maxJSONDepth:
		return 0, false
	case b[1] == '}' || b[1] == ']':
		return 2, true
	}
	type field struct{ start, colon, end int }
	var fields []field
	for n == 0 || b[n] == ',' {
		start := n + 1
		size, ok := sortValue(b[start:], depth+1)
		if n = start + size; b[0] == '{' {
			size, ok = sortValue(b[n+1:], depth+1)
			fields = append(fields, field{start, n, n + 1 + size})
			n += 1 + size
		}
		if !ok {
			return 0, false
		}
	}
	if len(fields) > 1 {
		slices.SortStableFunc(fields, func(x, y field) int { return bytes.Compare(b[x.start:x.colon], b[y.start:y.colon]) })
		sorted := make([]byte, 0, n)
		for _, f := range fields {
			sorted = append(append(sorted, b[f.start:f.end]...), ',')
		}
		copy(b[1:n], sorted)
	}
	return n + 1, true
}
