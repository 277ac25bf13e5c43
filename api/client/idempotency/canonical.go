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
	// openingBytes is how much of the canonical body goes into the opening. The opening is a hash of the start of a request,
	// which identifies the request while it is still running.
	//
	// Only the first fingerprintBytes (1 MiB) of the raw body are in memory when the opening is computed. In a multipart
	// body, the canonical form replaces each boundary with a short fixed text (see canonical.mask). The raw MiB then yields
	// fewer canonical bytes. How many depends on the length of the boundary, which a retry may change. openingBytes is only
	// half a MiB, so that a request and its retry both yield at least that many bytes, and get the same opening.
	openingBytes = 512 << 10
	maxJSONDepth = 64
)

// parameter finds the parameters of a Content-Type. Package mime is not used, because it refuses unquoted boundaries such as
// a=b. Syllecta's middleware for other languages accepts those, and all languages must agree.
var parameter = regexp.MustCompile(`;\s*([^\s;=]+)\s*=\s*(?:"([^"]*)"|([^\s;]*))`)

// canonical hashes the canonical form of a request. That form stays the same even if the sender's HTTP library encodes the
// request differently for a retry. docs/internals/clients.md defines the form for all languages.
type canonical struct {
	opening string      // the hash of the form, with the body cut after openingBytes
	whole   gohash.Hash // the running hash of the whole form

	delimiter []byte // "--" and the boundary of a multipart body; nil for other bodies
	pending   []byte // the last bytes written, which are not hashed yet because they may begin a delimiter
}

// sorting is a semaphore that limits how many large bodies are sorted at once, because a sort takes several times the body's
// size in memory. It has one slot for each CPU. A sort needs only CPU time, so more slots would make no request faster.
var sorting = make(chan struct{}, runtime.GOMAXPROCS(0))

const largeBodyBytes = 64 << 10

// newCanonical begins the hash with head, the part of the body that peekBody has read. The caller writes the rest of the
// body.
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
	body := head[:min(len(head), fingerprintBytes)]
	rest := head[min(len(head), fingerprintBytes):]
	switch {
	case media == "application/json" || strings.HasSuffix(media, "+json"):
		contentType = media
		if short {
			body = sortJSON(body)
		}
	case media == "application/x-www-form-urlencoded":
		contentType = media
		if short {
			body = sortPairs(body)
		}
	case strings.HasPrefix(media, "multipart/") && boundary(contentType) != "":
		c.delimiter = []byte("--" + boundary(contentType))
		contentType = media
		body = c.mask(body)
	}

	path, query := rawTarget(r)
	sortedQuery := sortPairs([]byte(query))
	lines := r.Method + "\n" + strings.TrimRight(path, "/") + "\n" + string(sortedQuery) + "\n" + contentType + "\n"
	io.WriteString(c.whole, lines)

	if len(body) >= openingBytes {
		c.whole.Write(body[:openingBytes])
		c.opening = hex.EncodeToString(c.whole.Sum(nil))
		body = body[openingBytes:]
	} else {
		start := slices.Concat(body, c.pending)
		start = start[:min(len(start), openingBytes)]
		c.opening = hash(lines + string(start))
	}
	c.whole.Write(body)
	c.write(rest)
	return c
}

func (c *canonical) write(b []byte) { c.whole.Write(c.mask(b)) }

// sum returns the hash of the whole form. Call it after the last write.
func (c *canonical) sum() string {
	c.whole.Write(c.pending)
	c.pending = nil
	return hex.EncodeToString(c.whole.Sum(nil))
}

// mask replaces each delimiter in the next part of the body with a fixed text. It holds back the last bytes in c.pending,
// because they may begin a delimiter.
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
		masked = append(append(masked, before...), "--\x00"...)
		b = after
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
	// A form of 1 MiB can have a million pairs, so keep only the offsets of their names. Pairs without a name come first,
	// and need no sorting.
	type name struct{ start, end uint32 }
	ampersand := []byte("&")
	count := 0
	for pair := range bytes.SplitSeq(text, ampersand) {
		if len(pair) > 0 && pair[0] != '=' {
			count++
		}
	}
	names := make([]name, 0, count)
	sorted := make([]byte, 0, len(text)+1)
	start := 0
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

// sortValue sorts the objects in the JSON value at the start of b, in place, and returns the length of that value. ok is false if
// the value is nested too deeply. b must be compact and valid.
func sortValue(b []byte, depth int) (n int, ok bool) {
	switch {
	case b[0] == '"':
		return stringLength(b), true
	case b[0] != '{' && b[0] != '[':
		return literalLength(b), true
	case depth > maxJSONDepth:
		return 0, false
	case b[1] == '}' || b[1] == ']':
		return 2, true
	case b[0] == '[':
		return sortArray(b, depth)
	default:
		return sortObject(b, depth)
	}
}

// stringLength returns the length of the JSON string at the start of b, including its quotes.
func stringLength(b []byte) int {
	n := 1
	for b[n] != '"' {
		if b[n] == '\\' {
			n++
		}
		n++
	}
	return n + 1
}

// literalLength returns the length of the number, true, false or null at the start of b.
func literalLength(b []byte) int {
	for n, c := range b {
		if c == ',' || c == ']' || c == '}' {
			return n
		}
	}
	return len(b)
}

// sortArray is sortValue for an array with at least one element. The elements keep their order.
func sortArray(b []byte, depth int) (n int, ok bool) {
	end := 0 // the index of the opening bracket, and then of the byte after each element
	for b[end] != ']' {
		size, ok := sortValue(b[end+1:], depth+1)
		if !ok {
			return 0, false
		}
		end += 1 + size
	}
	return end + 1, true
}

// sortObject is sortValue for an object with at least one field.
func sortObject(b []byte, depth int) (n int, ok bool) {
	type field struct{ start, colon, end int }
	var fields []field
	end := 0 // the index of the opening brace, and then of the byte after each field
	for b[end] != '}' {
		start := end + 1
		colon := start + stringLength(b[start:])
		size, ok := sortValue(b[colon+1:], depth+1)
		if !ok {
			return 0, false
		}
		end = colon + 1 + size
		fields = append(fields, field{start, colon, end})
	}

	if len(fields) > 1 {
		slices.SortStableFunc(fields, func(x, y field) int { return bytes.Compare(b[x.start:x.colon], b[y.start:y.colon]) })
		sorted := make([]byte, 0, end)
		for _, f := range fields {
			sorted = append(sorted, b[f.start:f.end]...)
			sorted = append(sorted, ',')
		}
		copy(b[1:end], sorted) // the last comma does not fit, and is dropped
	}
	return end + 1, true
}
