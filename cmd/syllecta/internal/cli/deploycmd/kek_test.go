package deploycmd

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
)

// generateKEK runs the verb and returns what it told.
func generateKEK(t *testing.T, args ...string) madeKEK {
	t.Helper()
	out, errText, code := program.Run(t, nil, append([]string{"kek", "generate", "--json"}, args...)...)
	var made madeKEK
	if err := json.Unmarshal([]byte(out), &made); err != nil || code != cli.ExitOK {
		t.Fatalf("%v: exit code %d, %q, %s, %v", args, code, out, errText, err)
	}
	return made
}

func TestKEKGenerateAfterTLSInit(t *testing.T) {
	t.Parallel()
	fresh, own, rotated := tlsWithout(t), t.TempDir(), tlsWithout(t)
	generateKEK(t, "--out", own+"/kek")
	tlsInit(t, own, "n1=10.0.0.1")
	generateKEK(t, "--out", rotated+"/kek", "--add")
	for dir, want := range map[string]int{fresh: cli.ExitOK, own: cli.ExitConflict, rotated: cli.ExitConflict} {
		before := clitest.ReadFiles(t, dir)[kekFile]
		_, errText, code := program.Run(t, nil, "kek", "generate", "--out", dir+"/kek")
		if code != want || strings.Contains(errText, "was left unchanged") != (want == cli.ExitOK) {
			t.Errorf("exit code %d, want %d: %s", code, want, errText)
		}
		if clitest.ReadFiles(t, dir)[kekFile] != before {
			t.Error("the key was changed")
		}
	}
	if made := generateKEK(t, "--out", fresh+"/kek"); !made.Kept || !strings.HasPrefix(clitest.ReadFiles(t, fresh)[kekFile], made.Current+":") {
		t.Errorf("got %+v", made)
	}
}

func TestKEKGenerate(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "kek")
	first := generateKEK(t, "--out", path)
	assert.Equal(t, "file", first.File, path)
	assert.SliceEqual(t, "keys", first.Keys, []string{first.Current})
	content := clitest.ReadFiles(t, filepath.Dir(path))["kek"]
	if id, _, _ := strings.Cut(content, ":"); id != first.Current || strings.Count(content, "\n") != 1 {
		t.Errorf("the file begins with %q", id)
	}
	second := generateKEK(t, "--out", path, "--add")
	if want := []string{second.Current, first.Current}; !slices.Equal(second.Keys, want) || second.Current == first.Current {
		t.Errorf("got %+v after %+v", second, first)
	}
	if after := clitest.ReadFiles(t, filepath.Dir(path)); !strings.HasSuffix(after["kek"], "\n"+content) || len(after) != 1 {
		t.Errorf("the old key is not kept, or there are %d files", len(after))
	}
	if info, err := os.Stat(path); err != nil || info.Mode() != 0o600 {
		t.Errorf("mode %v, %v", info.Mode(), err)
	}
	out, errText, code := program.Run(t, nil, "kek", "generate", "--out", path, "--add")
	for _, want := range []string{"  encrypts and decrypts\n" + second.Current + "  decrypts\n", "Copy " + path, "--kek-file"} {
		if code != cli.ExitOK || !strings.Contains(out, want) {
			t.Errorf("exit code %d, %s, lacks %q:\n%s", code, errText, want, out)
		}
	}
	for line := range strings.Lines(clitest.ReadFiles(t, filepath.Dir(path))["kek"]) {
		if _, secret, _ := strings.Cut(strings.TrimSpace(line), ":"); strings.Contains(out, secret) {
			t.Error("a key is shown")
		}
	}
}

func TestKEKGenerateRefuses(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	for _, name := range []string{"there", "full", "open"} {
		generateKEK(t, "--out", path(name))
	}
	for range envelope.MaxKEKs - 1 {
		generateKEK(t, "--out", path("full"), "--add")
	}
	if err := os.Chmod(path("open"), 0o660); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path("broken"), []byte("# none\nkek_1:x\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	before := clitest.ReadFiles(t, dir)
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"--out", path("there")}, cli.ExitConflict, "there already exists and was not changed"},
		{[]string{"--out", path("absent"), "--add"}, cli.ExitUsage, "--add: " + path("absent") + " does not exist"},
		{[]string{"--out", path("full"), "--add"}, cli.ExitUsage, "already contains the maximum of 8 keys"},
		{[]string{"--out", path("open"), "--add"}, cli.ExitFailure, "can be read by others (mode 0660)"},
		{[]string{"--out", path("broken"), "--add"}, cli.ExitFailure, "broken: line 2: the key kek_1 is not valid base64"},
		{[]string{"--out", path("none/kek")}, cli.ExitFailure, "no such file or directory"},
		{[]string{"--out", dir}, cli.ExitConflict, "exists"},
		{[]string{"kek"}, cli.ExitUsage, "unknown command"},
	} {
		_, errText, code := program.Run(t, nil, append([]string{"kek", "generate"}, c.args...)...)
		if code != c.code || !strings.Contains(errText, c.want) {
			t.Errorf("%v: got exit code %d, %q; want %d, %q", c.args, code, errText, c.code, c.want)
		}
	}
	after := clitest.ReadFiles(t, dir)
	for name, content := range before {
		if after[name] != content {
			t.Errorf("%s has changed", name)
		}
	}
	if len(after) != len(before) {
		t.Errorf("there are %d files, and there were %d", len(after), len(before))
	}
}

func TestKEKRewrap(t *testing.T) {
	t.Parallel()
	const request = "POST /v1/admin/kek/rewrap"
	for name, c := range map[string]struct {
		answer   string
		args     []string
		out, err string
		code     int
	}{
		"one": {`{"kek":"kek_1","rewrapped":1,"remaining":0,"unreadable":[]}`, nil,
			"1 data key re-encrypted with kek_1\n", "only if kek_1 is your new key", cli.ExitOK},
		"repeated": {`{"kek":"kek_1","rewrapped":0,"remaining":0,"unreadable":[]}`, nil,
			"0 data keys re-encrypted with kek_1\n", "only if kek_1 is your new key", cli.ExitOK},
		"as JSON": {`{"kek":"kek_1","rewrapped":2,"remaining":0,"unreadable":[]}`, []string{"--json"},
			`{"kek":"kek_1","rewrapped":2,"remaining":0,"unreadable":[]}` + "\n", "", cli.ExitOK},
		"unreadable": {`{"kek":"kek_1","rewrapped":0,"remaining":0,"unreadable":[{"tenant":"shop","detail":"lacks kek_0"}],"moreUnreadable":4}`, nil,
			"0 data keys re-encrypted with kek_1\nTENANT  CANNOT BE DECRYPTED\nshop    lacks kek_0\n",
			"5 data keys cannot be decrypted", cli.ExitFailure},
		"no progress": {`{"kek":"kek_1","rewrapped":0,"remaining":3,"unreadable":[]}`, nil,
			"", "3 data keys were not re-encrypted", cli.ExitUnreachable},
		"no key": {`{"title":"No key","status":503,"detail":"no key","code":"no_kek","retryAfterMs":60000}`, nil, "", "no key (no_kek)", cli.ExitUnreachable},
	} {
		api := clitest.NewAdminAPI(t, map[string]string{request: c.answer})
		out, errText, code := program.Run(t, api.Env(), append([]string{"kek", "rewrap"}, c.args...)...)
		clitest.CheckExit(t, name, code, c.code, errText)
		assert.Equal(t, name+": stdout", out, c.out)
		assert.Contains(t, name+": stderr", errText, c.err)
		if len(api.Requests) == 0 || api.Requests[0] != request {
			t.Errorf("%s: got requests %q", name, api.Requests)
		}
	}
}
