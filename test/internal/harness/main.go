package harness

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/syllecta/syllecta/test/testcluster"
)

var binary string

// Binary returns the path of the program under test.
func Binary() string {
	dependOnSource()
	return binary
}

// dependOnSource lists the directories of the program's source. Go repeats a cached test only if the test's own code or a file that
// it has seen changes, and Go notes those files only while tests run.
var dependOnSource = sync.OnceFunc(func() {
	for _, name := range []string{"go.mod", "api", "cluster", "cmd", "fsm", "internal", "snapshot"} {
		_ = filepath.WalkDir(filepath.Join("../..", name), func(path string, _ fs.DirEntry, _ error) error { // the build reports errors
			if filepath.Base(path) == "node_modules" {
				return fs.SkipDir
			}
			return nil
		})
	}
})

// Main is the TestMain of a package that starts nodes. It builds the binary, and fails the run if a response broke openapi.json.
func Main(m *testing.M) {
	flag.Parse()
	testcluster.CleanEnvironment()
	testcluster.RunMoreAtATime()
	os.Exit(run(m))
}

func run(m *testing.M) int {
	dir, err := os.MkdirTemp("", "syllecta-test-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	if binary, err = findBinary(dir); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	code := m.Run()
	if reportUndescribed() {
		return 1
	}
	return code
}

// findBinary returns the binary named by the flag, or builds one in dir.
func findBinary(dir string) (string, error) {
	if *binaryFlag != "" {
		path, err := filepath.Abs(*binaryFlag)
		if err != nil {
			return "", fmt.Errorf("-binary: %w", err)
		}
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return "", fmt.Errorf("-binary: %w", err)
		}
		return path, nil
	}
	return testcluster.Build(dir)
}
