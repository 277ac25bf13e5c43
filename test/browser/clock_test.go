package browser

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
)

// shiftedNowSource is added to package cluster. Time.Add also shifts the monotonic reading, which drives the cluster clock.
const shiftedNowSource = `package cluster

import (
	"os"
	"time"
)

func shiftedNow() time.Time {
	text, err := os.ReadFile(os.Getenv("TEST_CLOCK_FILE"))
	if err != nil {
		panic(err)
	}
	behind, err := time.ParseDuration(string(text))
	if err != nil {
		panic(err)
	}
	return time.Now().Add(-behind)
}
`

// pastClock is the clock of a node that starts in the past. A test moves it forward, so that days of the default retry
// schedule pass in seconds. Raft, timeouts and rate limits keep the real time.
type pastClock struct {
	t      *testing.T
	file   string
	behind time.Duration
}

// startDevInThePast builds a binary with a pastClock, and starts one node.
func startDevInThePast(t *testing.T, behind time.Duration) (*dev, *pastClock) {
	dir := t.TempDir()
	clock := &pastClock{t: t, file: filepath.Join(dir, "clock")}
	clock.set(behind)
	cmd := exec.Command(buildWithShiftedNow(t, dir), "dev", "--nodes=1")
	cmd.Env = append(os.Environ(), "TEST_CLOCK_FILE="+clock.file)
	return startDevWith(t, cmd), clock
}

func (c *pastClock) now() time.Time { return time.Now().Add(-c.behind) }

func (c *pastClock) set(behind time.Duration) {
	c.behind = behind
	next := writeFile(c.t, c.file+".next", behind.String())
	if err := os.Rename(next, c.file); err != nil {
		c.t.Fatal(err)
	}
}

// buildWithShiftedNow returns the path of a binary whose cluster clock and date come from shiftedNowSource.
func buildWithShiftedNow(t *testing.T, dir string) string {
	root := assert.MustGet(filepath.Abs("../.."))
	sources := map[string]string{"shifted_now.go": shiftedNowSource}
	for name, reading := range map[string]string{"clock.go": "time.Now()", "open.go": "wall: time.Now"} {
		source := string(assert.MustGet(os.ReadFile(filepath.Join(root, "cluster", name))))
		if !strings.Contains(source, reading) {
			t.Fatalf("cluster/%s no longer reads the clock with %q", name, reading)
		}
		sources[name] = strings.ReplaceAll(source, reading, strings.Replace(reading, "time.Now", "shiftedNow", 1))
	}
	sources["open.go"] += "\nvar _ time.Time // keeps the import in use\n"

	replacements := map[string]string{}
	for name, source := range sources {
		replacements[filepath.Join(root, "cluster", name)] = writeFile(t, filepath.Join(dir, name), source)
	}
	overlay := writeFile(t, filepath.Join(dir, "overlay.json"), string(assert.MustGet(json.Marshal(map[string]any{"Replace": replacements}))))
	program := filepath.Join(dir, "syllecta")
	build := exec.Command("go", "build", "-C", root, "-overlay="+overlay, "-ldflags=-w", "-o", program, "./cmd/syllecta")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build with a shifted clock: %v\n%s", err, out)
	}
	return program
}

func writeFile(t *testing.T, path, content string) string {
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
