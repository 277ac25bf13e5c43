//go:build machines

package manual

import (
	"context"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"
	"time"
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
