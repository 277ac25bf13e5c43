package delivery

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/listeners"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// brokenTransport fails every request.
type brokenTransport struct{ err error }

func (b brokenTransport) RoundTrip(*http.Request) (*http.Response, error) { return nil, b.err }

func (s watchedScene) cannotConnect() bool {
	time.Sleep(2 * stuckCheckEvery)
	return s.worker.Destination(s.source).ConnectFailedAtMs != 0
}

func TestFailuresToConnectAreShown(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name          string
		err           error
		want          bool
		wantInherited bool
	}{
		{"refused", dialError{syscall.ECONNREFUSED}, true, true},
		{"no route", dialError{syscall.EHOSTUNREACH}, true, true},
		{"unknown name", dialError{&net.DNSError{IsNotFound: true}}, true, true},
		{"broken resolver", dialError{&net.DNSError{}}, true, true},
		{"forbidden address", dialError{ErrNotAllowed}, true, true},
		{"certificate", dialError{&tls.CertificateVerificationError{}}, true, true},
		{"handshake", dialError{errors.New("tls: handshake failure")}, true, true},
		{"proxy", dialError{errProxyUpstream}, true, true},
		{"no listener", dialError{listeners.ErrMissing}, true, true},
		{"timeout while connecting", dialError{os.ErrDeadlineExceeded}, true, false},
		{"closed during the handshake", dialError{io.EOF}, true, false},
		{"the handler hangs", os.ErrDeadlineExceeded, false, false},
		{"the handler crashes", io.EOF, false, false},
	} {
		play(t, c.name, 500, nil, func(t *testing.T, plain *scene) {
			s := watchedScene{plain}
			s.respond = brokenTransport{c.err}
			s.send(1, "bad", "order.paid")
			assert.Equal(t, "cannot connect", s.cannotConnect(), c.want)
		})
		playStuck(t, c.name+" under an earlier leader", func(t *testing.T, s watchedScene, id fsm.EventID) {
			s.stop()
			nowMs := s.ClusterNowMs()
			s.apply(fsm.ReportAttempt{
				Tenant: tenantID, Event: id, Number: 4, Result: fsm.DeliveryRetry, NextAtMs: nowMs + time.Hour.Milliseconds(),
				Attempt: fsm.Attempt{StartedAtMs: nowMs, Error: describe(c.err)},
			})
			s.elect()
			assert.Equal(t, "cannot connect", s.cannotConnect(), c.wantInherited)
			s.deliverFor(time.Second, time.Second)
			assert.Equal(t, "cannot connect after a delivery", s.cannotConnect(), false)
		})
	}
}

func TestAnyResponseEndsAFailureToConnect(t *testing.T) {
	t.Parallel()
	for _, status := range []int{http.StatusOK, http.StatusInternalServerError} {
		play(t, http.StatusText(status), refuse, nil, func(t *testing.T, plain *scene) {
			s := watchedScene{plain}
			s.down.Store(true)
			s.send(1, "good", "order.paid")
			assert.Equal(t, "cannot connect during the outage", s.cannotConnect(), true)

			s.once.Store(int64(status))
			s.down.Store(false)
			for s.once.Load() != 0 {
				time.Sleep(100 * time.Millisecond)
			}
			time.Sleep(100 * time.Millisecond) // for the response
			assert.Equal(t, "ConnectFailedAtMs", s.worker.Destination(s.source).ConnectFailedAtMs, 0)
		})
	}
}
