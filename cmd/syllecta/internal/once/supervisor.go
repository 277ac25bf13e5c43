package once

import (
	"encoding/json"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"syscall"
	"time"
)

// The holder is the process of `syllecta once` that holds the lock. It does not start the user's command itself, but through
// the supervisor, which is a second process of this program. The supervisor can outlive the holder, for two reasons. It must
// stop the command if the holder is killed or frozen. And it forwards the output of a service that the command has left
// running.

// supervisorName is the supervisor's argv[0]. The next argument is the descriptor of its socket to the holder, and the
// remaining arguments are the command.
const supervisorName = "once-supervisor"

const (
	// terminationGrace is the time between SIGTERM and SIGKILL. SIGKILL comes earlier if the lease ends first.
	terminationGrace = 10 * time.Second
	// pollInterval is the time between two checks whether processes have ended.
	pollInterval = 50 * time.Millisecond
	// A keyboard signal such as Ctrl-C reaches both the holder and the supervisor, at most keyboardWindow apart. If the
	// holder gets a signal and the supervisor does not get it within that time, the signal did not come from the terminal.
	keyboardWindow = 250 * time.Millisecond
)

// order is a message from the holder to the supervisor. If the holder dies, the socket closes, which counts as Finish.
type order struct {
	// StopAt and KillAt are the latest times for SIGTERM and SIGKILL. They are set in the first order, and after each renewal.
	StopAt, KillAt time.Time
	// BeginBy is the latest time to start the command.
	BeginBy time.Time
	// Signal is a signal that the holder has received. The holder also sends SIGTERM when it has lost the lock.
	Signal syscall.Signal
	// The holder sets either Detach or Finish in response to the supervisor's report that the command has ended. Detach lets
	// the command's remaining processes live on, and Finish stops them.
	Detach, Finish bool
}

// report is the supervisor's message to the holder after the command has ended, or could not start.
type report struct {
	NotRun     string // why the command could not start
	TooLate    bool   // it could not start because the lease was about to expire
	ExitCode   int
	Stopped    bool   // the supervisor has stopped the command
	LeaseEnded bool   // it was stopped because the lease was about to expire
	WriteError string // why some output could not be forwarded
	ReaderLeft bool   // the write error is a closed pipe
	Output     outputTail
}

// init turns this process into the supervisor if argv[0] is supervisorName. Because of dieWithParent, the kernel signals the
// command as soon as the thread that started the command ends. So that thread must live as long as the supervisor's process.
// The main thread does, and Go runs init on the main thread.
func init() {
	if len(os.Args) < 3 || os.Args[0] != supervisorName {
		return
	}
	fd, err := strconv.Atoi(os.Args[1])
	if err != nil {
		os.Exit(ExitFailed)
	}
	syscall.CloseOnExec(fd)
	supervise(os.NewFile(uintptr(fd), "once"), os.Args[2:])
	os.Exit(exitOK)
}

// supervisor is the state of one command. Only the goroutine that runs supervise uses it.
type supervisor struct {
	pid        int
	ownGroup   bool        // the command has a process group of its own
	ended      bool        // the command's first process has ended, so pid may belong to another process
	empty      bool        // all processes of the command have ended
	stop, kill *time.Timer // fire when SIGTERM and SIGKILL are due
	report     report

	// SIGKILL is due at the earlier of these times. killAt is derived from the end of the lease. graceEnds is
	// terminationGrace after SIGTERM was sent.
	killAt, graceEnds time.Time
}

// supervise runs a command. It returns when all processes of the command have ended. If the holder has ordered Detach, it
// returns when they have closed their output.
func supervise(socket *os.File, command []string) {
	keyboard := make(chan os.Signal, 1)
	signal.Notify(keyboard, syscall.SIGINT, syscall.SIGQUIT)
	// Catch these signals instead of ignoring them, because a signal that is ignored here would be ignored in the command, too.
	signal.Notify(make(chan os.Signal, 1), append(forwardedSignals(), syscall.SIGPIPE)...)
	adoptOrphans()

	orders := make(chan order)
	go readOrders(socket, orders)
	first, ok := <-orders
	if !ok {
		return
	}
	if time.Now().After(first.BeginBy) {
		_ = json.NewEncoder(socket).Encode(report{NotRun: "the lease was about to expire", TooLate: true})
		return
	}

	s := &supervisor{
		ownGroup: !hasTerminal(),
		killAt:   onThisClock(first.KillAt),
		stop:     time.NewTimer(time.Until(first.StopAt)),
		kill:     time.NewTimer(time.Until(first.KillAt)),
	}
	output, err := s.start(command)
	if err != nil {
		_ = json.NewEncoder(socket).Encode(report{NotRun: err.Error()})
		return
	}

	if detached := s.watch(socket, orders, keyboard, output); !detached {
		// All processes have ended. Wait at most a second for a reader to take their last output.
		time.AfterFunc(time.Second, func() { os.Exit(exitOK) })
	}
	output.copying.Wait()
}

// readOrders sends each order from the socket to orders. It closes orders when the socket ends or fails.
func readOrders(socket *os.File, orders chan<- order) {
	defer close(orders)
	decoder := json.NewDecoder(socket)
	for {
		var o order
		if decoder.Decode(&o) != nil {
			return
		}
		orders <- o
	}
}

// hasTerminal reports whether this process has a controlling terminal. If so, the command stays in the holder's process
// group, so that it can ask for a password, and receives Ctrl-C and Ctrl-Z.
func hasTerminal() bool {
	tty, err := os.Open("/dev/tty")
	if err == nil {
		tty.Close()
	}
	return err == nil
}

func (s *supervisor) start(command []string) (*relay, error) {
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdin = os.Stdin
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: s.ownGroup}
	dieWithParent(cmd.SysProcAttr)
	output, err := startRelayed(cmd, os.Stdout, os.Stderr)
	if err != nil {
		return nil, err
	}
	// Close the supervisor's copy of standard input. Otherwise a process that writes to that input could stay blocked until
	// the supervisor ends. That may take long, because the supervisor lives as long as any service that the command has left
	// running.
	os.Stdin.Close()
	s.pid = cmd.Process.Pid
	return output, nil
}

// watch is the supervisor's event loop. It returns true on the order Detach. After the order Finish, it returns false as soon
// as all processes of the command have ended.
func (s *supervisor) watch(socket *os.File, orders <-chan order, keyboard <-chan os.Signal, output *relay) (detached bool) {
	exited, empty := s.reap()
	var drained <-chan struct{}
	// notFromKeyboard fires if the holder has forwarded SIGINT or SIGQUIT, and the terminal has sent none to this process.
	var notFromKeyboard <-chan time.Time
	var lastKeyboardSignal time.Time
	finished := false

	for !finished || !s.empty {
		select {
		case o, ok := <-orders:
			switch {
			case !ok:
				orders = nil
				fallthrough
			case o.Finish:
				finished = true
				s.terminate()
			case o.Detach:
				return true
			case o.Signal == 0:
				s.extend(o)
			case o.Signal == syscall.SIGUSR1 || o.Signal == syscall.SIGUSR2:
				if !s.ended {
					_ = syscall.Kill(s.pid, o.Signal)
				}
			case s.ended:
				// The command has already ended. Its exit code decides whether its remaining processes are stopped, so this
				// signal does not stop them. The signal only limits the time for forwarding output, because a reader that
				// has stopped reading must not keep the holder waiting.
				time.AfterFunc(terminationGrace, output.giveUp)
			case s.ownGroup || o.Signal == syscall.SIGTERM || o.Signal == syscall.SIGHUP:
				s.terminate()
			case time.Since(lastKeyboardSignal) > keyboardWindow:
				notFromKeyboard = time.After(keyboardWindow)
			}
		case <-keyboard:
			// The terminal has sent the signal to the command, too, and the command decides how to react.
			lastKeyboardSignal = time.Now()
			notFromKeyboard = nil
		case <-notFromKeyboard:
			s.terminate()
		case <-s.stop.C:
			s.report.LeaseEnded = !s.report.Stopped
			s.terminate()
		case <-s.kill.C:
			s.kill.Reset(pollInterval) // Repeat the signal, because it misses a process that is just being started.
			s.signalAll(syscall.SIGKILL)
			if s.empty {
				output.giveUp()
			}
		case s.report.ExitCode = <-exited:
			s.ended = true
			drained = output.drain()
		case <-drained:
			drained = nil
			r := s.report
			output.addTo(&r)
			// The write blocks if the holder is frozen, and this loop must go on serving the timers.
			go json.NewEncoder(socket).Encode(r)
		case <-empty:
			empty = nil
			s.empty = true
		}
	}
	return false
}

// reap waits in the background for the supervisor's child processes, including the orphans that it has adopted. It sends the
// command's exit code on the channel `exited`, and closes the channel `empty` when no process is left.
func (s *supervisor) reap() (exited <-chan int, empty <-chan struct{}) {
	code := make(chan int)
	none := make(chan struct{})
	command := s.pid
	go func() {
		defer close(none)
		for {
			var status syscall.WaitStatus
			pid, err := syscall.Wait4(-1, &status, 0, nil)
			switch {
			case err != nil && err != syscall.EINTR:
				// No child is left. On systems that cannot adopt orphans, the command's process group may still have members.
				for syscall.Kill(-command, 0) == nil {
					time.Sleep(pollInterval)
				}
				return
			case pid == command && status.Signaled():
				code <- exitSignal + int(status.Signal())
			case pid == command:
				code <- status.ExitStatus()
			}
		}
	}()
	return code, none
}

// extend moves the times of SIGTERM and SIGKILL after a renewal of the lease.
func (s *supervisor) extend(o order) {
	if !s.report.Stopped {
		s.stop.Reset(time.Until(o.StopAt))
	}
	s.killAt = onThisClock(o.KillAt)
	s.scheduleKill()
}

// terminate sends SIGTERM to all processes of the command, and schedules SIGKILL. Only its first call has an effect.
func (s *supervisor) terminate() {
	if s.report.Stopped {
		return
	}
	s.report.Stopped = true
	s.graceEnds = time.Now().Add(terminationGrace)
	s.scheduleKill()
	s.signalAll(syscall.SIGTERM)
	s.signalAll(syscall.SIGCONT)
}

func (s *supervisor) scheduleKill() {
	left := time.Until(s.killAt)
	if s.report.Stopped {
		left = min(left, time.Until(s.graceEnds))
	}
	s.kill.Reset(left)
}

// signalAll sends a signal to all processes of the command. It signals parents before their children, because a shell would
// otherwise see its child end, and go on to its next command.
func (s *supervisor) signalAll(sig syscall.Signal) {
	if s.empty {
		return
	}

	// List the processes before sending any signal. A script may react to the signal by starting processes that clean up, and
	// these must not get the signal.
	all := descendants(nil)
	if group, _ := syscall.Getpgid(s.pid); !s.ended && group != s.pid {
		_ = syscall.Kill(s.pid, sig)
	}
	// Signal the command's process group. If there is a terminal, that group exists only if the command has created it, as
	// the program timeout(1) does.
	_ = syscall.Kill(-s.pid, sig)
	for _, pid := range all {
		if group, err := syscall.Getpgid(pid); err == nil && pid != s.pid && group != s.pid {
			_ = syscall.Kill(pid, sig)
		}
	}
}

// onThisClock returns the instant t with a reading of the monotonic clock added. A time in an order has only a reading of
// the wall clock, which may be set at any moment, whereas timers use the monotonic clock.
func onThisClock(t time.Time) time.Time { return time.Now().Add(time.Until(t)) }
