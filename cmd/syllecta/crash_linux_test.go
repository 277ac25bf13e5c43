package main

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// unitValues returns the words that the systemd unit assigns to a key.
func unitValues(key string) (values []string) {
	for _, line := range regexp.MustCompile(`(?m)^`+key+`=(.*)`).FindAllStringSubmatch(unitFile, -1) {
		values = append(values, strings.Fields(line[1])...)
	}
	return values
}

// TestUnitRestartsACrashedNode crashes nodes that have the unit's settings for Go and for core files. SIGABRT is the watchdog's signal.
func TestUnitRestartsACrashedNode(t *testing.T) {
	t.Setenv("GOTRACEBACK", "")
	for _, variable := range unitValues("Environment") {
		if name, value, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "GO") {
			t.Setenv(name, value)
		}
	}
	if limits := unitValues("LimitCORE"); !slices.Equal(limits, []string{"1"}) {
		t.Errorf("LimitCORE is %q, but only 1 keeps the core from both a file and a pipe", limits)
	}
	for _, signal := range []syscall.Signal{syscall.SIGABRT, syscall.SIGSEGV} {
		t.Run(signal.String(), func(t *testing.T) {
			p := startServer(t)
			if err := unix.Prlimit(p.cmd.Process.Pid, unix.RLIMIT_CORE, &unix.Rlimit{Cur: 1, Max: 1}, nil); err != nil {
				t.Skip("this user cannot set the limit for core files:", err)
			}
			if err := p.cmd.Process.Signal(signal); err != nil {
				t.Fatal(err)
			}
			err := p.cmd.Wait()
			if slices.Contains(unitValues("RestartPreventExitStatus"), strconv.Itoa(p.cmd.ProcessState.ExitCode())) {
				t.Errorf("systemd would not restart the node after %v", err)
			}
			if p.cmd.ProcessState.Sys().(syscall.WaitStatus).CoreDump() {
				t.Error("the node dumped its core")
			}
			if !strings.Contains(p.log.String(), "\ngoroutine ") {
				t.Errorf("the log has no stack trace:\n%s", &p.log)
			}
		})
	}
}
