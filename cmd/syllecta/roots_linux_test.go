package main

import (
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/crypto/x509roots/fallback/bundle"

	"github.com/syllecta/syllecta/internal/assert"
)

// TestPrivateCAKeepsPublicRoots runs each case in a process of its own, because a process loads its roots once.
func TestPrivateCAKeepsPublicRoots(t *testing.T) {
	const variable = "TEST_ROOTS"
	store := httptest.NewTLSServer(nil)
	defer store.Close()
	system := os.Getenv(variable)
	if system == "" {
		t.Parallel()
		for _, system := range []string{"image", "distribution", "chosen"} {
			cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
			cmd.Env = append(os.Environ(), variable+"="+system, "GODEBUG=")
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%s: %v\n%s", system, err, out)
			}
		}
		return
	}
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: store.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("SSL_CERT_FILE", ca)
	t.Setenv("SSL_CERT_DIR", t.TempDir())
	_, _ = x509.SystemCertPool() // loads the roots without those of this machine
	if system != "chosen" {
		t.Setenv("SSL_CERT_DIR", "")
	}
	trustPublicRoots(map[string][]string{"distribution": {ca}}[system])
	trusted := func(c *x509.Certificate) bool { _, err := c.Verify(x509.VerifyOptions{}); return err == nil }
	public := false
	for root := range bundle.Roots() {
		cert, err := x509.ParseCertificate(root.Certificate)
		public = public || err == nil && trusted(cert)
	}
	assert.Equal(t, "the private CA is trusted", trusted(store.Certificate()), true)
	assert.Equal(t, "public roots are trusted", public, system == "image")
	assert.Equal(t, "GODEBUG", os.Getenv("GODEBUG"), "")
}
