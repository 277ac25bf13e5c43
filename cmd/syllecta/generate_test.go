package main

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestGenerateSystemd(t *testing.T) {
	t.Parallel()
	out, errText, code := program.Run(t, nil, "generate", "systemd")
	packaged, err := os.ReadFile("packaging/syllecta.service")
	clitest.CheckExit(t, "generate systemd", code, cli.ExitOK, errText)
	assert.Equal(t, "stderr", errText, "")
	if assert.NoError(t, "reading the packaged unit", err) {
		assert.Equal(t, "the unit", out, string(packaged))
	}
}

// TestUnitIsInStep keeps what the unit knows of this program in step with it.
func TestUnitIsInStep(t *testing.T) {
	t.Parallel()
	var environ []string
	for line := range strings.Lines(unitFile) {
		if setting, ok := strings.CutPrefix(strings.TrimSpace(line), "Environment="); ok {
			environ = append(environ, setting)
		}
	}
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{"packaging/syllecta.toml", examplesOf(t, "packaging/syllecta.toml")} {
		l, err := settings.Load(serverCommand(t).Flags(), environ, file)
		if err != nil {
			t.Errorf("%s: %v", file, err)
			continue
		}
		if len(l.Unknown) > 0 {
			t.Errorf("%s: unknown settings = %v, want none", file, l.Unknown)
		}
		assert.Equal(t, file+": DataDir", l.Cluster.DataDir, "/var/lib/syllecta")
		assert.HasSuffix(t, file+": HTTPURL", l.Cluster.HTTPURL, "://"+host+":4000")
		assert.Equal(t, file+": RaftAdvertise", l.Cluster.RaftAdvertise, host+":4100")
		assert.Equal(t, file+": GossipAdvertise", l.Cluster.GossipAdvertise, host+":4200")
		assert.Equal(t, file+": AllowPublicPlaintext", l.AllowPublicPlaintext, false)
	}
	for _, line := range []string{"RestartPreventExitStatus=2 8\n", "Type=notify\n", "NoNewPrivileges=yes\n"} {
		if !strings.Contains(unitFile, line) {
			t.Errorf("the unit lacks %q", line)
		}
	}
	if cli.ExitUsage != 2 || cli.ExitRemoved != 8 {
		t.Errorf("a wrong setting exits with %d and a removed node with %d: the unit restarts them", cli.ExitUsage, cli.ExitRemoved)
	}
}

// examplesOf writes the file with all that it shows as examples, but for the section of a single node, put in force.
func examplesOf(t *testing.T, path string) string {
	t.Helper()
	raw, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var shown strings.Builder
	single := false
	for line := range strings.Lines(string(raw)) {
		if strings.HasPrefix(line, "# ---") {
			single = strings.Contains(line, "One node")
		}
		if setting := strings.TrimPrefix(line, "# "); !single && strings.Contains(setting, " = ") {
			shown.WriteString(setting)
		}
	}
	if shown.Len() == 0 {
		t.Fatal("no examples: has the file another form now?")
	}
	out := t.TempDir() + "/syllecta.toml"
	if err := os.WriteFile(out, []byte(shown.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	return out
}

// manual returns the pages that `generate man` writes, by name.
func manual(t *testing.T, environ map[string]string) map[string]string {
	t.Helper()
	dir := t.TempDir()
	if _, errText, code := program.Run(t, environ, "generate", "man", dir); code != cli.ExitOK {
		t.Fatalf("exit code %d: %s", code, errText)
	}
	files, err := filepath.Glob(dir + "/*")
	if err != nil {
		t.Fatal(err)
	}
	pages := map[string]string{}
	for _, file := range files {
		raw, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o644 {
			t.Errorf("%s: %v, %v; everybody must be able to read it", file, info.Mode(), err)
		}
		pages[filepath.Base(file)] = string(raw)
	}
	return pages
}

func TestManual(t *testing.T) {
	t.Parallel()
	environ := map[string]string{"SOURCE_DATE_EPOCH": "1700000000"}
	pages := manual(t, environ)
	var want []string
	var walk func(*cobra.Command)
	walk = func(cmd *cobra.Command) {
		want = append(want, strings.ReplaceAll(cmd.CommandPath(), " ", "-")+".1")
		for _, sub := range cmd.Commands() {
			if sub.IsAvailableCommand() {
				walk(sub)
			}
		}
	}
	root := newRoot(&cli.Terminal{})
	root.InitDefaultCompletionCmd()
	walk(root)
	slices.Sort(want)
	if got := slices.Sorted(maps.Keys(pages)); !slices.Equal(got, want) {
		t.Errorf("got pages %q, want %q", got, want)
	}
	for name, page := range pages {
		if !strings.Contains(page, `"Nov 2023"`) || !strings.Contains(page, ".SH NAME") {
			t.Errorf("%s begins %.120q", name, page)
		}
	}
	if top := pages["syllecta.1"]; !strings.Contains(top, "\n  3  not found\n") {
		t.Errorf("the table of exit codes lost its lines:\n%s", top)
	}
	if again := manual(t, environ); !maps.Equal(again, pages) {
		t.Error("the same sources made other pages")
	}
}

func TestManualRefusals(t *testing.T) {
	t.Parallel()
	for _, date := range []string{"yesterday", "-1", "1.5"} {
		_, errText, code := program.Run(t, map[string]string{"SOURCE_DATE_EPOCH": date}, "generate", "man", t.TempDir())
		if code != cli.ExitUsage || !strings.Contains(errText, "SOURCE_DATE_EPOCH") {
			t.Errorf("%q: exit code %d, %q", date, code, errText)
		}
	}
	for _, dir := range []string{t.TempDir() + "/none", ""} {
		if _, errText, code := program.Run(t, nil, "generate", "man", dir); code != cli.ExitFailure || !strings.Contains(errText, "create it first") {
			t.Errorf("the directory %q does not exist: exit code %d, %q", dir, code, errText)
		}
	}
}
