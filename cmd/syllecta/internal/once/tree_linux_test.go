//go:build !portable

package once

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

func TestDescendantsDoNotWaitForOtherProcesses(t *testing.T) {
	t.Parallel()
	const supervisor, spared = 10, 16
	proc := t.TempDir()
	for _, p := range []struct {
		pid, parent, threads int
		name, state          string
	}{
		{supervisor, 1, 5, "exe", "S (sleeping)"},
		{11, 12, 1, "grandchild", "R (running)"},
		{12, supervisor, 1, "child", "S (sleeping)"},
		{13, supervisor, 1, "ended", "Z (zombie)"},
		{14, supervisor, 2, "a thread lives", "Z (zombie)"},
		{15, 1, 1, "PPid:\t10", "S (sleeping)"},
		{spared, supervisor, 1, "spared", "S (sleeping)"},
		{17, spared, 1, "child of spared", "S (sleeping)"},
	} {
		dir := filepath.Join(proc, strconv.Itoa(p.pid))
		status := fmt.Sprintf("Name:\t%s\nState:\t%s\nPid:\t%d\nPPid:\t%d\nThreads:\t%d\n", p.name, p.state, p.pid, p.parent, p.threads)
		assert.Must(t, os.Mkdir(dir, 0o700))
		assert.Must(t, os.WriteFile(filepath.Join(dir, "status"), []byte(status), 0o600))
		// A pipe blocks its reader, as the real file does while its process is in execve.
		assert.Must(t, syscall.Mkfifo(filepath.Join(dir, "stat"), 0o600))
	}
	assert.Must(t, os.Mkdir(filepath.Join(proc, "18"), 0o700)) // a process that ends during the scan

	found := make(chan []int, 1)
	go func() { found <- descendantsIn(proc, supervisor, []int{spared}) }()
	testcluster.Eventually(t, "the scan ends", func() bool { return len(found) == 1 })
	assert.SliceEqual(t, "descendants", <-found, []int{12, 14, 11})
}
