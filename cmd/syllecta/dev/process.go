package dev

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"
)

// child is one process of a node.
type child struct {
	cmd     *exec.Cmd
	stdin   io.Closer // the process exits when this pipe closes, as it does when `syllecta dev` ends
	notices *notices
	exited  chan struct{}    // closed when the process has ended and its last messages are in the log
	state   *os.ProcessState // set before exited is closed
}

// startChild starts the binary. It appends the messages of the process to logFile, and passes them to notices.
func startChild(binary string, args []string, logFile string, notices *notices) (*child, error) {
	log, err := os.OpenFile(logFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(binary, args...)
	cmd.Stdout = log
	// In a process group of its own, the node does not get the terminal's Ctrl-C. So `syllecta dev` decides in which order
	// the processes end.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	stdin, err := cmd.StdinPipe()
	if err != nil {
		log.Close()
		return nil, err
	}
	stderr, err := cmd.StderrPipe()
	if err != nil {
		log.Close()
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		log.Close()
		return nil, err
	}
	c := &child{cmd: cmd, stdin: stdin, notices: notices, exited: make(chan struct{})}
	go c.reap(stderr, log)
	return c, nil
}

// reap reads the messages of the process until it ends.
func (c *child) reap(stderr io.Reader, log io.WriteCloser) {
	defer close(c.exited)
	defer log.Close()
	c.notices.copy(log, stderr)
	_ = c.cmd.Wait() // the state says how the process ended
	c.state = c.cmd.ProcessState
}

func (c *child) pid() int { return c.cmd.Process.Pid }

func (c *child) hasExited() bool {
	select {
	case <-c.exited:
		return true
	default:
		return false
	}
}

// ending describes how the process ended. Call it after exited is closed.
func (c *child) ending() string {
	if status, ok := c.state.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return fmt.Sprintf("was terminated by a signal (%s)", status.Signal())
	}
	return fmt.Sprintf("exited with code %d", c.state.ExitCode())
}

// terminate asks the process to shut down. It has no effect on a process that has ended.
func (c *child) terminate() { _ = c.cmd.Process.Signal(syscall.SIGTERM) }

// kill ends the process at once, as kill -9 does. It has no effect on a process that has ended.
func (c *child) kill() { _ = c.cmd.Process.Kill() }

// awaitExit waits until the process has ended. If the context `grace` ends first, it kills the process.
func (c *child) awaitExit(grace context.Context) {
	select {
	case <-c.exited:
	case <-grace.Done():
		c.kill()
		<-c.exited
	}
}

const (
	// maxNoticeBytes bounds how much of a line is examined. The log gets the whole line.
	maxNoticeBytes = 16 << 10
	// repeatInterval is the minimum time before the same message is shown again. Raft, for example, keeps logging that a
	// peer is down.
	repeatInterval = 30 * time.Second
	// maxRemembered limits the number of messages that are kept to recognise repetitions.
	maxRemembered = 256
	// maxMessageBytes bounds how much of a message is shown.
	maxMessageBytes = 200
)

// warning is a line of a node's log that the user should see.
type warning struct {
	level   string
	message string
}

// notices shows the user the warnings in a node's log.
//
// The field seen is used only by the goroutine that runs notices.copy. mu guards lastSeen, which other goroutines read by
// calling notices.last.
type notices struct {
	quiet func() bool // while it returns true, nothing is shown
	// delay is how long a warning is held back. If the function quiet returns true after that time, the warning is dropped.
	delay time.Duration
	show  func(warning)

	// seen holds, for each message, the last time at which the message did not count as a repetition; see the method
	// repeats.
	seen map[string]time.Time

	mu       sync.Mutex
	lastSeen string // the latest warning, shown or not
}

// copy appends everything from r to log until r ends. If it cannot write to the log, it goes on reading, because a full pipe
// would block the process.
func (n *notices) copy(log io.Writer, r io.Reader) {
	lines := bufio.NewReaderSize(r, maxNoticeBytes)
	logFailed := false
	atStart := true
	for {
		part, err := lines.ReadSlice('\n')
		if len(part) > 0 {
			if _, writeErr := log.Write(part); writeErr != nil && !logFailed {
				logFailed = true
				n.show(warning{slog.LevelError.String(), "cannot write the node's log: " + writeErr.Error()})
			}
			if atStart {
				n.inspect(part)
			}
			atStart = part[len(part)-1] == '\n'
		}
		if err != nil && err != bufio.ErrBufferFull {
			return
		}
	}
}

// inspect shows a line if it is a warning that the user should see.
func (n *notices) inspect(line []byte) {
	w, ok := parseWarning(line)
	if !ok {
		return
	}
	n.mu.Lock()
	n.lastSeen = w.message
	n.mu.Unlock()
	if n.quiet() || n.repeats(w.message, time.Now()) {
		return
	}
	time.Sleep(n.delay)
	if !n.quiet() {
		n.show(w)
	}
}

// repeats reports whether the message was shown within repeatInterval. If not, it remembers the message.
func (n *notices) repeats(message string, now time.Time) bool {
	if now.Sub(n.seen[message]) < repeatInterval {
		return true
	}
	if n.seen == nil || len(n.seen) >= maxRemembered {
		n.seen = map[string]time.Time{}
	}
	n.seen[message] = now
	return false
}

// last returns the latest warning or error of the node, whether or not it was shown. After a process has ended, that message
// usually gives the reason.
func (n *notices) last() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.lastSeen == "" {
		return "it logged no warning or error"
	}
	return n.lastSeen
}

// parseWarning returns the warning in a line of the log, if there is one. That is a JSON record of level WARN or above, or
// the first line of a fatal error from the Go runtime or the binary.
func parseWarning(line []byte) (warning, bool) {
	var record struct {
		Level string `json:"level"`
		Msg   string `json:"msg"`
		Peer  string `json:"peer"`
		Error string `json:"error"`
	}
	text := strings.TrimSpace(string(line))
	if err := json.Unmarshal(line, &record); err != nil && record.Msg == "" {
		for _, prefix := range []string{"panic: ", "fatal error: ", "syllecta: "} {
			if strings.HasPrefix(text, prefix) {
				return warning{slog.LevelError.String(), truncate(strings.TrimPrefix(text, "syllecta: "))}, true
			}
		}
		return warning{}, false
	}
	var level slog.Level
	if err := level.UnmarshalText([]byte(record.Level)); err != nil || level < slog.LevelWarn {
		return warning{}, false
	}
	message := record.Msg
	if record.Peer != "" {
		message += " (" + record.Peer + ")"
	}
	if record.Error != "" {
		message += ": " + record.Error
	}
	return warning{level.String(), truncate(message)}, true
}

func truncate(message string) string {
	if len(message) <= maxMessageBytes {
		return message
	}
	return strings.ToValidUTF8(message[:maxMessageBytes], "") + "…"
}
