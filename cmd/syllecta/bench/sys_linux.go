//go:build !portable

package bench

import (
	"context"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// exactTimer waits on a kernel timer, because in an idle process the Go runtime's timers can be a millisecond late. That is
// too much for a benchmark in which a whole request can take a millisecond.
type exactTimer struct {
	file *os.File
	fd   int // the descriptor of file; calling file.Fd would remove the file from Go's poller
	ctx  context.Context
	stop func() bool
}

// newExactTimer returns a timer whose waits end with ctx. The caller must close it.
func newExactTimer(ctx context.Context) (*exactTimer, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("creating a timer: %w", err)
	}
	file := os.NewFile(uintptr(fd), "timer")
	past := time.Unix(1, 0)
	stop := context.AfterFunc(ctx, func() { _ = file.SetReadDeadline(past) })
	return &exactTimer{file, fd, ctx, stop}, nil
}

func (t *exactTimer) close() {
	t.stop()
	t.file.Close()
}

// wait waits for d, with a precision of some tens of microseconds, or until ctx ends. Only one goroutine at a time may wait.
func (t *exactTimer) wait(d time.Duration) error {
	if err := t.ctx.Err(); err != nil || d <= 0 {
		return err
	}
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}
	if err := unix.TimerfdSettime(t.fd, 0, &spec, nil); err != nil {
		return fmt.Errorf("setting a timer: %w", err)
	}
	var expirations [8]byte
	_, err := t.file.Read(expirations[:])
	if ended := t.ctx.Err(); ended != nil {
		return ended
	}
	if err != nil {
		return fmt.Errorf("waiting for a timer: %w", err)
	}
	return nil
}
