package client

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

// fakeHost responds to a request, or returns the error of a failed connection.
type fakeHost func(http.ResponseWriter, *http.Request) error

// fakeHosts is a transport without a network, for tests in virtual time. Its keys are host names.
type fakeHosts map[string]fakeHost

func (hosts fakeHosts) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if err := hosts[r.URL.Host](w, r); err != nil {
		return nil, err
	}
	resp := w.Result()
	resp.Request = r
	return resp, nil
}

// client returns a client whose servers are the hosts in a list such as "a,b".
func (hosts fakeHosts) client(t *testing.T, list string, options ...Option) *Client {
	servers := "https://" + strings.ReplaceAll(list, ",", ",https://")
	return newTestClient(t, append(options, WithServers(servers), WithHTTPClient(&http.Client{Transport: hosts}), WithBatching())...)
}

func stoppedHost(http.ResponseWriter, *http.Request) error { return syscall.ECONNREFUSED }

func untrustedHost(http.ResponseWriter, *http.Request) error {
	return &tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}}
}

func leaderlessHost(w http.ResponseWriter, _ *http.Request) error {
	unavailable(w, "no_leader", 0)
	return nil
}

func servingHost(w http.ResponseWriter, _ *http.Request) error {
	_, err := io.WriteString(w, "{}")
	return err
}

func followerOf(leader string) fakeHost {
	return func(w http.ResponseWriter, r *http.Request) error {
		redirectTo(func() string { return "https://" + leader })(w, r)
		return nil
	}
}

// electedAfter behaves like `before` for the given time, and serves from then on.
func electedAfter(d time.Duration, before fakeHost) fakeHost {
	elected := time.Now().Add(d)
	return func(w http.ResponseWriter, r *http.Request) error {
		if time.Now().Before(elected) {
			return before(w, r)
		}
		return servingHost(w, r)
	}
}

func createTenant(t *testing.T, c *Client) error {
	_, err := c.CreateTenant(t.Context(), types.NewTenant{Slug: "shop"})
	return err
}

// callsOfEachKind has a call for each way in which the client sends a request.
var callsOfEachKind = map[string]func(*testing.T, *Client) error{
	"change": createTenant,
	"read": func(t *testing.T, c *Client) error {
		_, err := c.Keys(t.Context())
		return err
	},
	"claim": func(t *testing.T, c *Client) error {
		_, err := c.ClaimRecord(t.Context(), types.Claim{Scope: "s", Key: "k"})
		return err
	},
	"download": func(t *testing.T, c *Client) error {
		_, err := c.SaveSnapshot(t.Context())
		return err
	},
}

// eachCall runs a test in virtual time, for each kind of call and each list of hosts.
func eachCall(t *testing.T, lists []string, test func(t *testing.T, list string, call func(*testing.T, *Client) error)) {
	for _, list := range lists {
		for kind, call := range callsOfEachKind {
			t.Run(list+"/"+kind, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { test(t, list, call) })
			})
		}
	}
}

func isCertificateError(err error) bool {
	_, is := errors.AsType[*tls.CertificateVerificationError](err)
	return is
}

func TestFailFastOutlastsRedirectsToALostLeader(t *testing.T) {
	t.Parallel()
	eachCall(t, []string{"a", "a,lost,b", "lost,a,b"}, func(t *testing.T, list string, call func(*testing.T, *Client) error) {
		follower := electedAfter(time.Second, followerOf("lost"))
		hosts := fakeHosts{"lost": stoppedHost, "a": follower, "b": follower}

		assert.Must(t, call(t, hosts.client(t, list, WithFailFast())))
	})
}

func TestBadCertificateOfOneServerIsSkipped(t *testing.T) {
	t.Parallel()
	lists := []string{"bad,good", "bad,stopped,good", "stopped,bad,good", "bad,electing", "electing,bad"}
	eachCall(t, lists, func(t *testing.T, list string, call func(*testing.T, *Client) error) {
		hosts := fakeHosts{
			"bad": untrustedHost, "stopped": stoppedHost, "good": servingHost, "electing": electedAfter(time.Second, leaderlessHost),
		}

		assert.Must(t, call(t, hosts.client(t, list)))
	})
}

func TestWrongCAIsReportedAtOnce(t *testing.T) {
	t.Parallel()
	lists := []string{"bad", "bad,bad,bad", "stopped,bad,bad", "bad,bad,stopped", "follower", "follower,bad,follower"}
	eachCall(t, lists, func(t *testing.T, list string, call func(*testing.T, *Client) error) {
		hosts := fakeHosts{"bad": untrustedHost, "stopped": stoppedHost, "follower": followerOf("bad")}
		began := time.Now()

		err := call(t, hosts.client(t, list))

		if !isCertificateError(err) {
			t.Errorf("got %v, want the error of the certificate", err)
		}
		assert.Equal(t, "virtual time", time.Since(began), 0)
	})
}

// Callers act on ErrUnavailable: the middleware may fail open, and `syllecta once` exits with the code for "try again".
func TestBadCertificateDoesNotHideAnOutage(t *testing.T) {
	t.Parallel()
	eachCall(t, []string{"bad,a,a", "a,bad,a", "a,a,bad"}, func(t *testing.T, list string, call func(*testing.T, *Client) error) {
		hosts := fakeHosts{"bad": untrustedHost, "a": leaderlessHost}

		err := call(t, hosts.client(t, list))

		assert.Equal(t, "code", CodeOf(err), "no_leader")
	})
}

func TestChangeThatMayHaveArrivedIsNotRepeated(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		arrivals := 0
		hosts := fakeHosts{"bad": untrustedHost, "follower": followerOf("leader")}
		hosts["leader"] = func(w http.ResponseWriter, _ *http.Request) error {
			arrivals++
			unavailable(w, codeOutcomeUnknown, 0)
			return nil
		}

		err := createTenant(t, hosts.client(t, "bad,follower,leader"))

		assert.Equal(t, "code", CodeOf(err), codeOutcomeUnknown)
		assert.Equal(t, "requests at the leader", arrivals, 1)
	})
}

// A gateway in front of the nodes may demand the token on every path.
func TestReadySendsTheToken(t *testing.T) {
	t.Parallel()
	s := newServer(t, respond("ok"))

	assert.Must(t, newTestClient(t, WithServers(s.URL), WithAPIKey("ck_1")).Ready(t.Context()))

	assert.SliceEqual(t, "requests", s.got(), []string{"GET /readyz  ck_1"})
}
