package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/spf13/cobra"
)

func TestLocalNodeComesLast(t *testing.T) {
	t.Parallel()
	const token = "the-token-of-this-node"
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte(token), 0o600); err != nil {
		t.Fatal(err)
	}
	for variable, want := range map[string]string{
		"":                     "https://node1 ca.pem " + token,
		"SYLLECTA_SERVER":      "given  ", // another server gets nothing of this node
		"SYLLECTA_CA_FILE":     "https://node1 given " + token,
		"SYLLECTA_ADMIN_TOKEN": "https://node1 ca.pem given",
		"SYLLECTA_API_KEY":     "https://node1 ca.pem given",
	} {
		f := NewTenantFlags(&Terminal{
			Env:       func(name string) string { return map[string]string{variable: "given"}[name] },
			LocalNode: func() (LocalNode, error) { return LocalNode{"https://node1", "ca.pem", file}, nil },
		})
		f.AddTo(new(cobra.Command), "")
		secret, _ := f.APIKey()
		if secret == "" {
			secret, _ = f.Token()
		}
		if got := f.Addresses()[0] + " " + f.CAFile() + " " + secret; got != want {
			t.Errorf("%s: got %q, want %q", variable, got, want)
		}
	}
}
