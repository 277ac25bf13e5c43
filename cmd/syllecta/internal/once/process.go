package once

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"syscall"
	"time"
)

// forwardedSignals returns the signals that the holder (this process, which holds the lock) forwards to the supervisor (the
// process that runs the command). SIGHUP is left out if it is ignored, as it is under nohup.
func forwardedSignals() []os.Signal {
	all := []os.Signal{syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGUSR1, syscall.SIGUSR2}
	if !signal.Ignored(syscall.SIGHUP) {
		all = append(all, syscall.SIGHUP)
	}
	return all
}

// process is the holder's handle on a supervisor process.
type process struct {
	socket *os.File
	exited chan error // gets the supervisor's exit status
	// others are the processes that descended from the holder before the supervisor started. They are not part of the
	// command.
	others []int
}

// startSupervisor starts a supervisor for the command in cmd.Args, and sets cmd.Path to this program. The supervisor starts
// the command when it receives the first order, which is a message from the holder.
func startSupervisor(cmd *exec.Cmd) (_ *process, err error) {
	if cmd.Path, err = ownProgram(); err != nil {
		return nil, err
	}

	// The supervisor inherits its end of the socket under the descriptor number that this end has here. cmd.ExtraFiles is
	// not used, because it would put the socket at descriptor 3. That could replace a descriptor that the user has opened
	// for the command.
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return nil, fmt.Errorf("socketpair: %w", err)
	}
	defer syscall.Close(ends[1])
	syscall.CloseOnExec(ends[0])

	adoptOrphans()
	p := &process{socket: os.NewFile(uintptr(ends[0]), "supervisor"), exited: make(chan error, 1), others: descendants(nil)}
	cmd.Args = append([]string{supervisorName, strconv.Itoa(ends[1])}, cmd.Args...)
	// In a process group of its own, the supervisor survives a SIGKILL that is sent to the holder's group.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: !hasTerminal()}
	if err := cmd.Start(); err != nil {
		p.socket.Close()
		return nil, err
	}
	go func() { p.exited <- cmd.Wait() }()
	return p, nil
}

// send sends an order to the supervisor. It ignores errors, because awaitReport will fail anyway if the supervisor has
// ended.
func (p *process) send(o order) { _ = json.NewEncoder(p.socket).Encode(o) }

func (p *process) awaitReport() (r report, err error) {
	if err := json.NewDecoder(p.socket).Decode(&r); err != nil {
		return r, errors.New("its supervisor process was killed")
	}
	return r, nil
}

// end sends the last order. If `detach` is true, the command's processes may keep running, and end returns at once.
// Otherwise end returns when all those processes have ended.
func (p *process) end(detach bool) {
	defer p.socket.Close()
	if detach {
		p.send(order{Detach: true})
		return
	}
	p.send(order{Finish: true})
	if <-p.exited == nil {
		return
	}

	// The supervisor was killed, and this process has adopted its orphans, so kill them. The processes in p.others are
	// spared. But if one of them has left an orphan, that orphan cannot be told apart from the supervisor's, so it is
	// killed, too.
	for left := descendants(p.others); len(left) > 0; left = descendants(p.others) {
		for _, pid := range left {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
		time.Sleep(pollInterval)
	}
}
