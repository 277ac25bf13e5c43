package harness

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// Linux has one wall clock for all processes, and Go reads it without the C library, so neither a time namespace nor
// libfaketime can shift it for one node. The tests therefore build a second binary, in which time.Now adds an offset to the
// wall clock. The product's source is unchanged, and so is the monotonic clock, as on a machine whose clock is set.

// clockFileVariable names the file that holds a node's offset: the seconds, as an int64 in the machine's byte order.
const clockFileVariable = "TEST_CLOCK_OFFSET_FILE"

// clockReading is the statement with which time.Now reads the clocks.
const clockReading = "sec, nsec, mono := runtimeNow()\n"

// clockOffsetSource is added to package time. It maps the file into memory, so that a new offset takes effect at once.
const clockOffsetSource = `package time

import (
	"sync/atomic"
	"syscall"
	"unsafe"
)

var testOffset = mapTestOffset()

func mapTestOffset() *atomic.Int64 {
	path, _ := syscall.Getenv("` + clockFileVariable + `")
	fd, err := syscall.Open(path, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		panic(err)
	}
	mapped, err := syscall.Mmap(fd, 0, 8, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		panic(err)
	}
	return (*atomic.Int64)(unsafe.Pointer(&mapped[0]))
}
`

// SetClock sets the node's wall clock to the real time plus an offset, in whole seconds. The first call must precede the
// start of the node's process. Later calls also affect a running process.
//
// The first call in a package builds a binary from the source, whatever the flag -binary says. With an empty build cache
// that takes minutes, so the test should call testcluster.Nightly.
func (n *Node) SetClock(offset time.Duration) {
	n.T.Helper()
	path := n.Dir + ".clock"
	if n.program == "" {
		program, err := clockBinary()
		if errors.Is(err, errToolchainInCache) {
			n.T.Skip(err)
		}
		if err != nil {
			n.T.Fatal(err)
		}
		n.program = program
		n.Env = append(n.Env, clockFileVariable+"="+path)
	}

	// The file is not truncated, because a running process has mapped it.
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		n.T.Fatal(err)
	}
	defer f.Close()
	if err := binary.Write(f, binary.NativeEndian, int64(offset/time.Second)); err != nil {
		n.T.Fatal(err)
	}
}

var errToolchainInCache = errors.New("a shifted clock needs an installed Go, because go build cannot overlay a downloaded toolchain")

// clockBinary builds the binary whose wall clock can be shifted, and returns its path.
var clockBinary = sync.OnceValues(func() (string, error) {
	dependOnSource()
	dir, err := os.MkdirTemp(buildDir, "clock-")
	if err != nil {
		return "", err
	}
	overlay, err := writeClockOverlay(dir)
	if err != nil {
		return "", err
	}
	program := filepath.Join(dir, "syllecta")
	build := exec.Command("go", "build", "-overlay="+overlay, "-ldflags=-w", "-o", program, "github.com/syllecta/syllecta/cmd/syllecta")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build with a shifted clock: %w\n%s", err, out)
	}
	return program, nil
})

// writeClockOverlay writes the changed files of package time into dir, and returns the file for the flag -overlay of go build.
func writeClockOverlay(dir string) (string, error) {
	out, err := exec.Command("go", "env", "GOROOT", "GOMODCACHE").Output()
	if err != nil {
		return "", fmt.Errorf("go env: %w", err)
	}
	goRoot, moduleCache, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	if strings.HasPrefix(goRoot, moduleCache) {
		return "", errToolchainInCache
	}

	timePackage := filepath.Join(goRoot, "src", "time")
	source, err := os.ReadFile(filepath.Join(timePackage, "time.go"))
	if err != nil {
		return "", err
	}
	if bytes.Count(source, []byte(clockReading)) != 1 {
		return "", errors.New("this version of Go has changed time.Now; update clockReading")
	}
	files := map[string][]byte{
		"time.go":   bytes.Replace(source, []byte(clockReading), []byte(clockReading+"sec += testOffset.Load()\n"), 1),
		"offset.go": []byte(clockOffsetSource),
	}

	replacements := map[string]string{}
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, content, 0o600); err != nil {
			return "", err
		}
		replacements[filepath.Join(timePackage, name)] = path
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, Encode(map[string]any{"Replace": replacements}), 0o600)
}
