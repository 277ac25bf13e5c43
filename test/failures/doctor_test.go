package failures

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// awaitDoctor waits until doctor, having read a node's warnings, says the words or no longer does.
func awaitDoctor(t *testing.T, n *harness.Node, words string, want bool, args ...string) {
	t.Helper()
	var out string
	testcluster.Eventually(t, "doctor on "+n.Name+" is right about: "+words, func() bool {
		out, _ = harness.Command(t.Context(), n, append([]string{"doctor"}, args...)...) // it fails if it finds anything
		return strings.Contains(out, "checks passed") && strings.Contains(out, words) == want
	}, func() string { return out })
}

// giveSecret gives a node its own file for a setting such as kek-file.
func giveSecret(t *testing.T, n *harness.Node, name string, content []byte) {
	t.Helper()
	if err := os.MkdirAll(n.SecretPath(""), 0o700); err != nil {
		t.Fatal(err)
	}
	n.ReplaceSecret(t, name, content)
	n.Args = append(n.Args[:len(n.Args):len(n.Args)], "--"+name+"-file="+n.SecretPath(name))
}

func TestDoctorNamesUnusableFiles(t *testing.T) {
	t.Parallel()
	c, dir := harness.PlanCluster(t, 1), filepath.Join(t.TempDir(), "tls")
	n, trust := c.Nodes[0], "--ca-file="+filepath.Join(dir, "ca.pem")
	harness.RunBinary(t, "tls", "init", "--dir="+dir, "node1="+harness.Loopback)
	n.SecureWith(t, dir)
	giveSecret(t, n, "kek", harness.ReadFile(t, harness.WriteKEK(t)))
	giveSecret(t, n, "admin-token", []byte(harness.AdminToken))
	giveSecret(t, n, "operator-token", []byte("an-operator-token-for-tests"))
	c.RestartAll()

	// Like a new owner, the damage changes neither the size, the mode nor the time of a file. Unlike that, it needs no root.
	good := map[string][]byte{}
	for _, name := range []string{"ca.pem", "http.key", "gossip.key", "kek", "admin-token", "operator-token"} {
		path := n.SecretPath(name)
		good[name] = harness.ReadFile(t, path)
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		n.ReplaceSecret(t, name, bytes.Repeat([]byte(","), len(good[name])))
		if err := os.Chtimes(path, info.ModTime(), info.ModTime()); err != nil {
			t.Fatal(err)
		}
	}
	awaitDoctor(t, n, "node1 would fail to restart", true, trust)
	for name := range good {
		awaitDoctor(t, n, n.SecretPath(name), true, trust)
	}
	if got := n.Metric("syllecta_unusable_files"); int(got) != len(good) {
		t.Errorf("the metric counts %v files", got)
	}
	for name, content := range good {
		n.ReplaceSecret(t, name, content)
	}
	awaitDoctor(t, n, "would fail to restart", false, trust)
}

func TestDoctorNamesTheNodeWithOtherSecrets(t *testing.T) {
	t.Parallel()
	c, kek := harness.PlanCluster(t, 3), harness.WriteKEK(t)
	for _, n := range c.Nodes {
		giveSecret(t, n, "kek", harness.ReadFile(t, kek))
	}
	asked, odd := c.Nodes[0], c.Nodes[2]
	giveSecret(t, odd, "admin-token", []byte("the-admin-token-of-last-year"))
	c.RestartAll()
	asOdd := "--admin-token-file=" + odd.SecretPath("admin-token")
	lead := func(n *harness.Node) {
		testcluster.Eventually(t, n.Name+" leads", func() bool { // only the leader's token works
			_, _ = harness.Command(t.Context(), asked, "cluster", "transfer", n.Name)
			_, _ = harness.Command(t.Context(), odd, "cluster", "transfer", n.Name, asOdd)
			return n.Metric("syllecta_raft_leader") == 1
		})
	}
	for _, leader := range []*harness.Node{odd, asked} {
		lead(leader)
		const words = "The nodes do not have the same admin token: one on node1 and node2; another on node3"
		awaitDoctor(t, asked, words, true)
		awaitDoctor(t, odd, words, true, asOdd)
	}

	odd.ReplaceSecret(t, "admin-token", []byte(harness.AdminToken))
	awaitDoctor(t, odd, "The nodes do not have the same", false)

	harness.RunBinary(t, "kek", "generate", "--add", "--out", kek)
	for _, n := range c.Nodes[:2] {
		n.ReplaceSecret(t, "kek", harness.ReadFile(t, kek))
	}
	id, _, _ := strings.Cut(string(harness.ReadFile(t, kek)), ":")
	awaitDoctor(t, asked, id+": one on node1 and node2; none on node3", true)
	if out, err := harness.Command(t.Context(), asked, "kek", "rewrap"); err == nil || !strings.Contains(out, "node3 is missing "+id) {
		t.Errorf("rewrap while node3 lacks the key: %v\n%s", err, out)
	}
	odd.Kill()
	if out, err := harness.Command(t.Context(), asked, "kek", "rewrap"); err != nil || !strings.Contains(out, "node3") {
		t.Errorf("rewrap while node3 is down: %v\n%s", err, out)
	}
	odd.ReplaceSecret(t, "kek", harness.ReadFile(t, kek))
	odd.Restart()
	awaitDoctor(t, odd, "The nodes do not have the same", false)
}
