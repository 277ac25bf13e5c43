package failures

import (
	"bytes"
	"path/filepath"
	"testing"

	"github.com/syllecta/syllecta/test/internal/harness"
)

// rotate takes all nodes one step further, and waits until each has said in its log that it took it.
func (s *secureCluster) rotate(t *testing.T, words string, step func(n *harness.Node)) {
	t.Helper()
	for _, n := range s.Nodes {
		since := len(n.LogText())
		step(n)
		awaitLogged(n, t, since, words)
	}
}

const (
	gossipKeysTaken  = `of="the gossip keys"`
	certificateTaken = `of="the node certificate"`
)

// testGossipRotation replaces the key of gossip in the three steps of the manual, and restarts nobody.
func testGossipRotation(t *testing.T, s *secureCluster, b *book) {
	before := b.check(t)
	file := filepath.Join(s.tls, "gossip.key")
	old := harness.ReadFile(t, file)
	for _, step := range []string{"--add", "--promote", "--prune"} {
		harness.RunBinary(t, "tls", "rotate-gossip", file, step)
		keys := harness.ReadFile(t, file)
		s.rotate(t, gossipKeysTaken, func(n *harness.Node) { n.ReplaceSecret(t, "gossip.key", keys) })
		b.write(t, 1)
	}
	if bytes.Contains(harness.ReadFile(t, file), bytes.TrimSpace(old)) {
		t.Error("the old key is still there")
	}
	wantSameMembers(t, before, b.check(t))
	// Whoever comes back has to find the others with the new key.
	follower := s.Followers()[0]
	follower.Kill()
	follower.Restart()
	b.check(t)
}

// testCertificateRotation replaces the CA and all certificates while everything runs: first everybody trusts both CAs,
// then everybody shows the new certificates, then nobody trusts the old CA.
func testCertificateRotation(t *testing.T, s *secureCluster, b *book) {
	before := b.check(t)
	next := filepath.Join(t.TempDir(), "next")
	makeTLS(t, next, s.Nodes)
	oldCA, newCA := harness.ReadFile(t, filepath.Join(s.tls, "ca.pem")), harness.ReadFile(t, filepath.Join(next, "ca.pem"))
	both := append(bytes.Clone(oldCA), newCA...)

	s.rotate(t, certificateTaken, func(n *harness.Node) {
		n.ReplaceSecret(t, "ca.pem", both)
		n.Trust(t, both)
	})
	b.write(t, 1)
	s.rotate(t, certificateTaken, func(n *harness.Node) {
		for own, made := range n.SecretFiles() {
			if own != "ca.pem" && own != "gossip.key" {
				n.ReplaceSecret(t, own, harness.ReadFile(t, filepath.Join(next, made)))
			}
		}
	})
	b.write(t, 1)
	s.rotate(t, certificateTaken, func(n *harness.Node) {
		n.ReplaceSecret(t, "ca.pem", newCA)
		n.Trust(t, newCA)
	})
	harness.SharedHTTP.CloseIdleConnections()
	wantSameMembers(t, before, b.check(t))
	// Connections live on over a rotation. Now all are made anew, by the new certificates alone.
	for _, n := range s.Nodes {
		n.Kill()
		n.Restart()
	}
	b.write(t, 1)
	wantSameMembers(t, before, b.check(t))
}
