package deploycmd

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
)

func secretOf(t *testing.T, dir string, args ...string) string {
	t.Helper()
	secret, errText, code := program.Run(t, nil, append([]string{"tls", "init", "--kubernetes", "--dir", dir}, args...)...)
	if code != cli.ExitOK {
		t.Fatalf("%v: exit code %d, %s", args, code, errText)
	}
	return secret
}

var secretType = regexp.MustCompile(`(?m)^type: .*`)

func TestAnotherDirectoryCannotReplaceTheSecret(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	live := secretType.FindString(secretOf(t, dir))
	if other := secretType.FindString(secretOf(t, t.TempDir())); other == live {
		t.Errorf("both have %q", live)
	}
	if later := secretType.FindString(secretOf(t, dir, "--update", "syllecta-3=syllecta-api")); later != live {
		t.Errorf("%q became %q", live, later)
	}
	for _, args := range [][]string{{"--update", "n1=h"}, {"--kubernetes", "--update"}, {"--kubernetes", "--id=syllecta-2=b"}} {
		elsewhere := filepath.Join(t.TempDir(), "tls")
		out, errText, code := program.Run(t, nil, append([]string{"tls", "init", "--dir", elsewhere}, args...)...)
		what := strings.Join(args, " ")
		clitest.CheckExit(t, what, code, cli.ExitConflict, errText)
		assert.Equal(t, what+": stdout", out, "")
		assert.Contains(t, what+": stderr", errText, "nothing was changed")
		if _, err := os.Stat(elsewhere); err == nil {
			t.Errorf("%s: the directory was created", what)
		}
	}
}

func TestStateAloneMakesNoSecret(t *testing.T) {
	t.Parallel()
	dir, checkout := t.TempDir(), t.TempDir()
	secretOf(t, dir)
	if err := os.Rename(filepath.Join(dir, secretStateFile), filepath.Join(checkout, secretStateFile)); err != nil {
		t.Fatal(err)
	}
	out, errText, code := program.Run(t, nil, "tls", "init", "--kubernetes", "--dir", checkout)
	clitest.CheckExit(t, "tls init", code, cli.ExitConflict, errText)
	assert.Equal(t, "stdout", out, "")
	files, _ := os.ReadDir(checkout)
	assert.Equal(t, "files", len(files), 1)
}

// A release wrote no state, and had people rename a certificate to give a pod a new id.
func TestRenewalInTheDirectoryOfARelease(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	secretOf(t, dir, "syllecta-0=syllecta-api", "syllecta-1=syllecta-api", "syllecta-2=syllecta-api,api.shop.svc,10.0.0.9")
	assert.Must(t, os.Remove(filepath.Join(dir, secretStateFile)))
	program.Run(t, nil, "tls", "init", "--dir", dir, "syllecta-2b=syllecta-2.syllecta")
	for _, end := range []string{".pem", ".key"} {
		assert.Must(t, os.Rename(filepath.Join(dir, "syllecta-2b"+end), filepath.Join(dir, "syllecta-2"+end)))
	}
	if secret := secretOf(t, dir, "syllecta-3=syllecta-api"); strings.Count(secret, "-http.key: ") != 4 {
		t.Error("the Secret lacks some of the four pods")
	}
	old, _ := filepath.Glob(filepath.Join(dir, "syllecta-*"))
	for _, file := range old {
		assert.Must(t, os.Remove(file))
	}
	if secret := secretOf(t, dir); secretType.FindString(secret) != `type: "Opaque"` || strings.Count(secret, "-http.key: ") != 4 {
		t.Error("the Secret has another type than the release gave it, or lacks a pod")
	}
	if _, id, _ := cluster.ParseNodeURI(clitest.ReadCert(t, dir, "syllecta-2.pem")); id != "syllecta-2b" {
		t.Errorf("the id became %q", id)
	}
	for _, name := range []string{"api.shop.svc", "10.0.0.9", "syllecta-2.syllecta", "localhost"} {
		assert.Must(t, clitest.ReadCert(t, dir, "syllecta-2-http.pem").VerifyHostname(name))
	}
}

func TestKubernetesRefusesBadInput(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	before := secretOf(t, dir)
	for command, want := range map[string]string{
		"tls init --dir DIR --kubernetes --id syllecta-7=x":          "use POD=ID with a pod from",
		"tls init --dir DIR --kubernetes --id syllecta-2=":           "invalid value",
		"tls init --dir DIR --kubernetes --id syllecta-2=a/b":        "invalid value",
		"tls init --dir DIR --kubernetes --id syllecta-2=syllecta-1": "would both have the ID",
		"tls init --dir DIR --id n1=x n1=h":                          "--id requires --kubernetes",
		"generate kubernetes --recover=":                             "invalid pod name",
		"generate kubernetes --replicas 2":                           "--replicas",
	} {
		out, errText, code := program.Run(t, nil, strings.Fields(strings.Replace(command, "DIR", dir, 1))...)
		clitest.CheckExit(t, command, code, cli.ExitUsage, errText)
		assert.Equal(t, command+": stdout", out, "")
		assert.Contains(t, command+": stderr", errText, want)
	}
	if secretOf(t, dir) != before {
		t.Error("the Secret has changed")
	}
}
