package api

import (
	"bytes"
	"crypto/x509"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/test/testcluster"
)

const someClaim = `{"scope":"s","key":"k"}`

// defaultForwarder is a follower whose only setting for forwarding is a public URL.
func defaultForwarder(t *testing.T, n node, change func(*Config)) (*Server, *bytes.Buffer) {
	log := new(bytes.Buffer)
	s := newTestServer(t, n, func(c *Config) {
		c.PublicURL, c.Logger = &url.URL{Scheme: "https", Host: "in.example"}, slog.New(slog.NewTextHandler(log, nil))
		change(c)
	})
	// A busy machine may need longer than forwardDialTimeout for a connection, and the node would rightly redirect.
	dialer := new(net.Dialer)
	s.forwarder.DialContext, s.forwarder.DialTLSContext = dialer.DialContext, dialTLS(dialer, s.cfg.ForwardRoots)
	t.Cleanup(s.forwarder.CloseIdleConnections)
	return s, log
}

// closedURL returns an address at which nobody listens, not even another test.
func closedURL(t *testing.T) string { return "http://" + testcluster.FreeAddress(t) }

func TestDefaultForwardingFallsBack(t *testing.T) {
	t.Parallel()
	certificate, roots := testCertificate(t)
	p := newPair(t, FollowersForward)
	p.peer.HTTPURL = "https://" + serve(t, newTestServer(t, p.leader, withTLS(certificate))).addr
	trusted := x509.NewCertPool()
	s, log := defaultForwarder(t, p.follower, func(c *Config) {
		c.ForwardRoots, c.LeaderWait = func() *x509.CertPool { return trusted }, time.Hour // no election is awaited
	})
	for range 3 {
		w := call(t, s, "POST", "/v1/record", someClaim, asTenant(p.key))
		wantProblem(t, w, problem.NotLeader)
		location, ok := strings.CutPrefix(w.Header().Get("Location"), p.peer.HTTPURL)
		if w = call(t, p.leaderAPI, "POST", location, someClaim); !ok || w.Code != http.StatusOK {
			t.Fatalf("at %s: %d %s", location, w.Code, w.Body)
		}
	}
	wantProblem(t, call(t, s, "POST", "/v1/admin/tenants", `{"slug":"new"}`, asAdmin), problem.NotLeader)
	if strings.Count(log.String(), `level=WARN msg="cannot forward`) != 1 || !strings.Contains(log.String(), "unknown authority") {
		t.Errorf("want one warning with the cause:\n%s", log)
	}

	later := s.now().Add(fallbackPeriod)
	trusted, s.now = roots, func() time.Time { return later }
	if w := call(t, s, "POST", "/v1/record", someClaim, asTenant(p.key)); w.Code != http.StatusOK || s.fallback.Load() != nil {
		t.Errorf("with the right CA: %d %s", w.Code, w.Body)
	}
}

func TestUnreachableLeader(t *testing.T) {
	t.Parallel()
	for mode, want := range map[FollowerMode]int{"": http.StatusTemporaryRedirect, FollowersForward: http.StatusServiceUnavailable} {
		p := newPair(t, FollowersForward)
		p.peer.HTTPURL = closedURL(t)
		s, _ := defaultForwarder(t, p.follower, func(c *Config) { c.Followers = mode })
		if w := call(t, s, "POST", "/v1/record", someClaim, asTenant(p.key)); w.Code != want {
			t.Errorf("followers %q: %d %s", mode, w.Code, w.Body)
		}
	}
}

// electing names a dead leader first, and the next leader afterwards.
type electing struct {
	*fakeNode
	dead *cluster.Peer
}

func (n *electing) Leader() (cluster.Peer, bool) {
	if dead := n.dead; dead != nil {
		n.dead = nil
		return *dead, true
	}
	return n.fakeNode.Leader()
}

func TestDefaultForwardingWaitsForAnElection(t *testing.T) {
	t.Parallel()
	p := newPair(t, FollowersForward)
	n := &electing{fakeNode: p.follower}
	s, log := defaultForwarder(t, n, func(c *Config) { c.LeaderWait = time.Minute })
	n.dead = &cluster.Peer{ID: "n3", HTTPURL: closedURL(t), TicketKey: p.peer.TicketKey}
	if w := call(t, s, "POST", "/v1/record", someClaim, asTenant(p.key)); w.Code != http.StatusOK || strings.Contains(log.String(), "WARN") {
		t.Errorf("%d %s\n%s", w.Code, w.Body, log)
	}
}
