package gatewaycmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/fsm"
)

// These are the limits of types.ListenerResponse.
const (
	maxResponseBodyBytes = 16 << 10
	maxRetryAfterBytes   = 64
)

// service is the user's program, to which a listener sends the attempts. Nothing in an attempt or a response can change the URL.
type service struct {
	url  *url.URL
	http *http.Client
}

func newService(u *url.URL) *service {
	return &service{url: u, http: &http.Client{
		Transport: &http.Transport{
			DisableCompression:  true,
			MaxIdleConnsPerHost: fsm.MaxSourceConcurrency,
			IdleConnTimeout:     time.Minute,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// attemptResult is what a listener prints about an attempt.
type attemptResult struct {
	At         time.Time `json:"at"`
	EventID    string    `json:"eventId"`
	Type       string    `json:"type"`
	StatusCode int       `json:"statusCode,omitzero"`
	Error      string    `json:"error,omitzero"`
	LatencyMs  int64     `json:"latencyMs"`
	Body       string    `json:"body,omitzero"` // the beginning of a failed response

	response types.ListenerResponse
	err      error    // why there was no response
	location *url.URL // the target of a redirect, or nil
}

func (r *attemptResult) line() string {
	status := strconv.Itoa(r.StatusCode)
	if r.err != nil {
		status, _ = diagnose(r.err)
	}
	line := fmt.Sprintf("%s  %s  %s  %s  %s  %s",
		r.At.Format(time.TimeOnly), r.EventID, cmp.Or(r.Type, "-"), status, cli.ShortDuration(r.LatencyMs), r.Body)
	return strings.TrimSpace(line)
}

// send makes one attempt.
func (s *service) send(ctx context.Context, a *types.ListenerAttempt) *attemptResult {
	r := &attemptResult{At: time.Now(), EventID: http.Header(a.Headers).Get("Webhook-Id"), Type: a.Type}
	r.response.AttemptID = a.ID

	ctx, cancel := context.WithTimeout(ctx, time.Duration(min(a.TimeoutMs, fsm.MaxTimeoutMs))*time.Millisecond)
	defer cancel()
	var isConnected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { isConnected.Store(false) }, // runs again if an idle connection turns out to be closed
		GotConn: func(httptrace.GotConnInfo) { isConnected.Store(true) },
	})
	resp, err := s.post(ctx, a)
	r.LatencyMs = time.Since(r.At).Milliseconds()
	if err != nil {
		r.err = err
		r.Error = failureText(err)
		r.response.Refused = !isConnected.Load()
		return r
	}
	defer resp.Body.Close()

	r.StatusCode = resp.StatusCode
	r.location, _ = resp.Location() // most responses have none
	r.response.Status = int64(max(resp.StatusCode, http.StatusContinue))
	if after := resp.Header.Get("Retry-After"); len(after) <= maxRetryAfterBytes {
		r.response.RetryAfter = strings.ToValidUTF8(cli.Printable(after), "")
	}
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxResponseBodyBytes)) // the status counts, whatever the body
	if resp.StatusCode >= http.StatusMultipleChoices {
		r.response.Body = base64.StdEncoding.EncodeToString(body)
		r.Body = cli.Shorten(strings.Join(strings.Fields(string(body)), " "))
	}
	return r
}

func (s *service) post(ctx context.Context, a *types.ListenerAttempt) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url.String(), bytes.NewReader(a.Body))
	if err != nil {
		return nil, err
	}
	for name, values := range a.Headers {
		// With its usual spelling, net/http ignores a header such as Host, which would select another service.
		req.Header[http.CanonicalHeaderKey(name)] = values
	}
	return s.http.Do(req)
}

// failureText says why a request got no response.
func failureText(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return "no response in time"
	}
	if errors.Is(err, context.Canceled) { // the user has stopped the listener
		return "interrupted"
	}
	if e, ok := errors.AsType[*url.Error](err); ok {
		err = e.Err
	}
	return cli.Shorten(err.Error())
}
