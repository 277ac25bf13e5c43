package releases

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

// warnings runs today's command line as the admin against one node, and returns what it prints on standard error.
func (c *cluster) warnings(t *testing.T, place int, args ...string) string {
	t.Helper()
	flags := []string{"--server", c.urls[place], "--admin-token-file", filepath.Join(c.dir, "admin-token")}
	cmd := exec.CommandContext(t.Context(), today.binary(t), slices.Concat(args, flags)...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	if err := cmd.Run(); err != nil {
		t.Fatalf("%s: %v\n%s", args, err, &stderr)
	}
	return stderr.String()
}

// TestCommandWarnsOfIgnoredFields: version 0.8.0 does not know the secret for re-signing. Followers pass its header on.
func TestCommandWarnsOfIgnoredFields(t *testing.T) {
	needEarlier(t)
	t.Parallel()
	secret := filepath.Join(t.TempDir(), "secret")
	assert.Must(t, os.WriteFile(secret, []byte("a secret of the provider"), 0o600))
	old := released("0.8.0")
	for v, want := range map[*version]int{&old: 1, &today: 0} {
		c := startCluster(t, *v, newKEK(t, *v))
		c.wantLevel(t, v.level)
		c.cli(t, today, "tenant", "create", "shop")
		c.cli(t, today, "source", "create", "github", "--tenant=shop", "--raw", "--secret-file", secret,
			"--callback-url=http://127.0.0.1:9/hooks")
		for place := range c.urls {
			got := c.warnings(t, place, "source", "update", "github", "--tenant=shop", "--resign-secret-file", secret)
			if n := strings.Count(got, `the cluster ignored the unknown field "resignSecret"`); n != want {
				t.Errorf("%s, %s: %d warnings, want %d:\n%s", v.name, nodeID(place), n, want, got)
			}
		}
	}
}
