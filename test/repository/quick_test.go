package repository

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/test/testcluster"
)

// selecting runs commands in the root of the checkout, with the functions by which .ci/quick chooses its checks.
func selecting(t *testing.T, commands string, args ...string) (string, int) {
	t.Helper()
	return runBash(t, append([]string{"-c", "cd ../.. && . .ci/select.sh && " + commands, "bash"}, args...)...)
}

func TestPathsSelectTheirChecks(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ path, check, stage string }{
		{"api/client/python/syllecta/_once.py", "python", "clients"},
		{"api/client/js/src/once.ts", "typescript", "clients"},
		{"api/backoffice/templates/sources.html", "go", "integrations"},
		{"fsm/testdata/a file with spaces", "go", "long-histories"},
		{"test/releases/main_test.go", "module", "long-releases"},
		{"docs/emergencies/disk-full.md", "go", "long-pages"},
		{".github/workflows/release.yml", "workflows", "long-packages"},
		{"go.sum", "*", "*"},
		{"a/new/folder/file.txt", "*", "*"},
	} {
		out, _ := selecting(t, `row_of "$1" 2>/dev/null`, c.path)
		checks, stages, _ := strings.Cut(out, "|")
		if !slices.Contains(strings.Fields(checks), c.check) {
			t.Errorf("%s selects the checks %q, want %s among them", c.path, checks, c.check)
		}
		if !slices.Contains(strings.Fields(stages), c.stage) {
			t.Errorf("%s selects the stages %q, want %s among them", c.path, stages, c.stage)
		}
	}
}

func TestQuickAsksOnlyForRequiredStages(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ patterns, want string }{
		{"lint tests race long-race long-go", ".ci/run tests race lint"},
		{"*", ".ci/run tests faults clients machines containers integrations releases packages portable race checkers lint"},
	} {
		out, _ := selecting(t, `remaining_stages "$1"`, c.patterns)
		command, note, _ := strings.Cut(out, "\n")
		if command != c.want {
			t.Errorf("%s: the command is %q, want %q", c.patterns, command, c.want)
		}
		if !strings.Contains(note, "nightly and before a release") {
			t.Errorf("%s: %q does not say when the long stages run", c.patterns, note)
		}
	}
}

func TestFilesBelongToTheNearestPackage(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		"fsm/record.go":                             "fsm",
		"fsm/testdata/fuzz/FuzzGone/1":              "fsm",
		"api/backoffice/templates/sources.html":     "api/backoffice",
		"cmd/syllecta/packaging/compose.yaml":       "cmd/syllecta",
		"test/deploy/packages/testdata/overlay.sh":  "test/deploy/packages",
		"cluster/internal/a-deleted-package/doc.go": "cluster",
	} {
		if got, _ := selecting(t, `package_of "$1"`, file); got != want+"\n" {
			t.Errorf("%s belongs to %q, want %s", file, got, want)
		}
	}
}

// TestPathsNameWhatExists keeps the table in step with the stages and the packages.
func TestPathsNameWhatExists(t *testing.T) {
	t.Parallel()
	known := []string{"*", "go", "module", "scripts", "python", "typescript", "workflows"}
	all := stageNames(t)
	// The stage lint covers all paths.
	unnamed := slices.DeleteFunc(slices.Clone(all), func(stage string) bool { return stage == "lint" })
	rows, _ := selecting(t, "rows")
	for row := range strings.Lines(rows) {
		columns := strings.Split(row, "|")
		if len(columns) != 3 {
			t.Fatalf("want three columns in %q", row)
		}
		for check := range strings.FieldsSeq(columns[1]) {
			tests, _ := filepath.Glob("../../" + check + "/*_test.go")
			if !slices.Contains(known, check) && len(tests) == 0 {
				t.Errorf("%s is neither a short check nor a package with tests", check)
			}
		}
		for pattern := range strings.FieldsSeq(columns[2]) {
			matches := func(stage string) bool {
				matched, _ := path.Match(pattern, stage)
				return matched
			}
			if !slices.ContainsFunc(all, matches) {
				t.Errorf("there is no stage %s", pattern)
			}
			if pattern != "*" {
				unnamed = slices.DeleteFunc(unnamed, matches)
			}
		}
	}
	if len(unnamed) > 0 {
		t.Errorf("no row of .ci/paths names the stages %q", unnamed)
	}
}

func TestBrokenScriptsAreFound(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ file, parser, good, broken string }{
		{"a.py", "python3", "x = 1\n", "def f(:\n"},
		{"a.json", "python3", "{}\n", "{,}\n"},
		{"a.mjs", "node", "export {}\n", "export {\n"},
		{"a.sh", "bash", "true\n", "if true\n"},
		{"script", "bash", "#!/bin/sh\ntrue\n", "#!/bin/sh\nif true\n"},
	} {
		t.Run(c.file, func(t *testing.T) {
			t.Parallel()
			testcluster.Need(t, c.parser)
			file := filepath.Join(t.TempDir(), c.file)
			for text, wantFailure := range map[string]bool{c.good: false, c.broken: true} {
				if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
				if out, code := selecting(t, `parses "$1"`, file); (code != 0) != wantFailure {
					t.Errorf("%q gets the exit code %d:\n%s", text, code, out)
				}
			}
		})
	}
}
