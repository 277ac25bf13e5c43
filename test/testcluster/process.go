package testcluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Build builds the binary into dir, and returns its path. The caller runs in any module of this repository.
func Build(dir string) (string, error) {
	root, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/syllecta/syllecta").Output()
	if err != nil {
		return "", fmt.Errorf("looking for the source: %w", err)
	}
	source, binary := strings.TrimSpace(string(root)), filepath.Join(dir, "syllecta")
	if _, err := exec.LookPath("cp"); err != nil {
		return build(source, binary)
	}
	// Unlike go build, go run keeps the linked program in its cache. So dev and the tests of all packages share one build.
	return binary, runGo(source, "run", "-exec=cp", "./cmd/syllecta", binary)
}

func build(source, binary string, flags ...string) (string, error) {
	// Without the tables for a debugger, linking takes half the time. Stack traces and profiles do not need them.
	return binary, runGo(source, slices.Concat([]string{"build", "-ldflags=-w", "-o", binary}, flags, []string{"./cmd/syllecta"})...)
}

func runGo(dir string, args ...string) error {
	cmd := exec.Command("go", args...)
	cmd.Dir = dir // -C would resolve a symbolic link in the path, and Go would compile everything again
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("go %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}

// Thread runs functions on one thread of the operating system. That ends when the channel is closed.
type Thread chan func()

// NewThread starts a thread.
func NewThread() Thread {
	t := make(Thread)
	go func() {
		runtime.LockOSThread()
		for f := range t {
			f()
		}
	}()
	return t
}

// Do calls f on the thread.
func (t Thread) Do(f func() error) error {
	err := make(chan error)
	t <- func() { err <- f() }
	return <-err
}

// launcher starts the processes, and never ends: Linux kills a child whose parent death signal is set when the thread that
// made it ends. A node that is stopped (SIGSTOP) would not see its standard input end, so this is what ends that one.
var launcher = sync.OnceValue(NewThread)

// Process is one run of a program.
type Process struct {
	cmd    *exec.Cmd
	Exited chan struct{} // closed once the process is gone
}

// StartProcess starts a command, whose standard input stays open until it or this process ends. Unless logFile is "", all that
// it prints is appended there. Unless within is nil, that gets the function which starts it, to call it on a host or a disk.
func StartProcess(cmd *exec.Cmd, logFile string, within func(start func() error) error) (*Process, error) {
	if logFile != "" {
		log, err := os.OpenFile(logFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		if err != nil {
			return nil, err
		}
		defer log.Close() // the process has its own descriptor
		cmd.Stdout, cmd.Stderr = log, log
	}
	if _, err := cmd.StdinPipe(); err != nil {
		return nil, err
	}
	cmd.SysProcAttr = dieWithParent()
	start := cmd.Start
	if within != nil {
		start = func() error { return within(cmd.Start) }
	}
	if err := launcher().Do(start); err != nil {
		return nil, fmt.Errorf("starting %s: %w", cmd.Path, err)
	}
	p := &Process{cmd: cmd, Exited: make(chan struct{})}
	go func() {
		defer close(p.Exited)
		_ = cmd.Wait() // how it ended is told by the state
	}()
	return p, nil
}

// PID is the id of the process.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Signal sends a signal. It is no error if the process is gone already.
func (p *Process) Signal(s syscall.Signal) { _ = p.cmd.Process.Signal(s) }

// HasExited reports whether the process is gone.
func (p *Process) HasExited() bool {
	select {
	case <-p.Exited:
		return true
	default:
		return false
	}
}

// AwaitExit reports whether the process ended within Patience.
func (p *Process) AwaitExit() bool {
	select {
	case <-p.Exited:
		return true
	case <-time.After(Patience):
		return false
	}
}

// ExitCode is how the process ended; -1 after a signal. It may be asked for once Exited is closed.
func (p *Process) ExitCode() int { return p.cmd.ProcessState.ExitCode() }

// Kill ends the process with SIGKILL, and waits for it to be gone.
func (p *Process) Kill() {
	p.Signal(syscall.SIGKILL)
	<-p.Exited
}
