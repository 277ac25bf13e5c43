package server

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
	"github.com/syllecta/syllecta/internal/assert"
)

func write(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

// selfSigned returns a certificate and its key, as PEM.
func selfSigned(t *testing.T, name string) (cert, key string) {
	t.Helper()
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour)}
	certDER, certErr := x509.CreateCertificate(rand.Reader, template, template, public, private)
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(private)
	if err := errors.Join(certErr, keyErr); err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER})),
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}))
}

// httpsSettings are those of a node with a certificate named n1, which is also its CA.
func httpsSettings(t *testing.T) settings.Node {
	t.Helper()
	dir := t.TempDir()
	s := settings.Node{HTTPCertFile: dir + "/http.pem", HTTPKeyFile: dir + "/http.key", Cluster: cluster.Config{NodeCAFile: dir + "/ca.pem"}}
	s.API.Metrics = prometheus.NewRegistry()
	cert, key := selfSigned(t, "n1")
	write(t, s.HTTPCertFile, cert)
	write(t, s.HTTPKeyFile, key)
	write(t, s.Cluster.NodeCAFile, cert)
	return s
}

func TestHTTPCertificateReloads(t *testing.T) {
	t.Parallel()
	s := httpsSettings(t)
	certificate, err := cluster.NewReloaded(func() (tls.Certificate, error) {
		return cluster.ReadKeyPair(s.HTTPCertFile, s.HTTPKeyFile)
	}, s.HTTPCertFile, s.HTTPKeyFile)
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	kept := &onDemand[tls.Certificate]{files: certificate, log: slog.New(slog.NewTextHandler(&log, nil))}
	first := kept.current().Leaf
	replace := func(path, content string) {
		write(t, path, content)
		if err := os.Chtimes(path, time.Time{}, time.Now().Add(time.Second)); err != nil {
			t.Fatal(err)
		}
	}
	cert, key := selfSigned(t, "n2")
	replace(s.HTTPKeyFile, key)
	kept.checked.Add(-int64(filesCheckedEvery)) // as if the time had passed
	if got := kept.current().Leaf; !got.Equal(first) || !strings.Contains(log.String(), "stays in use") {
		t.Errorf("a key without its certificate was taken: %s", log.String())
	}
	replace(s.HTTPCertFile, cert)
	kept.checked.Store(time.Now().Add(time.Hour).UnixNano()) // as if the clock had been set back
	if got := kept.current().Leaf; got.Equal(first) || !strings.Contains(log.String(), "reloaded the") {
		t.Errorf("the new certificate was not taken: %s", log.String())
	}
}

func TestHangingFileSystemDelaysOnlyOneCaller(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "http.pem")
	hangs := make(chan struct{}, 1)
	recovered := make(chan struct{})
	files, err := cluster.NewReloaded(func() (string, error) {
		content, err := os.ReadFile(path)
		if errors.Is(err, os.ErrNotExist) {
			return "old", nil
		}
		hangs <- struct{}{}
		<-recovered
		return string(content), err
	}, path)
	assert.Must(t, err)
	kept := &onDemand[string]{files: files, log: slog.New(slog.DiscardHandler)}
	call := func() <-chan string {
		kept.checked.Add(-int64(filesCheckedEvery)) // as if the time had passed
		value := make(chan string, 1)
		go func() { value <- kept.current() }()
		return value
	}

	write(t, path, "new")
	first := call()
	<-hangs
	select {
	case value := <-call():
		assert.Equal(t, "the second caller's value", value, "old")
	case <-time.After(30 * time.Second):
		t.Error("the second caller waits for the file system, too")
	}
	close(recovered)
	assert.Equal(t, "the first caller's value", <-first, "new")
}

func TestSecureHTTP(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	registry, s := prometheus.NewRegistry(), httpsSettings(t)
	s.API.Logger, s.API.Metrics = slog.New(slog.NewTextHandler(&log, nil)), registry
	if err := secureHTTP(&s, new(reloads)); err != nil {
		t.Fatal(err)
	}
	pair, err := s.API.TLS.GetCertificate(nil)
	if err != nil || pair.Leaf.Subject.CommonName != "n1" {
		t.Fatalf("got %v", err)
	}
	if _, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: s.API.ForwardRoots()}); err != nil {
		t.Errorf("a leader's certificate is not trusted: %v", err)
	}
	families, err := registry.Gather()
	if assert.NoError(t, "gathering metrics", err) && assert.Equal(t, "metric families", len(families), 1) {
		assert.Equal(t, "the certificate's expiry", families[0].GetMetric()[0].GetGauge().GetValue(), float64(pair.Leaf.NotAfter.Unix()))
	}
	if log.Len() > 0 {
		t.Errorf("logged %s", log.String())
	}
	plain := settings.Node{}
	if assert.NoError(t, "without files", secureHTTP(&plain, new(reloads))) {
		assert.Equal(t, "TLS without files", plain.API.TLS, nil)
		assert.Equal(t, "ForwardRoots is set without files", plain.API.ForwardRoots != nil, false)
	}
	for _, name := range []string{"http.key", "ca.pem"} {
		s := httpsSettings(t)
		write(t, filepath.Join(filepath.Dir(s.HTTPKeyFile), name), "x")
		if err := secureHTTP(&s, new(reloads)); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func vaultFrom(path string, log *slog.Logger) (*envelope.Vault, error) {
	var s settings.Node
	s.KEKFile = path
	s.API.Logger = log
	err := openVault(&s, new(reloads))
	return s.API.Vault, err
}

// TestVaultFollowsItsFile: a running server works with the keys that the file has now, and never loses good ones to a
// file that makes no sense.
func TestVaultFollowsItsFile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "kek")
		first, firstLine := envelope.NewKEK()
		next, nextLine := envelope.NewKEK()
		write(t, path, firstLine)
		var log strings.Builder
		vault, err := vaultFrom(path, slog.New(slog.NewTextHandler(&log, nil)))
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct{ content, want string }{{firstLine, first}, {nextLine + "\n" + firstLine, next}, {"kek_1:x\n", next}} {
			write(t, path, c.content)
			time.Sleep(filesCheckedEvery)
			if id, ok := vault.Current(); id != c.want || !ok {
				t.Errorf("got %q, %v; want %q", id, ok, c.want)
			}
		}
		said := log.String()
		assert.Lacks(t, "log", said, "kek_1:x")
		assert.Contains(t, "log", said, "line 1: the key kek_1", "the old one stays in use")
	})
}

func TestOpenVaultRefuses(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "kek")
	if _, err := vaultFrom(path, slog.New(slog.DiscardHandler)); err == nil || !strings.Contains(err.Error(), "key-encryption keys: open ") {
		t.Errorf("no file: got %v", err)
	}
	vault, err := vaultFrom("", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if _, ok := vault.Current(); ok {
		t.Error("there is a key without a file")
	}
}
