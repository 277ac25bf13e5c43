package clients

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

var earlier = flag.Bool("earlier", false, "run the client tests of the releases before the last one, instead of the last one's")

// waitingSeconds is how long a test with Waits may take.
const waitingSeconds = 3

// wrongExpectation is an entry of released_tests.json: tests of a release that must fail today.
type wrongExpectation struct {
	Expected string              // the wrong result
	Tests    map[string][]string // by language
	// Waits says that the tests expect an error at once, and would pass or fail only after a long wait. They get waitingSeconds.
	Waits bool
}

// verdict is what came of one test. Action is pass, fail or skip.
type verdict struct{ Action, Test, Output string }

// TestTheLastReleasesTests puts the client tests of the last release over today's clients. Each language compiles before
// its test becomes parallel, because a compiler would let the short leases of other tests lapse.
func TestTheLastReleasesTests(t *testing.T) {
	if !*earlier {
		runReleasedTests(t, testcluster.LastRelease(), "released_tests.json")
		return
	}
	releases := testcluster.ReleasesFrom("0.5.0")
	for i, r := range releases[:len(releases)-1] {
		t.Run(r.String(), func(t *testing.T) { runReleasedTests(t, r, listsOf(r, releases[i+1:])...) })
	}
}

// listsOf returns the files that list an earlier release's wrong expectations. A released list never changes, so later corrections
// have their own files. For example, released_tests_before_d961cd3.json applies to every release before d961cd3.
func listsOf(r testcluster.Release, later []testcluster.Release) []string {
	lists := []string{"testdata/released_tests_" + r.String() + ".json"}
	for _, next := range later {
		list := "testdata/released_tests_before_" + next.String() + ".json"
		if _, err := os.Stat(list); !errors.Is(err, fs.ErrNotExist) {
			lists = append(lists, list)
		}
	}
	return lists
}

func readWrongExpectations(t *testing.T, lists []string) (all []wrongExpectation) {
	for _, list := range lists {
		var wrong []wrongExpectation
		d := json.NewDecoder(bytes.NewReader(assert.MustGet(os.ReadFile(list))))
		d.DisallowUnknownFields()
		assert.Must(t, d.Decode(&wrong))
		all = append(all, wrong...)
	}
	return all
}

func runReleasedTests(t *testing.T, r testcluster.Release, lists ...string) {
	release, err := r.Source()
	if errors.Is(err, testcluster.ErrNoHistory) {
		testcluster.Missing(t, "%v", err)
	}
	assert.Must(t, err)
	files := strings.Join(lists, " or ")
	listed, waiting := map[string][]string{}, map[string][]string{}
	for _, w := range readWrongExpectations(t, lists) {
		for name, tests := range w.Tests {
			if w.Expected == "" || !slices.ContainsFunc(languages, func(l language) bool { return l.name == name }) {
				t.Fatalf("%s: %q needs the wrong result that was expected, and a known language in place of %q", files, tests, name)
			}
			if listed[name] = append(listed[name], tests...); w.Waits {
				waiting[name] = append(waiting[name], tests...)
			}
		}
	}
	prepare := map[string]func(t *testing.T, release string, waiting []string) (run func() []verdict){
		"go": releasedGoTests, "typescript": releasedTypeScriptTests, "python": releasedPythonTests,
	}
	eachLanguage(t, func(t *testing.T, l language) {
		run := prepare[l.name](t, release, waiting[l.name])
		t.Parallel()
		verdicts := run()
		t.Logf("%d tests, of which %d are listed", len(verdicts), len(listed[l.name]))
		for _, complaint := range judge(verdicts, listed[l.name]) {
			t.Error(strings.Replace(complaint, "released_tests.json", files, 1))
		}
	})
}

// judge compares the verdicts with the list of the tests that must fail.
func judge(verdicts []verdict, listed []string) (complaints []string) {
	if !slices.ContainsFunc(verdicts, func(v verdict) bool { return v.Action == "pass" }) {
		complaints = append(complaints, "no test has passed")
	}
	for _, v := range verdicts {
		if fails := v.Action == "fail"; fails && !slices.Contains(listed, v.Test) {
			complaints = append(complaints, fmt.Sprintf("%q fails, so a program of the release may be broken:\n%s", v.Test, v.Output))
		} else if !fails && slices.Contains(listed, v.Test) {
			complaints = append(complaints, fmt.Sprintf("%q does not fail: remove it from released_tests.json", v.Test))
		}
	}
	for _, name := range listed {
		if !slices.ContainsFunc(verdicts, func(v verdict) bool { return v.Test == name }) {
			complaints = append(complaints, fmt.Sprintf("%q is in released_tests.json, but no such test has run", name))
		}
	}
	return complaints
}

func TestJudge(t *testing.T) {
	t.Parallel()
	passes, fails := verdict{Action: "pass", Test: "a"}, verdict{Action: "fail", Test: "b"}
	for want, c := range map[string]struct {
		verdicts []verdict
		listed   []string
	}{
		"":                   {[]verdict{passes, fails}, []string{"b"}},
		"no test has passed": {nil, nil},
		`"b" fails`:          {[]verdict{passes, fails}, nil},
		`"a" does not fail`:  {[]verdict{passes}, []string{"a"}},
		`"c" is in released`: {[]verdict{passes}, []string{"c"}},
	} {
		if got := judge(c.verdicts, c.listed); len(got) != min(len(want), 1) || !strings.HasPrefix(strings.Join(got, ""), want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// releasedGoTests replaces today's test files by an overlay, so that the build cache serves all other packages. Each test gets a
// process of its own, because one that fails may panic.
func releasedGoTests(t *testing.T, release string, waiting []string) func() []verdict {
	root, binaries := assert.MustGet(filepath.Abs("../..")), t.TempDir()
	replace, packages := map[string]string{}, map[string]string{}
	for _, file := range goTestFiles(t, root) {
		replace[filepath.Join(root, file)] = ""
	}
	for _, file := range goTestFiles(t, release) {
		replace[filepath.Join(root, file)] = filepath.Join(release, file)
		packages[filepath.Base(filepath.Dir(file))] = filepath.Join(root, filepath.Dir(file))
	}
	overlay := filepath.Join(binaries, "overlay.json")
	assert.Must(t, os.WriteFile(overlay, assert.MustGet(json.Marshal(map[string]any{"Replace": replace})), 0o600))
	build := exec.Command("go", "test", "-C", root, "-overlay", overlay, "-vet=off", "-ldflags=-s -w", "-c", "-o", binaries+"/", "./api/client/...")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building the release's tests: %v\n%s", err, out)
	}
	run := func(pkg string, flags ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), filepath.Join(binaries, pkg+".test"), flags...)
		cmd.Dir = packages[pkg]
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	var tests []string
	for pkg := range packages {
		list, err := run(pkg, "-test.list=^(Test|Example|Fuzz)")
		if err != nil || list == "" {
			t.Fatalf("the package %s lists no tests: %v\n%s", pkg, err, list)
		}
		for name := range strings.FieldsSeq(list) {
			tests = append(tests, pkg+"."+name)
		}
	}
	return func() []verdict {
		return collect(tests, func(test string) []verdict {
			pkg, name, _ := strings.Cut(test, ".")
			timeout := 5 * time.Minute
			if slices.Contains(waiting, test) {
				timeout = waitingSeconds * time.Second
			}
			if out, err := run(pkg, "-test.timeout="+timeout.String(), "-test.run=^"+name+"$"); err != nil {
				return []verdict{{"fail", test, out}}
			}
			return []verdict{{Action: "pass", Test: test}}
		})
	}
}

// goTestFiles returns the paths of the Go client's tests, relative to the root of a checkout.
func goTestFiles(t *testing.T, root string) (files []string) {
	assert.Must(t, fs.WalkDir(os.DirFS(root), "api/client", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Name() == "node_modules" {
			return fs.SkipDir
		}
		if strings.HasSuffix(path, "_test.go") {
			files = append(files, path)
		}
		return err
	}))
	return files
}

// copyTests copies test/clients of the release. Other tests install and build in that directory, and their files are left out.
func copyTests(t *testing.T, release, to string) {
	from := os.DirFS(filepath.Join(release, "test/clients"))
	assert.Must(t, fs.WalkDir(from, ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{"node_modules", "dist", "copied", ".venv", ".mypy_cache", "__pycache__"}, d.Name()):
			return fs.SkipDir
		case d.IsDir():
			return os.MkdirAll(filepath.Join(to, path), 0o700)
		case !d.Type().IsRegular():
			return nil
		}
		text, err := fs.ReadFile(from, path)
		if err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(to, path), text, 0o600)
	}))
}

// linkManual gives the tests the release's manual, because they run the recipes on its pages.
func linkManual(t *testing.T, release, root string) {
	assert.Must(t, os.Symlink(filepath.Join(release, "docs"), filepath.Join(root, "docs")))
}

// releasedTypeScriptTests also checks the release's recipes and the examples of its README against today's types.
func releasedTypeScriptTests(t *testing.T, release string, waiting []string) func() []verdict {
	root := t.TempDir()
	tests, client := filepath.Join(root, "test/clients"), filepath.Join(root, "api/client/js")
	copyTests(t, release, tests)
	linkManual(t, release, root)
	assert.Must(t, os.CopyFS(filepath.Join(client, "src"), os.DirFS("../../api/client/js/src")))
	// Releases before 0.14.0 have recipes for express-idempotency and @node-idempotency/core, so js/package.json keeps both libraries.
	recipes := filepath.Join(release, "api/client/js/recipes")
	if _, err := os.Stat(recipes); !errors.Is(err, fs.ErrNotExist) {
		assert.Must(t, os.CopyFS(filepath.Join(client, "recipes"), os.DirFS(recipes)))
	}
	assert.Must(t, os.Symlink(filepath.Join(release, "api/client/js/README.md"), filepath.Join(client, "README.md")))
	assert.Must(t, os.Symlink(filepath.Join(release, "LICENSE"), filepath.Join(root, "LICENSE")))
	assert.Must(t, os.Symlink(assert.MustGet(filepath.Abs("../../cmd")), filepath.Join(root, "cmd"))) // a test compares the versions of client and binary
	for _, name := range []string{"LICENSE", "build.js", "package.json", "tsconfig.json", "tsconfig.cjs.json"} {
		assert.Must(t, os.WriteFile(filepath.Join(client, name), assert.MustGet(os.ReadFile("../../api/client/js/"+name)), 0o600))
	}
	assert.Must(t, os.Mkdir(filepath.Join(tests, "js/node_modules"), 0o700))
	for _, e := range assert.MustGet(os.ReadDir("js/node_modules")) {
		if path := "js/node_modules/" + e.Name(); e.Name() != "syllecta" { // build.js puts the client there
			assert.Must(t, os.Symlink(assert.MustGet(filepath.Abs(path)), filepath.Join(tests, path)))
		}
	}
	needInstallations := []string{"package", "runtimes", "deno", "workerd"}
	var suites []string
	for _, file := range assert.MustGet(filepath.Glob(filepath.Join(tests, "js/*.test.ts"))) {
		source := string(assert.MustGet(os.ReadFile(file)))
		for _, name := range waiting {
			call := fmt.Sprintf("test(%q,", name[strings.LastIndex(name, "/")+1:])
			source = strings.ReplaceAll(source, call, fmt.Sprintf("%s { timeout: %d },", call, waitingSeconds*1000))
		}
		assert.Must(t, os.WriteFile(file, []byte(source), 0o600))
		if suite := strings.TrimSuffix(filepath.Base(file), ".test.ts"); !slices.Contains(needInstallations, suite) {
			suites = append(suites, suite)
		}
	}
	if out, err := exec.Command("node", filepath.Join(tests, "js/build.js")).CombinedOutput(); err != nil {
		t.Fatalf("building the release's tests: %v\n%s", err, out)
	}
	stillClock := filepath.Join(tests, "js/still-clock.mjs") // beside the tests, so that it imports their copy of the client
	assert.Must(t, os.WriteFile(stillClock, assert.MustGet(os.ReadFile("testdata/still-clock.mjs")), 0o600))
	tls, reporter := startTLSProxy(t), assert.MustGet(filepath.Abs("testdata/verdicts.mjs"))
	return func() []verdict {
		return runSuites(t, suites, func(suite string) *exec.Cmd {
			line := []string{"node", "--test", "--test-force-exit", "--test-reporter=" + reporter, "--test-timeout=300000"}
			if suite == "overload" {
				line = append(line, "--import="+stillClock)
			}
			cmd := newTenant(t).command(t, append(line, "dist/"+suite+".test.js")...)
			cmd.Dir, cmd.Env = filepath.Join(tests, "js"), append(cmd.Env, tls...)
			return cmd
		})
	}
}

// withoutStragglers runs a script, and does not wait for the threads of a failed test, which retry for minutes against its closed server.
const withoutStragglers = `import asyncio, os, runpy, sys
asyncio.BaseEventLoop.shutdown_default_executor = lambda *_: asyncio.sleep(0)
del sys.argv[0]
runpy.run_path(sys.argv[0])
sys.stdout.flush()
os._exit(0)`

// releasedPythonTests also runs the release's recipes and the examples of its README on today's package.
func releasedPythonTests(t *testing.T, release string, waiting []string) func() []verdict {
	root := t.TempDir()
	tests := filepath.Join(root, "test/clients")
	copyTests(t, release, tests)
	linkManual(t, release, root)
	client := filepath.Join(tests, pythonClient)
	assert.Must(t, os.CopyFS(filepath.Join(client, "syllecta"), os.DirFS(pythonClient+"/syllecta")))
	assert.Must(t, os.Symlink(assert.MustGet(filepath.Abs(pythonClient+"/pyproject.toml")), filepath.Join(client, "pyproject.toml")))
	for _, name := range []string{"README.md", "recipes"} {
		assert.Must(t, os.Symlink(filepath.Join(release, "api/client/python", name), filepath.Join(client, name)))
	}
	assert.Must(t, os.Symlink(assert.MustGet(filepath.Abs("python/.venv")), filepath.Join(tests, "python/.venv")))
	runner := assert.MustGet(filepath.Abs("testdata/verdicts.py"))
	return func() []verdict {
		return runSuites(t, pythonSuites(tests), func(suite string) *exec.Cmd {
			cmd := newTenant(t).command(t, inPython(append([]string{"-c", withoutStragglers, runner, suite, fmt.Sprint(waitingSeconds)}, waiting...)...)...)
			cmd.Dir = tests
			return cmd
		})
	}
}

// processesAtOnce is how many processes of one language run together. They mostly wait, but more would starve the cluster on two cores.
const processesAtOnce = 3

// collect calls run for all names, and joins the verdicts.
func collect(names []string, run func(name string) []verdict) []verdict {
	verdicts := make([][]verdict, len(names))
	var running sync.WaitGroup
	slots := make(chan struct{}, processesAtOnce)
	for i, name := range names {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			verdicts[i] = run(name)
		})
	}
	running.Wait()
	return slices.Concat(verdicts...)
}

// runSuites runs a process for each suite. A process may fail only if one of its tests has.
func runSuites(t *testing.T, suites []string, command func(suite string) *exec.Cmd) []verdict {
	commands := map[string]*exec.Cmd{}
	for _, suite := range suites {
		commands[suite] = command(suite)
	}
	return collect(suites, func(suite string) []verdict {
		cmd, began := commands[suite], time.Now()
		out, err := cmd.CombinedOutput()
		verdicts := verdictsIn(out)
		t.Logf("%s: %d tests in %s", suite, len(verdicts), time.Since(began).Round(time.Second))
		// Only Node reports failed tests by its exit status. For Python, any status but 0 is a crash.
		explained := cmd.Args[0] == "node" && slices.ContainsFunc(verdicts, func(v verdict) bool { return v.Action == "fail" })
		if len(verdicts) == 0 || err != nil && !explained {
			t.Errorf("the suite %s has crashed, or has no tests: %v\n%s", suite, err, out)
		}
		return verdicts
	})
}

// verdictsIn skips the lines that the tests have printed.
func verdictsIn(out []byte) (verdicts []verdict) {
	for line := range bytes.Lines(out) {
		var v verdict
		if json.Unmarshal(line, &v) == nil && v.Action != "" && v.Test != "" {
			verdicts = append(verdicts, v)
		}
	}
	return verdicts
}
