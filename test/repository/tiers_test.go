package repository

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// withSteps runs commands in the root of the checkout, with the functions of the stages.
func withSteps(t *testing.T, commands string, args ...string) string {
	t.Helper()
	out, code := runBash(t, append([]string{"-c", ". ../../.ci/steps.sh && " + commands, "bash"}, args...)...)
	if code != 0 {
		t.Fatalf("the exit code is %d after:\n%s", code, out)
	}
	return out
}

func TestStagesFindTheirTiers(t *testing.T) {
	t.Parallel()
	source := strings.Join([]string{
		"func TestPlain(t *testing.T) {", "}",
		"func TestKill(t *testing.T) {", "\ttestcluster.Faults(t)", "}",
		"func TestWays(t *testing.T) {", "\tway(func(t *testing.T) {", "\t\ttestcluster.Nightly(t)", "\t})", "}",
		"func TestMany(t *testing.T) {", "\ttestcluster.Nightly(t)", "\t// testcluster.Faults(t)", "}",
	}, "\n")
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "a_test.go"), []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	for command, want := range map[string]string{
		"tier Faults":           "^TestKill$",
		"tier Nightly":          "^TestMany$|^TestWays$",
		"tier_packages Nightly": dir,
	} {
		if got := strings.TrimSpace(withSteps(t, command+` "$1"`, dir)); got != want {
			t.Errorf("%s prints %q, want %q", command, got, want)
		}
	}
}

// TestEveryTierIsRun prevents a test from leaving CI unnoticed: a stage skips it, and no other stage looks for it.
func TestEveryTierIsRun(t *testing.T) {
	t.Parallel()
	modules, err := filepath.Glob("../*/go.mod")
	if err != nil {
		t.Fatal(err)
	}
	// The stages faults and long-tests search the main module, apart from these folders.
	separate := []string{"./test/manual", "./test/containers"}
	for _, module := range modules {
		separate = append(separate, "./test/"+filepath.Base(filepath.Dir(module)))
	}
	stages := withSteps(t, "cat .ci/stages/*")

	for _, tier := range []string{"Faults", "Checkers", "Nightly"} {
		for line := range strings.Lines(withSteps(t, `declarations "$1" .`, tier)) {
			dir, function, _ := strings.Cut(strings.TrimSpace(line), " ")
			if !strings.HasPrefix(function, "Test") {
				t.Errorf("%s: %s declares the tier %s, but only a test function can", dir, function, tier)
			}
			isSeparate := slices.ContainsFunc(separate, func(folder string) bool { return strings.HasPrefix(dir, folder) })
			searchedAnyway := tier != "Checkers" && !isSeparate
			if selection := "(tier " + tier + " " + dir + ")"; !searchedAnyway && !strings.Contains(stages, selection) {
				t.Errorf("no stage runs %s, because none contains $%s", function, selection)
			}
		}
	}
}

func TestCIListsTheSkippedTests(t *testing.T) {
	t.Parallel()
	const events = `{"Action":"output","Package":"p","Test":"TestLoad","Output":"    a_test.go:3: a measurement\n"}
{"Action":"output","Package":"p","Test":"TestKill","Output":"    a_test.go:9: another stage runs the tier Faults\n"}
{"Action":"skip","Package":"p","Test":"TestKill","Elapsed":0}
{"Action":"skip","Package":"p","Test":"TestLoad","Elapsed":0}
{"Action":"skip","Package":"q","Elapsed":0}`
	const want = "skipped TestLoad: a_test.go:3: a measurement\n"
	if got := withSteps(t, `skipped <(echo "$1")`, events); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
