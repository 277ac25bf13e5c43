package pipeline_test

import (
	"crypto/x509"
	"net"
	"net/http"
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
		if w := apitest.Call(t, follower, "POST", "/v1/record", someClaim, apitest.AsTenant(p.Key)); w.Code != c.want {
			t.Errorf("%s: got %d %s, want %d", c.name, w.Code, w.Body, c.want)
		}
	}
}
