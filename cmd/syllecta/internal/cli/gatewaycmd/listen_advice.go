package gatewaycmd

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

const (
	// remindEvery is how often a listener repeats its advice, and counts the waiting events, while attempts fail.
	remindEvery = time.Minute
	// countTimeout bounds the request for that count, because the response to an attempt waits for it.
	countTimeout = 2 * time.Second
)

// told remembers what a listener has told its user, so that a series of equal failures gets one explanation.
type told struct {
	mu         sync.Mutex // guards all fields
	advice     []string   // the advice for the last failure
	advisedAt  time.Time  // when that advice was given
	isDown     bool       // the last attempt did not reach the service
	countedAt  time.Time  // when the waiting events were last counted
	sharedWith *types.ListenerKey
}

// isNewAdvice remembers advice, and reports whether it differs from the last one, or is due again.
func (t *told) isNewAdvice(advice []string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	isRepeated := slices.Equal(advice, t.advice) && time.Since(t.advisedAt) < remindEvery
	if len(advice) == 0 || isRepeated {
		return false
	}
	t.advisedAt = time.Now()
	t.advice = advice
	return true
}

// isTimeToCount remembers the outcome of an attempt, and reports whether to tell how many events wait. That is when the service
// has come back, and now and then while attempts fail.
func (t *told) isTimeToCount(r *attemptResult) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	isBack := t.isDown && !r.isDown()
	t.isDown = r.isDown()
	if isBack {
		t.advice = nil
	}
	isDue := !r.isDelivered() && time.Since(t.countedAt) >= remindEvery
	if isBack || isDue {
		t.countedAt = time.Now()
	}
	return isBack || isDue
}

// isNewSharing remembers the other key at the destination, and reports whether it has just appeared.
func (t *told) isNewSharing(other *types.ListenerKey) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	isNew := other != nil && (t.sharedWith == nil || *other != *t.sharedWith)
	t.sharedWith = other
	return isNew
}

func (r *attemptResult) isDelivered() bool {
	return r.StatusCode >= http.StatusOK && r.StatusCode < http.StatusMultipleChoices
}

// isDown reports whether the service was not reached, either directly or through a proxy.
func (r *attemptResult) isDown() bool {
	return r.err != nil || r.StatusCode == http.StatusBadGateway || r.StatusCode == http.StatusServiceUnavailable
}

func (l *listener) isTemporary() bool { return l.recreate != nil }

// explain tells the user what to do about an attempt. The caller has not returned the attempt's response yet, so after an outage
// the count of waiting events appears before those events do.
func (l *listener) explain(ctx context.Context, r *attemptResult) {
	if ctx.Err() != nil {
		return
	}
	mustCount := l.told.isTimeToCount(r)
	if advice := l.adviceFor(r); l.told.isNewAdvice(advice) {
		for _, line := range advice {
			l.note(line)
		}
	}
	if !mustCount {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	d, err := l.api.Destination(ctx, l.sourceID, l.destination)
	if err != nil {
		return // the request for the next attempt reports a failure of the cluster
	}
	if r.isDelivered() {
		d.Delivery.Queued-- // the cluster still counts this attempt's event
	}
	l.noteWaiting(d.Delivery.Queued)
}

func (l *listener) noteWaiting(events int64) {
	if events <= 0 {
		return
	}
	text := "waiting for delivery: " + cli.Count(events, "event")
	if l.isTemporary() {
		text += "; restarting syllecta listen discards waiting events"
	}
	l.note(text)
}

func (l *listener) noteSharing(other *types.ListenerKey) {
	if l.told.isNewSharing(other) {
		l.note(fmt.Sprintf("another listener serves %s with %s, and each event goes to only one of you; "+
			"to get copies instead, run syllecta listen without --destination", l.destination, keyText(*other)))
	}
}

// adviceFor returns the lines that say what to do about an attempt. It returns none if the attempt needs no explanation.
func (l *listener) adviceFor(r *attemptResult) []string {
	if r.err != nil {
		if _, advice := diagnose(r.err); advice != "" {
			return []string{l.service.url.Host + " " + advice}
		}
		return nil
	}

	switch r.StatusCode {
	case http.StatusMovedPermanently, http.StatusFound, http.StatusSeeOther, http.StatusTemporaryRedirect, http.StatusPermanentRedirect:
		target := "another URL"
		if r.location != nil {
			target = r.location.Redacted()
		}
		return []string{"your service redirects to " + target + ", and deliveries do not follow redirects; " +
			"pass the handler's final URL to --to, and exempt it from any login"}
	case http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden:
		return l.signatureAdvice
	case http.StatusNotFound, http.StatusMethodNotAllowed:
		return []string{"check that the path in --to is a route of your service that accepts POST"}
	case http.StatusGone:
		next := "run: " + l.withTenant("syllecta source destination enable "+l.quotedSource) + " " + l.destination
		if l.isTemporary() {
			next = "restart syllecta listen"
		}
		return []string{"410 Gone disables the destination, so no more events arrive; fix your handler, and " + next}
	}
	return nil
}

// diagnose says in a few words why a request got no response. advice follows the service's address, and may be empty.
func diagnose(err error) (what, advice string) {
	var (
		lookup      *net.DNSError
		certificate *tls.CertificateVerificationError
		wrongHost   x509.HostnameError
	)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused", "is not accepting connections; start your service, or correct the port in --to; events are retried"
	case errors.As(err, &lookup):
		return "unknown host", "cannot be resolved; correct the host in --to"
	case errors.As(err, &wrongHost):
		return "wrong certificate", "has a certificate for another name; use that name in --to, or an http:// URL"
	case errors.As(err, &certificate):
		return "untrusted certificate", "has a certificate that this machine does not trust (" + certificate.Err.Error() + "); " +
			"use an http:// URL in --to, or add the certificate to the system's trust store; on Linux, you can set SSL_CERT_FILE to its path"
	case errors.Is(err, http.ErrSchemeMismatch):
		return "not HTTPS", "responds in plain HTTP; use an http:// URL in --to"
	case errors.Is(err, context.DeadlineExceeded):
		return "no response in time", "did not respond within the destination's timeout; the event is retried"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET):
		return "connection closed", "closed the connection without a response; check your service's log, and whether it expects https://"
	}
	return failureText(err), ""
}
