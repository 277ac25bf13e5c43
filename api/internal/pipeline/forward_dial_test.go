package pipeline_test

import (
	"crypto/x509"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
)

// The leader listens on 127.0.0.1, and its certificate has ::1, too. So ::1 stands for a name that resolves to an outdated address.
func TestForwardingToTheRaftHost(t *testing.T) {
	t.Parallel()
	certificate, roots := testCertificate(t)
	p := apitest.NewPair(t, api.FollowersForward)
	_, port, err := net.SplitHostPort(apitest.Serve(t, apitest.NewServer(t, p.Leader, withTLS(certificate))).Addr)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, httpHost, raftAddr string
		want                     int
	}{
		{"an outdated name", "::1", "127.0.0.1:4100", http.StatusOK},
		{"a pod's address in brackets", "::1", "[127.0.0.1]:4100", http.StatusOK},
		{"no Raft address", "::1", "", http.StatusServiceUnavailable},
		{"a certificate for the Raft host, but not for the name", "localhost", "127.0.0.1:4100", http.StatusServiceUnavailable},
	} {
		leader := p.Peer
		leader.HTTPURL = "https://" + net.JoinHostPort(c.httpHost, port)
		leader.RaftAddr = c.raftAddr
		p.Follower.Follow(&leader)
		follower, _ := defaultForwarder(t, p.Follower, func(cfg *api.Config) {
			cfg.Followers = api.FollowersForward
			cfg.ForwardRoots = func() *x509.CertPool { return roots }
		})
		if c.want == http.StatusServiceUnavailable {
			follower.ShortenLeaderWait()
		}
		if w := apitest.Call(t, follower, "POST", "/v1/record", someClaim, apitest.AsTenant(p.Key)); w.Code != c.want {
			t.Errorf("%s: got %d %s, want %d", c.name, w.Code, w.Body, c.want)
		}
	}
}

// TestForwardingKeepsItsConnections sends two waves of requests, which the leader answers all at once, as it does after a commit.
func TestForwardingKeepsItsConnections(t *testing.T) {
	t.Parallel()
	const callers = 192
	var connections atomic.Int64
	arrived, committed := make(chan struct{}), make(chan struct{})
	leader := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		arrived <- struct{}{}
		<-committed
	}))
	leader.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	leader.Start()
	defer leader.Close()
	follower, _ := defaultForwarder(t, nil, func(*api.Config) {})
	forwarder := &http.Client{Transport: follower.Pipeline.Forwarder()}

	for range 2 {
		var wave sync.WaitGroup
		for range callers {
			wave.Go(func() {
				resp, err := forwarder.Get(leader.URL)
				if err != nil {
					t.Error(err)
					return
				}
				resp.Body.Close()
			})
			<-arrived
		}
		for range callers {
			committed <- struct{}{}
		}
		wave.Wait()
	}
	if got := connections.Load(); got != callers {
		t.Errorf("two waves opened %d connections, want %d", got, callers)
	}
}
