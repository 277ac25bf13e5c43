package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	strictjson "github.com/go-json-experiment/json"

	"github.com/syllecta/syllecta/api/types"
)

const (
	// callTimeout is the default of WithTimeout. maxTimeout keeps the sums with it from overflowing.
	callTimeout = 15 * time.Second
	maxTimeout  = 365 * 24 * time.Hour
	// failFastTimeout bounds the time in which a client with WithFailFast repeats a request.
	failFastTimeout = 5 * time.Second
	// attemptTimeout is how long a request that can be repeated waits for a server that does not respond, beside the time in
	// which a link of minUploadRate carries its body.
	attemptTimeout   = 5 * time.Second
	minUploadRate    = 32 << 10 // bytes per second
	minBackoff       = 100 * time.Millisecond
	maxBackoff       = 2 * time.Second
	maxRedirects     = 3
	maxResponseBytes = 16 << 20
	// maxLargeEventBytes has room for an event's largest payload, and for its body in Base64.
	maxLargeEventBytes = 80 << 20
)

// request is a request, which may be sent several times.
type request struct {
	method, path string
	// in has the fields: the parameters of the URL for a GET, a DELETE and a file, and the JSON body of others. It may be nil.
	in any
	// repeatable says that a request that is sent twice does nothing twice. Others are repeated only if they had no effect.
	repeatable bool
	// wait is how long the server may hold the response back.
	wait time.Duration
	// withWait returns the fields for a retry, which waits only for what is left. A request with a wait needs it.
	withWait func(leftMs int64) any

	// largestPart is the size of the largest operation, if the body is a batch.
	largestPart int

	// avoid is the silent node beside which this request is sent. It follows no redirect there.
	avoid *url.URL
	// progress is called while the body of the response arrives. It may be nil.
	progress func()

	query string
	body  []byte
	// file is the body if it is not nil.
	file io.ReadSeeker
	// stream leaves the body of the response to the caller.
	stream bool
}

// response is a response that is no error. Its body was read, unless the request says stream.
type response struct {
	*http.Response
	body []byte
}

// get reads a resource. The fields of query, which may be nil, become the parameters of the URL.
func get[Out any](ctx context.Context, c *Client, path string, query any) (*Out, error) {
	return call[Out](ctx, c, request{method: http.MethodGet, path: path, in: query, repeatable: true})
}

// change changes a resource. If the response is lost, the caller has to find out whether the change was made.
func change[Out any](ctx context.Context, c *Client, method, path string, in any) (*Out, error) {
	return call[Out](ctx, c, request{method: method, path: path, in: in})
}

// call sends a request and decodes the response.
func call[Out any](ctx context.Context, c *Client, r request) (*Out, error) {
	if err := r.encode(); err != nil {
		return nil, fmt.Errorf("%w: %w", errNotSent, err)
	}
	if _, bounded := ctx.Deadline(); !bounded && r.file == nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.timeout+r.wait)
		defer cancel()
	}
	resp, err := c.do(ctx, &r)
	if err != nil {
		return nil, err
	}
	out := new(Out)
	if err := unmarshal(resp.body, out); err != nil {
		return nil, fmt.Errorf("the response of %s is not the expected JSON: %w", resp.Request.URL.Host, err)
	}
	return out, nil
}

// encode makes the query or the body from the fields, unless there is a body already. It refuses an id that would change the
// path: the secret ".." of a source would be the source itself.
func (r *request) encode() error {
	if path.Clean(r.path) != r.path {
		return fmt.Errorf("an id in %s is empty or consists of dots: %w", r.path, fs.ErrInvalid)
	}
	if r.in == nil {
		return nil
	}
	encoded, err := marshal(r.in)
	if err != nil {
		return err
	}
	if r.method != http.MethodGet && r.method != http.MethodDelete && r.file == nil {
		r.body = encoded
		return nil
	}
	fields := json.NewDecoder(bytes.NewReader(encoded))
	fields.UseNumber() // so that integers stay as they are
	var parameters map[string]any
	if err := fields.Decode(&parameters); err != nil {
		return err
	}
	query := url.Values{}
	for name, value := range parameters {
		query.Set(name, fmt.Sprint(value))
	}
	r.query = query.Encode()
	return nil
}

// setWait changes how long the server may hold the response back.
func (r *request) setWait(d time.Duration) error {
	r.wait = max(d, 0)
	r.in = r.withWait(r.wait.Milliseconds())
	return r.encode()
}

// worthRepeating reports whether another attempt may succeed. The requests about records also outlast a gateway's trouble, and a
// save outlasts all but a verdict.
func (r *request) worthRepeating(e *Error) bool {
	switch {
	case e.Status == 0 || e.unavailable():
		return e.unavailable()
	case !r.repeatable || !strings.HasPrefix(r.path, recordPath) && r.path != batchPath:
		return false
	case r.method == saveKind.method:
		return lacksVerdict(e)
	default:
		return e.gatewayFailed()
	}
}

// attemptTime leaves a call the time for more than one attempt.
func (c *Client) attemptTime() time.Duration { return min(attemptTimeout, c.timeout/3) }

func (r *request) uploadTime() time.Duration {
	return time.Duration(len(r.body)) * time.Second / minUploadRate
}

// quietTime is how long an upload excuses a node's silence. A batch gets no more than its operations would get side by side, or a
// frozen leader would cost their locks.
func (r *request) quietTime() time.Duration {
	return time.Duration(cmp.Or(r.largestPart, len(r.body))) * time.Second / minUploadRate
}

// marshal fails if a string is not UTF-8. The standard library would replace the wrong bytes, so that two keys could become the
// same one.
func marshal(in any) ([]byte, error) {
	if batch, ok := in.(types.Batch); ok {
		return encodeBatch(batch.Operations)
	}
	return strictjson.Marshal(in)
}

// unmarshal reads the usual response to a batch, which has no problem, in one pass. types.BatchResult needs several, and they would be
// more than half of what a claim costs the client.
func unmarshal(body []byte, out any) error {
	if batch, ok := out.(*types.ClaimBatchResult); ok {
		if batch.Results = decodeGranted(body); batch.Results != nil {
			return nil
		}
		var usual struct {
			Results []struct {
				types.ClaimResult
				OK        bool   `json:"ok"`
				ExpiresAt string `json:"expiresAt"`
			} `json:"results"`
		}
		if strictjson.Unmarshal(body, &usual, strictjson.RejectUnknownMembers(true)) == nil {
			batch.Results = make([]types.BatchResult, len(usual.Results))
			for i, result := range usual.Results {
				batch.Results[i].ClaimResult = result.ClaimResult
			}
			return nil
		}
	}
	return json.Unmarshal(body, out)
}

// do sends a request to one server after the other.
func (c *Client) do(ctx context.Context, r *request) (resp *response, err error) {
	at, waitEnds, again := int(c.preferred.Load()), time.Now().Add(r.wait), false
	err = c.retry(ctx, r, func() (err error) {
		for {
			if again && r.wait > 0 {
				if err := r.setWait(time.Until(waitEnds)); err != nil {
					return err
				}
			}
			asked := at
			resp, err = c.attempt(ctx, r, &at)
			again = true
			if e, ok := errors.AsType[*Error](err); ok && (e.unavailable() || e.Code == "" && r.worthRepeating(e)) {
				// this call may have no time left to find a better server for the next
				at = (at + 1) % len(c.servers)
				c.preferred.CompareAndSwap(int32(asked), int32(at))
				return err
			}
			if _, refused := errors.AsType[*Error](err); err == nil || err == errMoved || refused && at != asked {
				c.preferred.Store(int32(at))
			}
			if err != errMoved {
				return err
			}
		}
	})
	return resp, err
}

// retry calls attempt, which sends r, until it succeeds or another attempt is no use.
func (c *Client) retry(ctx context.Context, r *request, attempt func() error) error {
	until := time.Now().Add(c.timeout + r.wait)
	if c.failFast {
		until = time.Now().Add(min(failFastTimeout, c.timeout) + r.wait)
	}
	if deadline, bounded := ctx.Deadline(); bounded && deadline.Before(until) {
		until = deadline
	}
	backoff, unreached, arrived := minBackoff, 0, false
	var doubt *Error // why it is not known whether the request was carried out
	for attempts := 1; ; attempts++ {
		err := attempt()
		if err == nil {
			return nil
		}
		var e *Error
		if !errors.As(err, &e) {
			return err
		}
		if arrived { // in a copy, because the callers of a batch share its error
			e = new(*e)
			e.repeated = true
		}
		arrived = e.mayHaveArrived()
		if e.maybeDone() && r.method != http.MethodGet {
			doubt = e
		}
		failure := e
		if doubt != nil && (e.unavailable() || e.Status == http.StatusConflict) {
			failure = doubt // an earlier attempt may have succeeded, and be why this one was refused
		}
		unreached++
		if e.Status != 0 || e.sent {
			unreached = 0
		}
		switch {
		case ctx.Err() != nil && e.Status == 0:
			return e // which says that the context has ended
		case c.once, !r.worthRepeating(e), e.maybeDone() && !r.repeatable, c.failFast && unreached >= len(c.servers):
			return failure
		}
		wait := e.RetryAfter
		if wait > 0 || attempts%len(c.servers) == 0 { // else the next server may serve it at once
			wait += backoff/2 + rand.N(backoff/2)
			backoff = min(2*backoff, maxBackoff)
		}
		if time.Now().Add(wait).After(until) {
			return failure
		}
		if !sleep(ctx, wait) {
			return fmt.Errorf("%w: %w", context.Cause(ctx), failure)
		}
	}
}

// target is the address of a request.
type target struct {
	url *url.URL
	// trusted allows sending the token.
	trusted bool
}

// attempt sends a request to a server and follows the redirects from there. If one leads to another of the servers, at becomes
// that one.
func (c *Client) attempt(ctx context.Context, r *request, at *int) (*response, error) {
	to := target{c.servers[*at].JoinPath(r.path), true}
	to.url.RawQuery = r.query
	for range maxRedirects + 1 {
		resp, err := c.sendOrAskOthers(ctx, r, to, at)
		if err != nil || resp.StatusCode != http.StatusTemporaryRedirect {
			return resp, err
		}
		if to, err = c.redirected(to, resp.Header, at); err != nil {
			return nil, err
		}
		if r.avoid != nil && sameServer(to.url, r.avoid) {
			return nil, fmt.Errorf("the redirect leads to %s, which is silent", to.url.Host)
		}
	}
	return nil, &Error{Problem: types.Problem{
		Status: http.StatusTemporaryRedirect, Code: codeNotLeader,
		Title: fmt.Sprintf("%s: more than %d redirects", c.servers[*at].Host, maxRedirects),
	}}
}

// redirected returns the target of a redirect. The servers that the user named may see the token. So may the leader that one of
// them names, but only an admin's: the URL has a ticket for an API key, which opens this one request.
func (c *Client) redirected(from target, h http.Header, at *int) (target, error) {
	to, err := from.url.Parse(h.Get("Location"))
	if h.Get("Location") == "" || err != nil || to.Host == "" {
		return target{}, fmt.Errorf("the redirect from %s has no valid target", from.url.Host)
	}
	if to.Scheme != "https" && (to.Scheme != "http" || from.url.Scheme == "https") {
		return target{}, fmt.Errorf("%s redirects to %s://%s, which is not allowed", from.url.Host, to.Scheme, to.Host)
	}
	for i, server := range c.servers {
		if sameServer(to, server) {
			*at = i
			return target{to, true}, nil
		}
	}
	leader, err := url.Parse(h.Get("Syllecta-Leader"))
	return target{to, c.isAdmin && from.trusted && err == nil && sameServer(to, leader)}, nil
}

func sameServer(a, b *url.URL) bool { return a.Scheme == b.Scheme && a.Host == b.Host }

// errNoResponse is why the client gives up on a server that holds the connection, but does not respond.
var errNoResponse = errors.New("no response in time")

// send sends a request once. It returns responses that are no errors, and redirects.
func (c *Client) send(ctx context.Context, r *request, to target) (*response, error) {
	var sent atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { sent.Store(false) }, // again, if an idle connection turns out to be closed
		GotConn: func(httptrace.GotConnInfo) { sent.Store(true) },
	})
	responded := func() {}
	if r.repeatable && !r.stream {
		var cancel context.CancelCauseFunc
		ctx, cancel = context.WithCancelCause(ctx)
		defer cancel(nil)
		timer := time.AfterFunc(c.attemptTime()+r.wait+r.uploadTime(), func() { cancel(errNoResponse) })
		responded = func() { timer.Stop() }
	}
	req, err := c.newRequest(ctx, r, to)
	if err != nil {
		return nil, err
	}
	defer req.Body.Close() // the transport may still be sending it
	heard, ended := c.watch(ctx, r)
	defer ended()
	resp, err := c.http.Do(req)
	responded()
	if err != nil {
		return nil, noResponse(ctx, to.url.Host, sent.Load(), err)
	}
	c.silence.heard(to.url.Host)
	failed := resp.StatusCode >= http.StatusMultipleChoices
	if r.stream && !failed {
		heard()
		return &response{resp, nil}, nil
	}
	defer resp.Body.Close()
	limit := int64(maxResponseBytes)
	if how, ok := r.in.(types.PayloadQuery); ok && how.Large {
		limit = maxLargeEventBytes
	}
	read := bytes.NewBuffer(make([]byte, 0, min(resp.ContentLength, limit)+bytes.MinRead)) // which need not grow
	_, err = read.ReadFrom(io.LimitReader(progressReader{resp.Body, r.progress}, limit+1))
	if err == nil {
		heard()
	}
	body := read.Bytes()
	switch {
	case err != nil:
		return nil, noResponse(ctx, to.url.Host, true, err)
	case int64(len(body)) > limit:
		return nil, fmt.Errorf("the response of %s is larger than %d bytes", to.url.Host, limit)
	case failed && resp.StatusCode != http.StatusTemporaryRedirect:
		return nil, errorOf(resp, body)
	}
	return &response{resp, body}, nil
}

// watch condemns the connections of a request that stays silent, or that ends by a timeout before its whole response was heard.
func (c *Client) watch(ctx context.Context, r *request) (heard, ended func()) {
	p, ours := c.http.Transport.(*pool)
	if !ours {
		return func() {}, func() {}
	}
	g, whole := p.current.Load(), false
	var timer *time.Timer
	if r.file == nil && !r.stream { // a backup takes its time
		timer = time.AfterFunc(condemnAfter+r.wait+r.quietTime(), func() { p.condemn(g) })
	}
	return func() { whole = true }, func() {
		if timer != nil {
			timer.Stop()
		}
		if !whole && (context.Cause(ctx) == errNoResponse || r.wait == 0 && ctx.Err() == context.DeadlineExceeded) {
			p.condemn(g)
		}
		p.leave(g)
	}
}

func (c *Client) newRequest(ctx context.Context, r *request, to target) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, r.method, to.url.String(), bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("User-Agent", userAgent)
	if len(r.body) > 0 {
		req.Header.Set("Content-Type", "application/json")
	}
	if to.trusted {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	if r.stream { // a node wraps the backup for a Go client without this header, which is of an earlier release
		req.Header.Set("Accept", "application/octet-stream, application/problem+json")
	}
	if r.file == nil {
		return req, nil
	}
	if req.ContentLength, err = r.file.Seek(0, io.SeekEnd); err != nil {
		return nil, err
	}
	if _, err = r.file.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	req.Body, req.GetBody = &upload{file: r.file}, nil
	req.Header.Set("Content-Type", "application/octet-stream")
	req.Header.Set("Expect", "100-continue")
	return req, nil
}

// upload is a file as the body of one request. Once it is closed, it leaves the file to the next request.
type upload struct {
	mu     sync.Mutex
	file   io.Reader
	closed bool
}

func (u *upload) Read(b []byte) (int, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.closed {
		return 0, net.ErrClosed
	}
	return u.file.Read(b)
}

func (u *upload) Close() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.closed = true
	return nil
}

// noResponse is the error of a request without a response. It leaves out the URL that err has, because that of a redirect
// contains a ticket.
func noResponse(ctx context.Context, host string, sent bool, err error) *Error {
	title := "cannot reach " + host
	if sent {
		title = "lost the response of " + host
	}
	var inner *url.Error
	if errors.As(err, &inner) {
		err = inner.Err
	}
	if cause := context.Cause(ctx); cause != nil {
		err = cause
	}
	return &Error{Problem: types.Problem{Title: title}, Err: err, sent: sent}
}
