package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestReadAdminToken(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		content string
		mode    os.FileMode
		want    string // in the error; "" for none
	}{
		"good":            {"  0123456789abcdef\n", 0o600, ""},
		"read only":       {"0123456789abcdef", 0o400, ""},
		"group can write": {"0123456789abcdef", 0o660, "can be read by others (mode 0660); run: chmod 600 "},
		"others can read": {"0123456789abcdef", 0o604, "run: chmod 600 "},
		"short":           {"0123456789abcde\n", 0o600, "contains 15 bytes; it must contain 16 to 4096"},
		"empty":           {"", 0o600, "contains 0 bytes"},
		"long":            {strings.Repeat("x", cli.MaxAdminTokenBytes+1), 0o600, "it must contain 16 to 4096"},
		"two lines":       {"0123456789abcdef\n0123456789abcdef", 0o600, "contains 2 lines"},
	} {
		token, err := cli.ReadAdminToken(clitest.WriteFile(t, c.content, c.mode))
		if c.want == "" && assert.NoError(t, name, err) {
			assert.Equal(t, name+": token", token, "0123456789abcdef")
		}
		if c.want != "" && assert.NotEqual(t, name+": error", err, nil) {
			assert.Contains(t, name+": error", err.Error(), c.want)
			assert.Lacks(t, name+": error", err.Error(), "abcde")
			assert.Equal(t, name+": token", token, "")
		}
	}
	if _, err := cli.ReadAdminToken(t.TempDir()); err == nil {
		t.Error("a directory was taken for a token file")
	}
	if _, err := cli.ReadAdminToken(filepath.Join(t.TempDir(), "none")); err == nil {
		t.Error("a missing file was taken for a token file")
	}
}

func TestQuotesOfATokenAreNamed(t *testing.T) {
	t.Parallel()
	quoted := `"` + clitest.Token + `"`
	if origin, err := cli.TokenOrigin(clitest.WriteFile(t, quoted, 0o600)); err != nil || !strings.Contains(origin, "quotes") {
		t.Errorf("a refusal would name %q, %v", origin, err)
	}
}
