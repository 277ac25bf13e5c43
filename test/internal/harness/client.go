package harness

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/syllecta/syllecta/api/openapicheck"
	"github.com/syllecta/syllecta/test/internal/faults"
	"github.com/syllecta/syllecta/test/testcluster"
)

// Outcome says what a client knows after a request.
type Outcome int

const (
	OK      Outcome = iota // 2xx
	Refused                // the response, or the failure to connect, proves that nothing was changed
	Unknown                // the request may have taken effect
)

// Answer is the response to a request, or the error that prevented a response.
type Answer struct {
	Outcome Outcome
	Status  int    // 0 if there was no response
	Code    string // the field "code" of an error response
	Header  http.Header
	Body    []byte
	Err     error // why there was no usable response
}

func (a Answer) String() string {
	if a.Err != nil {
		return a.Err.Error()
	}
	return fmt.Sprintf("%d %s", a.Status, a.Body)
}

// Told reports whether a response arrived and its status is not 503. With 503, a node says that it cannot decide the request
// now.
func (a Answer) Told() bool {
	return a.Status != 0 && a.Status != http.StatusServiceUnavailable
}

// UntilTold repeats a call until [Answer.Told] is true, as is needed during an election. The call must be safe to repeat.
// It returns the last answer.
func UntilTold(call func() Answer) (a Answer) {
	testcluster.Holds(func() bool {
		a = call()
		return a.Told()
	})
	return a
}

// classify returns the outcome of a request that got a response.
func classify(status int, code string) Outcome {
	switch {
	case status >= 200 && status < 300:
		return OK
	case status == http.StatusServiceUnavailable && (code == "no_leader" || code == "busy"):
		return Refused
	case status >= http.StatusInternalServerError && status != http.StatusInsufficientStorage:
		return Unknown
	default:
		return Refused
	}
}

// classifyError returns the outcome of a request without a response. Only a failed dial proves that the request was not
// sent.
func classifyError(err error) Outcome {
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "dial" {
		return Refused
	}
	return Unknown
}

const callTimeout = 20 * time.Second

// MaxRedirects is more than a healthy cluster needs: one redirect to the leader, and one more if the leader changed
// meanwhile.
const MaxRedirects = 4

// Client calls the API of one node as a plain HTTP client does. When it follows a redirect, it does not send an API key
// again. It does send the admin token again, because the leader requires that token.
type Client struct {
	Bulk    bool // skips the comparison with openapi.json, which costs more than the request
	Base    string
	Key     string // bearer token; "" sends none
	follow  bool
	Timeout time.Duration // of one call, redirects included
	http    *http.Client
}

// SharedHTTP is shared by all clients.
var SharedHTTP = &http.Client{
	Transport: &http.Transport{
		DialContext:         faults.Dial,
		DialTLSContext:      dialTLS,
		MaxIdleConnsPerHost: 128,
		IdleConnTimeout:     10 * time.Second,
		DisableCompression:  true,
	},
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

// connectingHTTP is like SharedHTTP, but opens a connection for each request.
var connectingHTTP = &http.Client{
	Transport: &http.Transport{
		DialContext:        faults.Dial,
		DialTLSContext:     dialTLS,
		DisableKeepAlives:  true,
		DisableCompression: true,
	},
	CheckRedirect: SharedHTTP.CheckRedirect,
}

// NewClient returns a client that follows no redirects.
func NewClient(base, key string) *Client {
	return &Client{Base: base, Key: key, Timeout: callTimeout, http: SharedHTTP}
}

// Following returns a client that follows redirects.
func (c *Client) Following() *Client {
	f := *c
	f.follow = true
	return &f
}

// WithoutKeepAlive returns a client that opens a connection for each request.
func (c *Client) WithoutKeepAlive() *Client {
	connecting := *c
	connecting.http = connectingHTTP
	return &connecting
}

// Call sends a request. The body may be nil. The parameter `fields` has header fields, as alternating names and values.
func (c *Client) Call(method, path string, body []byte, fields ...string) Answer {
	ctx, cancel := context.WithTimeout(context.Background(), c.Timeout)
	defer cancel()
	header := http.Header{}
	if c.Key != "" {
		header.Set("Authorization", "Bearer "+c.Key)
	}
	if body != nil {
		header.Set("Content-Type", "application/json")
	}
	for i := 0; i < len(fields); i += 2 {
		header.Set(fields[i], fields[i+1])
	}
	target := c.Base + path
	for range MaxRedirects {
		a := c.send(ctx, method, target, header, body)
		location := a.Header.Get("Location")
		if a.Status != http.StatusTemporaryRedirect || !c.follow || location == "" {
			return a
		}
		if c.Key != AdminToken {
			header.Del("Authorization")
		}
		target = location
	}
	return Answer{Outcome: Refused, Err: fmt.Errorf("%s %s: too many redirects", method, path)}
}

func (c *Client) send(ctx context.Context, method, target string, header http.Header, body []byte) Answer {
	req, err := http.NewRequestWithContext(ctx, method, target, bytes.NewReader(body))
	if err != nil {
		return Answer{Outcome: Refused, Err: err}
	}
	req.Header = header
	resp, err := c.http.Do(req)
	if err != nil {
		return Answer{Outcome: classifyError(err), Err: err}
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return Answer{Outcome: Unknown, Err: err}
	}
	if !c.Bulk {
		CompareWithDescription(&openapicheck.Exchange{
			Method: method, Target: target, Request: body, Status: resp.StatusCode, Header: resp.Header, Response: text,
		})
	}
	var code string
	if resp.StatusCode != http.StatusOK {
		code = codeOf(text)
	}
	return Answer{Outcome: classify(resp.StatusCode, code), Status: resp.StatusCode, Code: code,
		Header: resp.Header, Body: text}
}

// codeOf returns the code of a problem document, or "".
func codeOf(body []byte) string {
	var problem struct {
		Code string `json:"code"`
	}
	if json.Unmarshal(body, &problem) != nil {
		return ""
	}
	return problem.Code
}

// ClaimRequest is the body of POST /v1/record.
type ClaimRequest struct {
	Scope       string `json:"scope"`
	Key         string `json:"key"`
	TTLSeconds  int    `json:"ttlSeconds,omitempty"`
	Owner       string `json:"owner,omitempty"`
	LockMs      *int64 `json:"lockMs,omitempty"`
	WaitMs      int    `json:"waitMs,omitempty"`
	Fingerprint string `json:"fingerprint,omitempty"`
	AtMostOnce  bool   `json:"atMostOnce,omitempty"`
	Reconcile   bool   `json:"reconcile,omitempty"`
}

// Record is a stored result.
type Record struct {
	Status  int             `json:"status"`
	Headers json.RawMessage `json:"headers"`
	Body    json.RawMessage `json:"body"` // byte for byte as the node sent it
}

// Claimed is the answer to a claim.
type Claimed struct {
	Answer           `json:"-"`
	Cached           bool   `json:"cached"`
	Locked           bool   `json:"locked"`
	RetryAfterMs     int64  `json:"retryAfterMs"`
	Token            string `json:"token"`
	Fence            uint64 `json:"fence"`
	Takeover         bool   `json:"takeover"`
	AtMostOnce       bool   `json:"atMostOnce"`
	LeaseMs          int64  `json:"leaseMs"`
	LeaseRemainingMs int64  `json:"leaseRemainingMs"`
	Record           Record `json:"record"`
}

func (c *Client) Claim(r ClaimRequest) Claimed {
	return ClaimedOf(c.Call(http.MethodPost, "/v1/record", Encode(r)))
}

// ClaimedOf decodes the answer to a claim.
func ClaimedOf(a Answer) Claimed {
	out := Claimed{Answer: a}
	out.Answer = Decode(out.Answer, &out)
	return out
}

// PutRequest is the body of PUT /v1/record.
type PutRequest struct {
	Scope      string          `json:"scope"`
	Key        string          `json:"key"`
	Token      string          `json:"token,omitempty"`
	Status     int             `json:"status,omitempty"`
	Body       json.RawMessage `json:"body,omitempty"`
	TTLSeconds int             `json:"ttlSeconds,omitempty"`
}

func (c *Client) Put(r PutRequest) Answer { return c.Call(http.MethodPut, "/v1/record", Encode(r)) }

// View is the answer to a GET.
type View struct {
	Answer    `json:"-"`
	Cached    bool      `json:"cached"`
	State     string    `json:"state"`
	Record    Record    `json:"record"`
	ExpiresAt time.Time `json:"expiresAt"`
}

func recordPath(scope, key string) string {
	return "/v1/record?" + url.Values{"scope": {scope}, "key": {key}}.Encode()
}

// Get reads a record linearizably.
func (c *Client) Get(scope, key string) View { return c.read(recordPath(scope, key)) }

// GetStale reads a record from the node's own state, which may lag behind the leader's.
func (c *Client) GetStale(scope, key string) View {
	return c.read(recordPath(scope, key) + "&consistency=stale")
}

func (c *Client) read(path string) View {
	out := View{Answer: c.Call(http.MethodGet, path, nil)}
	out.Answer = Decode(out.Answer, &out)
	return out
}

// Deleted is the answer to a DELETE.
type Deleted struct {
	Answer  `json:"-"`
	Existed bool `json:"existed"`
}

func (c *Client) Delete(scope, key string) Deleted { return c.delete(recordPath(scope, key)) }

// DeleteIf deletes a record only if it is in the given state.
func (c *Client) DeleteIf(scope, key, state string) Deleted {
	return c.delete(recordPath(scope, key) + "&ifState=" + state)
}

func (c *Client) delete(path string) Deleted {
	out := Deleted{Answer: c.Call(http.MethodDelete, path, nil)}
	out.Answer = Decode(out.Answer, &out)
	return out
}

// LockRequest is the body of POST /v1/record/renew and /v1/record/release.
type LockRequest struct {
	Scope      string `json:"scope"`
	Key        string `json:"key"`
	Token      string `json:"token,omitempty"`
	Owner      string `json:"owner,omitempty"`
	LockMs     *int64 `json:"lockMs,omitempty"`
	NewAttempt bool   `json:"newAttempt,omitempty"`
}

func (c *Client) Renew(r LockRequest) Answer {
	return c.Call(http.MethodPost, "/v1/record/renew", Encode(r))
}

func (c *Client) Release(r LockRequest) Answer {
	return c.Call(http.MethodPost, "/v1/record/release", Encode(r))
}

// BatchOperation is an element of POST /v1/batch.
type BatchOperation struct {
	Claim   *ClaimRequest `json:"claim,omitempty"`
	Save    *PutRequest   `json:"save,omitempty"`
	Renew   *LockRequest  `json:"renew,omitempty"`
	Release *LockRequest  `json:"release,omitempty"`
}

// Batch returns an answer for each operation. If the whole request fails, every operation gets the answer to that request.
func (c *Client) Batch(operations []BatchOperation) []Answer {
	var out struct {
		Results []json.RawMessage `json:"results"`
	}
	whole := Decode(c.Call(http.MethodPost, "/v1/batch", Encode(map[string]any{"operations": operations})), &out)
	if whole.Outcome == OK && len(out.Results) != len(operations) {
		whole.Outcome = Unknown
	}
	answers := slices.Repeat([]Answer{whole}, len(operations))
	if whole.Outcome != OK {
		return answers
	}
	for i, body := range out.Results {
		problem := struct {
			Status int    `json:"status"`
			Code   string `json:"code"`
		}{Status: http.StatusOK}
		a := Decode(Answer{Status: whole.Status, Body: body}, &problem)
		if a.Outcome == OK {
			a.Outcome = classify(problem.Status, problem.Code)
			a.Status = problem.Status
			a.Code = problem.Code
		}
		answers[i] = a
	}
	return answers
}

// Encode returns v as JSON.
func Encode(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic("a request that cannot be encoded: " + err.Error())
	}
	return b
}

// Decode decodes the body of a successful response into the parameter `out`. If the body cannot be decoded, it returns an
// answer with the outcome Unknown.
func Decode(a Answer, out any) Answer {
	if a.Outcome != OK {
		return a
	}
	if err := json.Unmarshal(a.Body, out); err != nil {
		return Answer{Outcome: Unknown, Status: a.Status, Body: a.Body, Err: fmt.Errorf("%s: %w", a.Body, err)}
	}
	return a
}

// MaxTries limits how often a test repeats one call when the leader changes meanwhile, as it may on a busy machine.
const MaxTries = 50
