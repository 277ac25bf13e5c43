package testcluster

import (
	"os"
	"os/exec"
	"testing"
	"time"
)

// Patience limits every wait for a condition. It is far beyond what an idle machine needs.
const Patience = 90 * time.Second

// PollInterval is the longest pause between two checks of a condition. The first pauses are shorter.
const PollInterval = 25 * time.Millisecond

// Holds polls a condition, and reports whether it became true within Patience.
func Holds(condition func() bool) bool {
	deadline := time.Now().Add(Patience)
	for pause := time.Millisecond; !condition(); pause = min(2*pause, PollInterval) {
		if time.Now().After(deadline) {
			return false
		}
		time.Sleep(pause)
	}
	return true
}

// Poll calls check until it returns nil, and returns its last error if Patience runs out.
func Poll(check func() error) (err error) {
	Holds(func() bool {
		err = check()
		return err == nil
	})
	return err
}

// Eventually waits until the condition holds. If Patience runs out, it ends the test. The failure message consists of the
// parameter `what`, followed by the text that each function in `why` returns. Only the test's own goroutine may call
// Eventually.
func Eventually(t testing.TB, what string, condition func() bool, why ...func() string) {
	t.Helper()
	if !Holds(condition) {
		for _, reason := range why {
			what += ": " + reason()
		}
		t.Fatalf("waited %s in vain: %s", Patience, what)
	}
}

// RequireTools names an environment variable. If it is set, a test that lacks a tool fails instead of being skipped. .ci/run
// sets it in CI.
const RequireTools = "REQUIRE_TOOLS"

// Missing ends a test that lacks a program, a package or a privilege. The test is skipped, or fails if RequireTools is set.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	if os.Getenv(RequireTools) != "" {
		t.Fatalf(RequireTools+" is set: "+format, args...)
	}
	t.Skipf(format, args...)
}

// Need calls Missing unless all the programs are installed.
func Need(t testing.TB, programs ...string) {
	t.Helper()
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			Missing(t, "%s is not installed", program)
		}
	}
}

// NeedRoot skips the test unless root runs it. .ci/user.sh finds such tests by the skip message below, and runs them again
// as root.
func NeedRoot(t testing.TB) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("only root can run this test")
	}
}
