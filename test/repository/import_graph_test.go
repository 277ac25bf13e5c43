package repository

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

// This file checks an importRule against the imports of the module. The rules are in policy_test.go.

// importRule forbids some packages some imports. Its lists hold patterns like those of the go command: "./api" is one of
// our packages, "./api/..." includes the packages below it, and "..." matches every import.
type importRule struct {
	sentence  string   // the rule, as a failure prints it
	packages  []string // the packages that must follow the rule
	exempt    []string // exceptions to packages
	forbidden []string // what they must not import
	allowed   []string // exceptions to forbidden
	indirect  bool     // whether the imports of their imports count, too
}

// standardLibrary is the pattern for all packages of Go itself.
const standardLibrary = "std"

func matchesPattern(name, pattern string) bool {
	if pattern == "..." {
		return true
	}
	if pattern == standardLibrary {
		first, _, _ := strings.Cut(name, "/")
		return !strings.Contains(first, ".")
	}
	if folder, ok := strings.CutSuffix(pattern, "/..."); ok {
		return name == folder || strings.HasPrefix(name, folder+"/")
	}
	return name == pattern
}

func matchesAnyPattern(name string, patterns []string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return matchesPattern(name, pattern) })
}

// violations returns a message for each import that breaks the rule.
func (r importRule) violations(graph importGraph) (messages []string) {
	for _, name := range graph.matching(r.packages) {
		if matchesAnyPattern(name, r.exempt) {
			continue
		}
		for _, chain := range r.forbiddenChains(graph, name) {
			imports := strings.Join(chain, ", which imports ")
			messages = append(messages, fmt.Sprintf("%s imports %s. That breaks the rule: %s", name, imports, r.sentence))
		}
	}
	return messages
}

// forbiddenChains returns the shortest chain of imports from a package to each forbidden one. A chain ends at its first
// forbidden import, so that one mistake does not list all dependencies of that import.
func (r importRule) forbiddenChains(graph importGraph, start string) (found [][]string) {
	chains := map[string][]string{start: nil}
	for queue := []string{start}; len(queue) > 0; queue = queue[1:] {
		importer := queue[0]
		for _, imported := range graph[importer].Imports {
			if _, seen := chains[imported]; seen {
				continue
			}
			chains[imported] = append(slices.Clone(chains[importer]), imported)
			if matchesAnyPattern(imported, r.forbidden) && !matchesAnyPattern(imported, r.allowed) {
				found = append(found, chains[imported])
			} else if r.indirect {
				queue = append(queue, imported)
			}
		}
	}
	return found
}

// importGraph holds our packages and all their dependencies by name. The names of our packages begin with "./".
type importGraph map[string]goPackage

type goPackage struct {
	ImportPath, Doc string
	Imports         []string // without those of _test.go files
}

// matching returns the sorted names that match one of the patterns.
func (g importGraph) matching(patterns []string) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(g)) {
		if matchesAnyPattern(name, patterns) {
			names = append(names, name)
		}
	}
	return names
}

var packagesAsJSON = sync.OnceValues(func() ([]byte, error) {
	cmd := exec.Command("go", "list", "-deps", "-json=ImportPath,Doc,Imports", "./...")
	cmd.Dir = "../.."
	cmd.Stderr = os.Stderr
	return cmd.Output()
})

// readImportGraph returns a new graph, which the caller may change.
func readImportGraph(t *testing.T) importGraph {
	t.Helper()
	out, err := packagesAsJSON()
	assert.Must(t, err)
	graph := importGraph{}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p goPackage
		assert.Must(t, decoder.Decode(&p))
		for i, imported := range p.Imports {
			p.Imports[i] = nameInGraph(imported)
		}
		graph[nameInGraph(p.ImportPath)] = p
	}
	return graph
}

func nameInGraph(importPath string) string {
	if name, ours := strings.CutPrefix(importPath, modulePrefix); ours {
		return "./" + name
	}
	return importPath
}

// TestRulesNameWhatExists keeps a renamed package or a typing error from turning a rule off.
func TestRulesNameWhatExists(t *testing.T) {
	t.Parallel()
	graph := readImportGraph(t)
	for _, rule := range importRules {
		for _, pattern := range slices.Concat(rule.packages, rule.exempt, rule.forbidden, rule.allowed) {
			if len(graph.matching([]string{pattern})) == 0 {
				t.Errorf("%s matches no package, in the rule: %s", pattern, rule.sentence)
			}
		}
	}
}

// wrongImports has at least one import for each rule to reject.
var wrongImports = []struct{ importer, imported, rule string }{
	{"./cmd/syllecta/bench", "./test/testcluster", "in this order"},
	{"./docs", "./cmd/syllecta/bench", "in this order"},
	{"./api/redis", "./docs", "in this order"},
	{"./cluster", "./api/types", "in this order"},
	{"./fsm", "./cluster/logstore", "in this order"},
	{"./snapshot", "./fsm/store", "in this order"},
	{"./internal/durable", "./snapshot", "in this order"},
	{"./fsm", "./internal/words", "The folder fsm imports only"},
	{"./fsm/store", "github.com/klauspost/compress/zstd", "The folder fsm imports only"},
	{"./snapshot", "github.com/cespare/xxhash/v2", "The folder snapshot imports only"},
	{"./snapshot", "os", "no files, network or random numbers"},
	{"./api/internal/recordapi", "./fsm/store", "the state machine's store"},
	{"./cluster/logstore", "./fsm", "treat entries as bytes"},
	{"./api/client", "./fsm", "The Go client links only"},
	{"./internal/hostdial", "golang.org/x/sys/unix", "The Go client links only"},
	{"./api/client/clienttest", "./cluster", "The client for users' tests"},
	{"./docs/examples/quickstart", "./internal/words", "the examples import only"},
	{"./api/backoffice", "./cluster", "the Backoffice links only"},
	{"./api/internal/tenantapi", "./api/backoffice", "only package api imports the Backoffice"},
	{"./api/internal/signin", "./fsm", "the Backoffice links only"},
	{"./api/redis", "./cluster", "The Redis-compatible endpoint"},
	{"./api/internal/adminapi", "github.com/hashicorp/raft", "import raft"},
	{"./cluster/internal/autobackup", "github.com/hashicorp/raft", "import raft"},
	{"./cluster", "net/http", "import net/http"},
	{"./internal/words", "net/http/httptrace", "import net/http"},
	{"./api", "github.com/julienschmidt/httprouter", "the router"},
	{"./cluster", "github.com/cockroachdb/pebble/v2", "imports Pebble"},
	{"./cluster", "go.etcd.io/bbolt", "imports bbolt"},
	{"./cluster/internal/autobackup", "github.com/minio/minio-go/v7", "the S3 client"},
	{"./cluster", "golang.org/x/time/rate", "the rate limiter"},
	{"./api", "github.com/spf13/pflag", "commands and flags"},
	{"./cmd/syllecta/settings", "github.com/jedib0t/go-pretty/v6/table", "the library for tables"},
	{"./api/internal/codec", "./api/envelope", "nothing of the gateway"},
	{"./cmd/syllecta/internal/once", "./cluster", "Commands that only call the API"},
	{"./test/internal/harness", "./cluster", "start nodes as processes"},
	{"./cluster", "./internal/assert", "The binary links no code"},
}

func TestWrongImportsAreRejected(t *testing.T) {
	t.Parallel()
	for _, wrong := range wrongImports {
		t.Run(wrong.importer+" imports "+wrong.imported, func(t *testing.T) {
			graph := readImportGraph(t)
			importer := graph[wrong.importer]
			importer.Imports = append(importer.Imports, wrong.imported)
			graph[wrong.importer] = importer

			var messages []string
			for _, rule := range importRules {
				if strings.Contains(rule.sentence, wrong.rule) {
					messages = append(messages, rule.violations(graph)...)
				}
			}
			assert.Contains(t, "violations", strings.Join(messages, "\n"), wrong.importer, "imports "+wrong.imported+".", wrong.rule)
		})
	}
}

func TestEveryRuleHasAWrongImport(t *testing.T) {
	t.Parallel()
	for _, rule := range importRules {
		tested := false
		for _, wrong := range wrongImports {
			tested = tested || strings.Contains(rule.sentence, wrong.rule)
		}
		if !tested {
			t.Errorf("add a row to wrongImports for the rule: %s", rule.sentence)
		}
	}
}
