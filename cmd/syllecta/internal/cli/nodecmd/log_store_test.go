package nodecmd

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestLogStoreConvert(t *testing.T) {
	t.Parallel()
	dir, _ := stoppedNode(t)
	at := func(name string) bool { _, err := os.Stat(filepath.Join(dir, name)); return err == nil }
	run := func(words string, args ...string) {
		t.Helper()
		out, errText, code := program.Run(t, nil, append([]string{"log-store", "convert", "--data-dir", dir}, args...)...)
		what := strings.Join(args, " ")
		assert.Equal(t, what+": exit code", code, cli.ExitOK)
		assert.Equal(t, what+": stderr", errText, "")
		assert.Contains(t, what+": stdout", out, words)
	}
	first, second := "wal", "boltdb"
	if at("wal") {
		first, second = second, first
	}
	run("Nothing was changed", "--to", first, "--dry-run")
	if _, errText, code := program.Run(t, nil, "recover", "--data-dir", dir); code != cli.ExitOK {
		t.Errorf("%d %s", code, errText)
	}
	run("Converted the log from "+second+" to "+first, "--to", first)
	run("The log store is already "+first, "--to", first)
	run("Converted the log from "+first+" to "+second, "--to", second)
	if at("wal") == at("raft.db") {
		t.Error("there are two logs, or none")
	}

	out, _, code := program.Run(t, nil, "log-store", "convert", "--data-dir", dir, "--to", first, "--json")
	var report conversionReport
	if err := json.Unmarshal([]byte(out), &report); err != nil || code != cli.ExitOK {
		t.Fatalf("%d %v\n%s", code, err, out)
	}
	assert.Equal(t, "Done", report.Done, true)
	assert.Equal(t, "From", report.From, second)
	assert.Equal(t, "To", report.To, first)
	assert.NotEqual(t, "Entries", report.Entries, 0)
	assert.Equal(t, "FirstIndex", report.FirstIndex, 1)
}

func TestLogStoreConvertRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, c := range []struct {
		args  []string
		code  int
		words string
	}{
		{[]string{"--to", "wal"}, cli.ExitUsage, "--data-dir is required"},
		{[]string{"--data-dir", dir}, cli.ExitUsage, "use wal or boltdb"},
		{[]string{"--data-dir", dir, "--to", "auto"}, cli.ExitUsage, "use wal or boltdb"},
		{[]string{"--data-dir", dir, "--to", "wal"}, cli.ExitFailure, "not an initialized data directory"},
	} {
		_, errText, code := program.Run(t, nil, append([]string{"log-store", "convert"}, c.args...)...)
		if code != c.code || !strings.Contains(errText, c.words) {
			t.Errorf("%v: %d, %q does not say %q", c.args, code, errText, c.words)
		}
	}
}
