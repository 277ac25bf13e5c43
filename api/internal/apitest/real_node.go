package apitest

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/openapicheck"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/test/testcluster"
)

// OpenNode starts a cluster of one node, on real files and sockets.
func OpenNode(t testing.TB) *cluster.Node { return OpenNodeIn(t, t.TempDir()) }

// OpenNodeIn is OpenNode with dir as the data directory.
func OpenNodeIn(t testing.TB, dir string) *cluster.Node {
	t.Helper()
	addr := testcluster.FreeAddress(t)
	n, err := cluster.Open(context.Background(), cluster.Config{
		NodeID: "n1", DataDir: dir, RaftAddr: addr, HTTPURL: "http://" + addr, BootstrapExpect: 1,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		if err := n.Shutdown(ctx); err != nil {
			t.Error(err)
		}
	})
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if _, ok := n.WaitLeader(ctx); !ok {
		t.Fatal("no leader")
	}
	return n
}

// Client talks to a server over the network.
type Client struct {
	t   testing.TB
	URL string
	Key string
}

// Do sends a request with secret as the bearer token, and returns the status and the body of the response. It checks both
// against openapi.json.
func (c *Client) Do(method, path, body, secret string) (int, string) {
	c.t.Helper()
	req, err := http.NewRequest(method, c.URL+path, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+secret)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		c.t.Error(err)
		return 0, ""
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		c.t.Error(err)
	}
	wantDescribed(c.t, &openapicheck.Exchange{
		Method: method, Target: path, Request: []byte(body), Status: resp.StatusCode, Header: resp.Header, Response: b,
	})
	return resp.StatusCode, string(b)
}

// NewClient serves s on a local port, and creates the tenant acme. The client's Key is an API key of that tenant.
func NewClient(t *testing.T, s *Server) (*Client, *Serving) {
	t.Helper()
	v := Serve(t, s)
	c := &Client{t: t, URL: "http://" + v.Addr}

	status, body := c.Do("POST", "/v1/admin/tenants", `{"slug":"acme"}`, fakenode.AdminToken)
	if status != 201 {
		t.Fatalf("creating the tenant: status = %d, want 201; body: %s", status, body)
	}
	status, body = c.Do("POST", "/v1/admin/tenants/acme/keys", ``, fakenode.AdminToken)
	if status != 201 {
		t.Fatalf("creating the API key: status = %d, want 201; body: %s", status, body)
	}

	var made struct{ Secret string }
	if err := json.Unmarshal([]byte(body), &made); err != nil {
		t.Fatalf("creating the API key: decoding %s: %v", body, err)
	}
	c.Key = made.Secret
	return c, v
}
