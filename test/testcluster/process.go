package testcluster

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Build builds the syllecta binary into dir, and returns its path. The working directory may be in any module of this
// repository.
func Build(dir string) (string, error) {
	root, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/syllecta/syllecta").Output()
	if err != nil {
		return "", fmt.Errorf("looking for the source: %w", err)
	}
	source := strings.TrimSpace(string(root))
	binary := filepath.Join(dir, "syllecta")
	if _, err := exec.LookPath("cp"); err != nil {
		return build(source, binary)
	}
	// Unlike go build, go run keeps the linked program in its cache. So the tests of all packages share one build with each
	// other, and with `go run ./cmd/syllecta dev`. With -exec=cp, go run copies the program instead of running it.
	return binary, runGo(source, "run", "-exec=cp", "./cmd/syllecta", binary)
}

func build(source, binary string, flags ...string) (string, error) {
	// Without the tables for a debugger, linking takes half the time. Stack traces and profiles do not need them.
	args := slices.Concat([]string{"build", "-ldflags=-w", "-o", binary}, flags, []string{"./cmd/syllecta"})
	return binary, runGo(source, args...)
}

func runGo(dir string, args ...string) error {
	cmd := exec.Command("go", args...)
	cmd.Dir = dir // -C would resolve a symbolic link in the path, and Go would compile everything again
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("go %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}

// Thread runs functions on one thread of the operating system. The thread ends when the channel is closed.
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

// launcher is the thread that starts all processes. It must never end, because Linux sends a child its parent-death signal
// as soon as the thread that started the child ends.
//
// A node normally exits when its standard input closes. The parent-death signal is still needed, because a node that SIGSTOP
// has frozen would not notice that.
var launcher = sync.OnceValue(NewThread)

// Process is one run of a program.
type Process struct {
	cmd    *exec.Cmd
	Exited chan struct{} // closed once the process is gone
}

// StartProcess starts a command, whose standard input stays open until the command or this process ends. If logFile is not
// empty, the command's output is appended to that file.
//
// The parameter `within` may be nil. Otherwise StartProcess passes it the function that starts the command, so that `within`
// can call that function on a virtual host or disk.
func StartProcess(cmd *exec.Cmd, logFile string, within func(start func() error) error) (*Process, error) {
	if logFile != "" {
		log, err := os.OpenFile(logFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		if err != nil {
			return nil, err
		}
		defer log.Close() // the process has its own descriptor
		cmd.Stdout = log
		cmd.Stderr = log
	}
	if _, err := cmd.StdinPipe(); err != nil {
		return nil, err
	}
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = new(syscall.SysProcAttr)
	}
	dieWithParent(cmd.SysProcAttr)
	catchIgnoredHangups()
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
		_ = cmd.Wait() // ExitCode reports how the process ended
	}()
	return p, nil
}

// catchIgnoredHangups lets tests send SIGHUP to their processes even if they run under nohup. A child inherits an ignored
// signal, but gets the default action for a caught one. This process survives the signal either way.
func catchIgnoredHangups() {
	if signal.Ignored(syscall.SIGHUP) {
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	}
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

// ExitCode returns the exit code, or -1 if a signal ended the process. Call it only after Exited is closed.
func (p *Process) ExitCode() int { return p.cmd.ProcessState.ExitCode() }

// Kill ends the process with SIGKILL, and waits for it to be gone.
func (p *Process) Kill() {
	p.Signal(syscall.SIGKILL)
	<-p.Exited
}
