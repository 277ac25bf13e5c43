//go:build machines

package manual

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
)

// machinesCleanup is how long the machines have to go away when the test's time is over.
const machinesCleanup = 90 * time.Second

// TestVagrantUp brings up what users bring up, see test/machines/run.sh: three machines with the Debian package, under
// systemd, secured by TLS. It kills the leader, removes a node, and leaves nothing behind.
func TestVagrantUp(t *testing.T) {
	// Ctrl-C does not reach the script, which has a process group of its own.
	ctx, stop := signal.NotifyContext(t.Context(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if deadline, ok := t.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-machinesCleanup))
		defer cancel()
	}
	cmd := exec.CommandContext(ctx, "../machines/run.sh")
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	// The script and all that it runs get the signal; the script then cleans up.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	cmd.WaitDelay = machinesCleanup
	if err := cmd.Run(); err != nil {
		t.Fatalf("machines/run.sh: %v", err)
	}
}

// TestVagrantUpWithoutGo fails on the host, before any machine exists. So it needs no site.
func TestVagrantUpWithoutGo(t *testing.T) {
	home := t.TempDir()
	provider := assert.MustGet(filepath.Abs("../machines/nspawn_provider"))
	assert.Must(t, os.WriteFile(filepath.Join(home, "Vagrantfile"), fmt.Appendf(nil, "require %q\n", provider), 0o600))

	cmd := exec.CommandContext(t.Context(), "vagrant", "up", "--provider", "nspawn", "--no-parallel")
	cmd.Dir = "../.."
	cmd.Env = append(os.Environ(),
		"PATH="+programsExcept(t, "go"),
		"NSPAWN_SITE="+t.TempDir(),
		"VAGRANT_HOME="+home,
		"VAGRANT_DOTFILE_PATH="+t.TempDir(),
		"VAGRANT_CHECKPOINT_DISABLE=1",
	)
	output, err := cmd.CombinedOutput()

	assert.ErrorContains(t, err, "exit status 1")
	assert.Contains(t, "output", string(output), "Go is not installed", "unacceptable exit code 2")
	assert.Lacks(t, "output", string(output), ".rb:") // as in each line of a backtrace
}

// programsExcept returns a directory with links to all programs on the PATH, except for one.
func programsExcept(t *testing.T, missing string) string {
	t.Helper()
	links := t.TempDir()
	taken := map[string]bool{missing: true}
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
		programs, _ := os.ReadDir(dir) // the PATH may name a directory that does not exist
		for _, program := range programs {
			name := program.Name()
			if !taken[name] {
				taken[name] = true
				assert.Must(t, os.Symlink(filepath.Join(dir, name), filepath.Join(links, name)))
			}
		}
	}
	return links
}
