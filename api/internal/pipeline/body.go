package pipeline

import (
	"bytes"
	"errors"
	"io"
	"mime"
	"net/http"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
)

// eagerBodyBytes is how much memory a declared length gets before any byte has arrived, if the client is authenticated.
// When that is full, it gets up to bodyGrowth times as much.
const eagerBodyBytes, bodyGrowth = 16 << 10, 4

// checkContent refuses a body by its headers: if it is too large, encoded, or of another media type.
func checkContent(x *exchange) *problem.Problem {
	r, limit := x.r, x.bodyLimit()
	if limit == 0 || r.ContentLength == 0 {
		return nil // the body is not read
	}
	if r.ContentLength > limit {
		return problem.TooLarge("the request", limit)
	}
	for _, coding := range r.Header["Content-Encoding"] {
		if coding != "" && !strings.EqualFold(coding, "identity") {
			return problem.UnsupportedMediaType.New("the body must not be encoded; it is %q", coding)
		}
	}
	if x.route.Ingress {
		return nil // each provider has a media type of its own
	}
	switch types := r.Header["Content-Type"]; {
	case len(types) == 0:
		return nil
	case len(types) > 1:
		return problem.UnsupportedMediaType.New("there are two Content-Type headers")
	case types[0] == "application/json" || acceptableType(types[0]):
		return nil
	default:
		return problem.UnsupportedMediaType.New("send application/json, not %q", types[0])
	}
}

// charsets are those that codec.Text tells apart by their bytes.
var charsets = []string{"utf-8", "utf8", "us-ascii", "utf-16", "utf-16le", "utf-16be"}

// acceptableType reports whether a body of that media type may be JSON. curl -d sends the type of an HTML form.
func acceptableType(contentType string) bool {
	mediaType, params, err := mime.ParseMediaType(contentType)
	if err != nil {
		return false
	}
	if charset, ok := params["charset"]; ok && !slices.Contains(charsets, strings.ToLower(charset)) {
		return false
	}
	return mediaType == "application/json" || mediaType == "application/x-www-form-urlencoded" ||
		strings.HasSuffix(mediaType, "+json")
}

// readBody reads the body once. The bytes are never reused: a command may still refer to them after the response that its
// outcome is unknown.
func (x *exchange) readBody() *problem.Problem {
	limit := x.bodyLimit()
	if x.bodyRead || limit == 0 || x.r.ContentLength == 0 {
		return nil
	}
	x.bodyRead = true
	own := x.r.Body
	switch {
	case !x.known():
		x.r.Body = &anonymousBody{x.r.Body, x}
	case x.principal.role == RoleTenant && (x.r.ContentLength < 0 || x.r.ContentLength > eagerBodyBytes):
		x.r.Body = &tenantBody{x.r.Body, x}
	}
	var err error
	if n := x.r.ContentLength; limit > x.route.Limit && (n < 0 || n > x.route.Limit) {
		var p *problem.Problem
		if p, err = x.readLargeBody(x.r.Body, own, limit); p != nil {
			return p
		}
	} else {
		err = x.readSized(limit)
		x.bodyBytes = len(x.body)
	}
	if errors.Is(err, errBodiesFull) {
		return problem.Busy.New("too many requests of unknown clients are being read; nothing was changed")
	}
	if errors.Is(err, errTenantFull) {
		return tenantFull()
	}
	if tooMany := (*http.MaxBytesError)(nil); errors.As(err, &tooMany) {
		return problem.TooLarge("the request", limit)
	}
	if err != nil {
		x.err = err
		return problem.InvalidJSON.New("the body could not be read to its end")
	}
	return nil
}

// readSized reads a body of the declared length, or up to the limit if none was declared. checkContent has refused larger ones.
func (x *exchange) readSized(limit int64) error {
	n := int(x.r.ContentLength)
	if n < 0 || !x.known() {
		b := bytes.NewBuffer(make([]byte, 0, bytes.MinRead))
		_, err := b.ReadFrom(http.MaxBytesReader(x.ResponseWriter, x.r.Body, limit))
		x.body = b.Bytes()
		return err
	}
	for len(x.body) < n {
		have := len(x.body)
		x.body = append(make([]byte, 0, min(n, max(eagerBodyBytes, bodyGrowth*have))), x.body...)
		read, err := io.ReadFull(x.r.Body, x.body[have:cap(x.body)])
		if x.body = x.body[:have+read]; err != nil {
			return err
		}
	}
	return nil
}

// maxAnonymousBytes bounds the bodies of clients that are not authenticated yet, until the response is sent: webhooks, and
// requests with a ticket, which covers the body. Bodies above smallAnonymousBytes leave a quarter to the others. So it takes
// more than a hundred clients that send most of a large body, and then stall, to shut out the others.
const (
	maxAnonymousBytes      = 128 << 20
	maxLargeAnonymousBytes = maxAnonymousBytes / 4 * 3
	smallAnonymousBytes    = 64 << 10
)

var errBodiesFull = errors.New("too many bytes of unknown clients are being read")

// known reports whether the client is authenticated.
func (x *exchange) known() bool {
	return x.principal.role == RoleTenant || x.principal.role == RoleAdmin
}

// uncountAnonymousBody stops counting the body, once the client is authenticated.
func (x *exchange) uncountAnonymousBody() {
	x.s.anonymousBytes.Add(-x.bufferedBytes)
	x.bufferedBytes = 0
}

// anonymousBody counts its bytes as they arrive: a declared length alone takes no memory.
type anonymousBody struct {
	io.ReadCloser
	x *exchange
}

func (b *anonymousBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.x.bufferedBytes += int64(n)
	limit := b.x.s.bodyRoom(maxAnonymousBytes)
	if b.x.bufferedBytes > smallAnonymousBytes {
		limit = limit * maxLargeAnonymousBytes / maxAnonymousBytes
	}
	if b.x.s.anonymousBytes.Add(int64(n)) > limit {
		return 0, errBodiesFull
	}
	return n, err
}

// maxTenantBytes bounds the bodies of all tenants' requests, until the response is sent. Bodies with a declared length of at
// most eagerBodyBytes do not count: the number of connections bounds them.
const maxTenantBytes = 256 << 20

var errTenantFull = errors.New("too many bytes of the tenant are being read")

func tenantFull() *problem.Problem {
	return problem.Busy.New("too many large requests of this tenant are being read; nothing was changed")
}

// countTenantBytes counts bytes of the body for its tenant. If ok is false, there are too many, and it counts none.
func (x *exchange) countTenantBytes(n int64) (ok bool) {
	if n > 0 && !x.s.tenantBytes.AddWithin(x.s.bodyRoom(x.s.tenantBytes.Most), x.principal.tenant.ID, n) {
		return false
	}
	x.counted += n
	return true
}

// uncountTenantBody stops counting the body.
func (x *exchange) uncountTenantBody() {
	if x.counted > 0 {
		x.s.tenantBytes.Remove(x.principal.tenant.ID, x.counted)
		x.counted = 0
	}
}

// tenantBody counts its bytes for the tenant as they arrive.
type tenantBody struct {
	io.ReadCloser
	x *exchange
}

func (b *tenantBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if !b.x.countTenantBytes(int64(n)) {
		return 0, errTenantFull
	}
	return n, err
}

// A batch takes about operationBytes for each operation, times bodyCopies, however short its body is. Up to freeOperations do not
// count, as eagerBodyBytes do not.
const operationBytes, freeOperations = 512, eagerBodyBytes / 512

// countOperations counts the operations of a batch with the bodies of its tenant.
func (x *exchange) countOperations() *problem.Problem {
	if x.operations > freeOperations && !x.countTenantBytes(int64(x.operations)*operationBytes) {
		return tenantFull()
	}
	return nil
}

const (
	// bodyCopies is about how many times its size a body takes on its way through buffers and log into the state.
	bodyCopies = 4
	// minBodyRoom lets a few of the largest requests through, so that a full node still saves results for locks.
	minBodyRoom = 8 << 20
)

// bodyRoom lowers a limit of the bytes of bodies in progress to what the memory allows. A body is read before the node can
// refuse it, so a burst of large ones would end a node that is nearly full.
func (s *Server) bodyRoom(most int64) int64 {
	if s.cfg.Memory == nil {
		return most
	}
	m := s.cfg.Memory()
	if m.Budget == 0 {
		return most
	}
	return min(most, max(minBodyRoom, (m.Budget*cluster.MemoryFullPercent/100-m.Used)/bodyCopies))
}
