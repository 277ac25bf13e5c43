package deploy

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/internal/balancer"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestNewCABehindHAProxy changes the CA in the manual's steps, and then restarts the nodes. A second HAProxy is not reloaded,
// to show that this step is necessary. Until the restart, it can still resume its TLS sessions.
func TestNewCABehindHAProxy(t *testing.T) {
	t.Parallel()
	addresses, err := testcluster.FreeAddresses(9)
	assert.Must(t, err)
	s := newSite(t)
	s.startBalancer(t, balancer.HAProxy, addresses[:3])
	forgotten := *s
	forgotten.url = "https://" + testcluster.FreeAddress(t)
	forgotten.startBalancer(t, balancer.HAProxy, addresses[:3])

	settings := balancer.WriteSettings(t, s.url, "127.0.0.1")
	var stops [3]func()
	thrice(func(i int) { stops[i] = start(t, s.nodeCommand(i, addresses, settings)) })
	cli := container(s.command)
	cli.await(t, `"healthyVoters":3`, "cluster status --json")
	container(forgotten.command).await(t, `"healthyVoters":3`, "cluster status --json")

	output(t, s.command("tls", "init", "--dir=next", "n0=127.0.0.1", "n1=127.0.0.1", "n2=127.0.0.1"))
	newCA := contentOf(t, s.path("next/ca.pem"))
	s.replaceFile(t, "ca.pem", newCA+contentOf(t, s.path("tls/ca.pem")))
	s.Reload()

	thrice(func(i int) {
		for _, suffix := range []string{".pem", ".key", "-http.pem", "-http.key"} {
			name := fmt.Sprint("n", i, suffix)
			s.replaceFile(t, name, contentOf(t, s.path("next/"+name)))
		}
		awaitCertificateFrom(t, newCA, addresses[i])
	})
	s.replaceFile(t, "ca.pem", newCA)
	s.Reload()

	thrice(func(i int) {
		stops[i]()
		start(t, s.nodeCommand(i, addresses, settings))
		cli.await(t, `"healthyVoters":3`, "cluster status --json")
	})
	cli.await(t, `"monthlyClaims":7`, "plan set gold --monthly-claims 7 --json")
	testcluster.Eventually(t, "the HAProxy with the old CA reaches no node", func() bool {
		return forgotten.send(t.Context(), "GET", "/livez") == http.StatusServiceUnavailable
	})
}

// replaceFile replaces a file of the directory tls in one step, because the nodes may read it at any time.
func (s *site) replaceFile(t *testing.T, name, content string) {
	t.Helper()
	path := filepath.Join(s.dir, "tls", name)
	assert.Must(t, os.WriteFile(path+".new", []byte(content), 0o600))
	assert.Must(t, os.Rename(path+".new", path))
}

func awaitCertificateFrom(t *testing.T, ca, address string) {
	t.Helper()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(ca))
	assert.Must(t, testcluster.Poll(func() error {
		conn, err := tls.Dial("tcp", address, &tls.Config{RootCAs: roots})
		if err != nil {
			return err
		}
		return conn.Close()
	}))
}
