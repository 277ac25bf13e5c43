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
	// readyPoll is how often a starting node is checked, statusEvery how often one that has been ready.
	readyPoll   = 200 * time.Millisecond
	statusEvery = 3 * time.Second
	// answerWithin is how soon a node must respond to count as alive.
	answerWithin = 5 * time.Second
	// closeWithin bounds the wait for the last report when the process ends.
	closeWithin = time.Second
	// A starting node may wait for the others for as long as it takes. While it responds, the notifier extends the start by
	// startGrace, again and again. If it hangs, the service manager's own limit ends it.
	startGrace  = 60 * time.Second
	extendEvery = 10 * time.Second
	// bootWait is how long a machine's boot waits for a node that is open but not ready, as when the cluster has no majority.
	bootWait = 20 * time.Second
)

// observed is what a notifier needs of a cluster.Node. Tests replace it.
type observed interface {
	Readiness() []cluster.Check
	Status() cluster.Status
}

// notifier reports to the service manager (systemd, or one with its protocol) when the node is ready for the first time, its
// status, and that it still responds. A nil notifier does nothing: the process has no service manager.
type notifier struct {
	log     *slog.Logger
	period  time.Duration // between two looks at a node that has been ready
	guarded bool          // the manager ends a process that gives no sign of life
	booting bool          // the machine's boot waits for this start

	attached chan observed
	quit     context.CancelFunc
	done     chan struct{}

	// The rest belongs to run.
	ready    bool
	opened   time.Time // when the node was attached
	said     string    // the status text sent last
	extended time.Time // when the last extension of the start was asked for
	deaf     bool      // the manager's socket failed, and the log says so
}

// startNotifier starts to report to the service manager. It returns nil if the environment names none.
func startNotifier(log *slog.Logger) *notifier {
	if os.Getenv("NOTIFY_SOCKET") == "" {
		return nil
	}
	watchdog, err := daemon.SdWatchdogEnabled(false)
	if err != nil {
		log.Warn("cannot serve the watchdog of the service manager", "error", err)
	}
	n := newNotifier(log, watchdog)
	if dir := os.Getenv("RUNTIME_DIRECTORY"); dir != "" {
		n.booting = !isMissing(filepath.Join(dir, "booting")) // see the unit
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
		// If it cannot be said, the manager sees it all the same.
		_, _ = daemon.SdNotify(false, daemon.SdNotifyStopping+"\nSTATUS=stopping")
	}
}

// close ends the reports. It waits for the present one at most for closeWithin, because the node may hang.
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
	ready, text := false, "opening: the log is being replayed"
	if node != nil {
		checks := node.Readiness()
		ready, text = allOK(checks), statusText(checks, node.Status())
	}
	now := time.Now()
	n.send(n.due(now, now.Sub(asked) <= answerWithin, ready, text)...)
}

// due returns the lines to send, and notes them as sent.
func (n *notifier) due(now time.Time, alive, ready bool, text string) (lines []string) {
	if text != n.said {
		n.said = text
		lines = append(lines, "STATUS="+text)
	}
	holdsUpBoot := n.booting && !n.opened.IsZero() && now.Sub(n.opened) >= bootWait
	if (ready || holdsUpBoot) && !n.ready {
		n.ready = true
		lines = append(lines, daemon.SdNotifyReady)
	}
	switch {
	case !alive:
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
	if err != nil && !n.deaf {
		n.log.Warn("cannot report this node's status to the service manager", "error", err)
	}
	n.deaf = err != nil
}

func allOK(checks []cluster.Check) bool {
	for _, c := range checks {
		if !c.OK {
			return false
		}
	}
	return true
}

// controls would let a text begin a line of its own in a report. U+FFFD matches each byte that is not UTF-8.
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
