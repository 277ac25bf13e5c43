package alerts

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestAllCertificatesExpire lets real certificates run out while the nodes use them.
func TestAllCertificatesExpire(t *testing.T) {
	testcluster.Nightly(t)
	begin(t)
	dir := filepath.Join(t.TempDir(), "tls")
	c := harness.PlanCluster(t, 3, calm)
	initArgs := []string{"tls", "init", "--dir=" + dir, "--days=4"}
	for _, n := range c.Nodes {
		initArgs = append(initArgs, n.Name+"="+harness.Loopback)
	}
	harness.RunBinary(t, initArgs...)
	var want []string
	for _, n := range c.Nodes {
		n.Args = slices.Clone(n.Args)
		n.SecureWith(t, dir)
		want = append(want, "SyllectaCertificateEnds ticket "+n.Name)
	}
	c.RestartAll()
	p := (&prometheus{caFile: filepath.Join(dir, "ca.pem")}).watch(t, targetsOf(c))

	t.Log("four days before the expiry, there are only tickets")
	p.await(`count(ALERTS{alertname="SyllectaCertificateEnds"}) == 3`)
	p.wantFired(want...)

	t.Log("two days before, there are pages")
	const threePages = `count(ALERTS{alertname="SyllectaCertificateEnds", severity="page", alertstate="firing"}) == 3`
	expireAt(p, c, dir, time.Now().Add(48*time.Hour))
	p.await(threePages)

	// Open connections outlast a certificate. They end sooner or later, so the test does not wait for that.
	t.Log("after the expiry, no scrape succeeds, and the pages still name the cause")
	end := time.Now().Add(time.Minute)
	expireAt(p, c, dir, end)
	p.await(fmt.Sprint("vector(time()) > ", end.Unix()+1))
	p.reconnect()
	p.await(`count(instance:syllecta_scrape_failed:certificate_expired) == 3`)
	p.await(fmt.Sprintf("%s and on () min(timestamp(ALERTS{severity='page'})) > %d", threePages, time.Now().Unix()+1))
	for _, n := range c.Nodes {
		want = append(want, "SyllectaCertificateEnds page "+n.Ports.HTTP)
	}
	p.wantFired(want...)
}

// expireAt gives all nodes certificates that expire at end, and waits until Prometheus has seen them.
func expireAt(p *prometheus, c *harness.Cluster, dir string, end time.Time) {
	t := p.t
	t.Helper()
	ca, err := tls.LoadX509KeyPair(filepath.Join(dir, "ca.pem"), filepath.Join(dir, "ca.key"))
	assert.Must(t, err)
	for _, n := range c.Nodes {
		for _, name := range []string{"node", "http"} {
			pair, err := tls.LoadX509KeyPair(n.SecretPath(name+".pem"), n.SecretPath(name+".key"))
			assert.Must(t, err)
			pair.Leaf.NotAfter = end
			der, err := x509.CreateCertificate(rand.Reader, pair.Leaf, ca.Leaf, pair.Leaf.PublicKey, ca.PrivateKey)
			assert.Must(t, err)
			n.ReplaceSecret(t, name+".pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
		}
	}
	p.await(fmt.Sprintf("count(syllecta_http_certificate_expiry_timestamp_seconds == %d) == 3", end.Unix()))
}
