package server

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/syllecta/syllecta/cluster"
)

const (
	// readyPoll is the interval at which the notifier checks a starting node. Once the node has been ready, the interval is
	// statusEvery.
	readyPoll   = 200 * time.Millisecond
	statusEvery = 3 * time.Second
	// answerWithin is how soon a node must respond to count as alive.
	answerWithin = 5 * time.Second
	// closeWithin is how long an ending process waits for its last report to the service manager.
	closeWithin = time.Second
	// A starting node may wait for its peers without a time limit. As long as the node responds, the notifier asks the
	// service manager to extend the start timeout by startGrace, and repeats that request at intervals of extendEvery. If
	// the node hangs, the timeout runs out, and the service manager ends the process.
	startGrace  = 60 * time.Second
	extendEvery = 10 * time.Second
	// bootWait limits how long a node delays its machine's boot. The boot waits until the node is reported as ready, but a
	// node may stay unready after it has opened its data, for example while the cluster has no majority. So when bootWait
	// has passed since the node opened its data, the notifier reports it as ready anyway.
	bootWait = 20 * time.Second
)

// observed has the methods of a cluster.Node that a notifier needs. Tests replace the node.
type observed interface {
	Readiness() []cluster.Check
	Status() cluster.Status
}

// notifier sends reports to the service manager, which is systemd or speaks its protocol. The reports say when the node is
// ready for the first time, what its status is, and that it still responds. A nil notifier does nothing: the process has no
// service manager.
type notifier struct {
	log     *slog.Logger
	period  time.Duration // between two checks of a node that has been ready
	guarded bool          // the manager has a watchdog, which ends a process that stops reporting
	booting bool          // the machine's boot waits for this start

	attached chan observed // passes the node to the method run; only one value is sent, and it is buffered
	quit     context.CancelFunc
	done     chan struct{} // is closed when run returns

	// The fields above do not change once run has started. Only the goroutine of run uses those below.
	ready      bool
	opened     time.Time // when the node was attached
	lastStatus string    // the status text that was sent last
	extended   time.Time // when the notifier last asked to extend the start timeout
	sendFailed bool      // the last report could not be sent, and the failure has been logged
}

// startNotifier starts to report to the service manager. It returns nil if the environment names none.
func startNotifier(log *slog.Logger) *notifier {
	if os.Getenv("NOTIFY_SOCKET") == "" {
		return nil
	}
	watchdog, err := daemon.SdWatchdogEnabled(false)
	if err != nil {
		log.Warn("cannot read the service manager's watchdog settings", "error", err)
	}
	n := newNotifier(log, watchdog)
	if dir := os.Getenv("RUNTIME_DIRECTORY"); dir != "" {
		n.booting = !isMissing(filepath.Join(dir, "booting")) // the systemd unit creates this file
	}
	ctx, quit := context.WithCancel(context.Background())
	n.quit = quit
	go n.run(ctx)
	return n
}

// newNotifier returns a notifier that reports at least twice in each watchdog interval; 0 means that there is no watchdog.
func newNotifier(log *slog.Logger, watchdog time.Duration) *notifier {
	n := &notifier{
		log: log, period: statusEvery, guarded: watchdog > 0,
		attached: make(chan observed, 1), done: make(chan struct{}),
	}
	if n.guarded {
		n.period = min(n.period, watchdog/2)
	}
	return n
}

// attach makes the notifier report about node from now on. Call it once at most.
func (n *notifier) attach(node observed) {
	if n != nil {
		n.attached <- node
	}
}

// stopping reports that the process is shutting down. No report follows.
func (n *notifier) stopping() {
	if n != nil {
		n.close()
		// Ignore a failure: the manager notices the end of the process anyway.
		_, _ = daemon.SdNotify(false, daemon.SdNotifyStopping+"\nSTATUS=stopping")
	}
}

// close ends the reports. It waits for a report in progress, but only for closeWithin, because the node may hang.
func (n *notifier) close() {
	if n == nil {
		return
	}
	n.quit()
	select {
	case <-n.done:
	case <-time.After(closeWithin):
	}
}

func (n *notifier) run(ctx context.Context) {
	defer close(n.done)
	var node observed
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case node = <-n.attached:
			n.opened = time.Now()
		case <-timer.C:
		}
		n.report(node)
		if n.ready {
			timer.Reset(n.period)
		} else {
			timer.Reset(readyPoll)
		}
	}
}

// report checks the node, which is nil while it is being opened, and sends the lines that are due. If the node hangs, the
// reports stop, and the service manager notices.
func (n *notifier) report(node observed) {
	asked := time.Now()
	ready := false
	text := "opening: the log is being replayed"
	if node != nil {
		checks := node.Readiness()
		ready = allOK(checks)
		text = statusText(checks, node.Status())
	}
	now := time.Now()
	alive := now.Sub(asked) <= answerWithin
	n.send(n.due(now, alive, ready, text)...)
}

// due returns the lines to send, and notes them as sent.
func (n *notifier) due(now time.Time, alive, ready bool, text string) (lines []string) {
	if text != n.lastStatus {
		n.lastStatus = text
		lines = append(lines, "STATUS="+text)
	}

	holdsUpBoot := n.booting && !n.opened.IsZero() && now.Sub(n.opened) >= bootWait
	if (ready || holdsUpBoot) && !n.ready {
		n.ready = true
		lines = append(lines, daemon.SdNotifyReady)
	}

	if !alive {
		return lines
	}
	switch {
	case n.ready && n.guarded:
		lines = append(lines, daemon.SdNotifyWatchdog)
	case !n.ready && now.Sub(n.extended) >= extendEvery:
		n.extended = now
		lines = append(lines, fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", startGrace.Microseconds()))
	}
	return lines
}

func (n *notifier) send(lines ...string) {
	if len(lines) == 0 {
		return
	}
	_, err := daemon.SdNotify(false, strings.Join(lines, "\n"))
	if err != nil && !n.sendFailed {
		n.log.Warn("cannot report this node's status to the service manager", "error", err)
	}
	n.sendFailed = err != nil
}

func allOK(checks []cluster.Check) bool {
	for _, c := range checks {
		if !c.OK {
			return false
		}
	}
	return true
}

// controls matches control characters, with which a status text could inject a line into a report. It also matches bytes
// that are not valid UTF-8, because package regexp reads each such byte as U+FFFD.
var controls = regexp.MustCompile(`[\p{Cc}\x{FFFD}]`)

func printable(s string) string { return controls.ReplaceAllString(s, "\uFFFD") }

// statusText returns one line about the node for people: its role and progress, or why it is not ready.
func statusText(checks []cluster.Check, s cluster.Status) string {
	for _, c := range checks {
		if !c.OK {
			return printable(fmt.Sprintf("not ready (%s): %s", c.Name, c.Detail))
		}
	}
	role := s.Role
	if s.LeaderID != s.NodeID {
		role += " of " + s.LeaderID
	}
	return printable(fmt.Sprintf("%s, term %d, index %d, %d of %d voters healthy",
		role, s.Term, s.AppliedIndex, s.HealthyVoters, s.Voters))
}
