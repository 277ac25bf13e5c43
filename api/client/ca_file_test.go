package client_test

import (
	"context"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/syllecta/syllecta/api/client"
)

func TestClientsWithOneCAShareTheirConnections(t *testing.T) {
	t.Parallel()
	var dials atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") }))
	server.Config.ConnContext = func(ctx context.Context, _ net.Conn) context.Context { dials.Add(1); return ctx }
	server.StartTLS()
	defer server.Close()
	file := filepath.Join(t.TempDir(), "ca.pem")
	connect := func(certificate []byte) (*client.Client, error) {
		text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})
		if err := os.WriteFile(file, append(text, file...), 0o600); err != nil { // no other test has this content
			t.Fatal(err)
		}
		return client.New(client.WithServers(server.URL), client.WithAPIKey("k"), client.WithCAFile(file))
	}
	for range 1500 {
		c, err := connect(server.Certificate().Raw)
		if err == nil {
			_, err = c.Plans(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if n := dials.Load(); n > 20 {
		t.Errorf("1,500 clients opened %d connections", n)
	}
	if _, err := connect([]byte("no certificate")); err == nil {
		t.Error("a client trusts what the file had before")
	}
}
