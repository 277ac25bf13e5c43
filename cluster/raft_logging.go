package cluster

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"regexp"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/syllecta/syllecta/cluster/internal/snapstore"
)

// Raft and memberlist log many messages that need no attention. This file rewords the messages that matter, and logs the
// rest at DEBUG. An unknown error stays an error, so that a new version of a library cannot hide a problem.

// goneCause matches the errors that a connection returns when the node at one of its ends has stopped.
const goneCause = `.*(EOF|connection refused|connection reset|broken pipe|closed network connection|i/o timeout|timed out|` +
	`no route to host|network is unreachable|transport shutdown|raft is already shutdown|context canceled)`

// harmless matches the errors that restarts and elections cause, in the form "message: cause". They are logged only at
// DEBUG, because the code that watches the other nodes (the type `peers`) already logs once that a node does not respond.
var harmless = regexp.MustCompile(`^(` + strings.Join([]string{
	`failed to (decode incoming command|heartbeat to|appendEntries to|make requestVote RPC|flush response|receive whole snapshot)`,
	`failed to (send|install|copy) snapshot` + goneCause,
	`failed to (copy|install) snapshot.*` + snapstore.ErrCut.Error(), // snapstore has logged it
	`failed to take snapshot.*(raft is already shutdown|context canceled|nothing new to snapshot|wait until the configuration entry)`,
	`failed to take snapshot: leadership transfer in progress`,
	`failed to get log: log not found`, // the follower gets a snapshot instead
	`peer has newer term`,
	`memberlist: ((?i)failed to (send|receive|read|push|forward)|failed fallback TCP ping|push/pull with)` + goneCause,
	// Gossip packets with the wrong label come from another cluster, or from a node that has only just joined this one.
	// contactPeer already logs the peers that it rejects.
	`memberlist: .*label`,
	// Gossip cannot tell a node that has moved from a copy of a node. Node.watchClones can, and logs the copies.
	`memberlist: Conflicting address`,
}, "|") + `)`)

// raftLogger makes raft, which logs through hclog, log through slog.
func raftLogger(logger *slog.Logger) hclog.Logger { return (&slogSink{logger: logger}).hclog() }

// storeLogger is like raftLogger, but for the log store and the snapshot store. Their warnings are about the disk, so they
// are logged at WARN instead of DEBUG.
func storeLogger(logger *slog.Logger) hclog.Logger {
	return (&slogSink{logger: logger, keepWarnings: true}).hclog()
}

// slogSink is an hclog.SinkAdapter.
type slogSink struct {
	logger       *slog.Logger
	keepWarnings bool
	// lastContact returns the time since the last contact with the leader. It is nil for a logger that sees no elections.
	lastContact func() (ago time.Duration, ok bool)
}

func (s *slogSink) hclog() hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: "raft", Level: hclog.Debug, Output: io.Discard})
	l.RegisterSink(s)
	return l
}

// Accept implements hclog.SinkAdapter. It puts raft's attributes into a group, because some of them, such as time and node,
// have the same names as the node's own.
func (s *slogSink) Accept(_ string, level hclog.Level, msg string, args ...any) {
	var attrs, group []slog.Attr
	var cause, leader string
	for ; len(args) >= 2; args = args[2:] {
		switch a := raftAttr(fmt.Sprint(args[0]), args[1]); a.Key {
		case "error", "err":
			cause = a.Value.String()
			attrs = []slog.Attr{slog.String("error", cause)}
		case "last-leader-id":
			leader = a.Value.String()
		default:
			group = append(group, a)
		}
	}
	ours := slog.LevelDebug
	switch {
	case msg == "heartbeat timeout reached, starting election" && leader != "" && s.lastContact != nil:
		ours = slog.LevelWarn
		msg = "lost contact with the leader; starting an election"
		attrs = append(attrs, slog.String("peer", leader))
		if ago, ok := s.lastContact(); ok {
			attrs = append(attrs, slog.Int64("silenceMs", ago.Milliseconds()))
		}
	case msg == "failed to contact quorum of nodes, stepping down":
		ours = slog.LevelWarn
		msg = "lost contact with a majority; stepping down"
	case msg == "Installed remote snapshot":
		ours = slog.LevelInfo
		msg = "installed a snapshot from the leader"
	case level >= hclog.Error && !harmless.MatchString(msg+": "+cause):
		ours = slog.LevelError
	case level == hclog.Warn && s.keepWarnings && msg != "found temporary snapshot": // that snapshot is still being written
		ours = slog.LevelWarn
	}
	s.logger.LogAttrs(context.Background(), ours, msg, append(attrs, slog.GroupAttrs("raft", group...))...)
}

func raftAttr(key string, value any) slog.Attr {
	switch v := value.(type) {
	case hclog.Format: // hclog's own way to defer formatting: a format and its operands
		if len(v) > 0 {
			return slog.String(key, fmt.Sprintf(fmt.Sprint(v[0]), v[1:]...))
		}
	case time.Duration:
		return slog.Int64(key+"Ms", v.Milliseconds())
	}
	return slog.Any(key, value)
}

// gossipLogger makes memberlist, which writes lines like "[WARN] memberlist: …", log through slog.
func gossipLogger(logger *slog.Logger, probes *udpProbes) *log.Logger {
	return log.New(&lineLogger{logger: logger, probes: probes}, "", 0)
}

type lineLogger struct {
	logger *slog.Logger
	probes *udpProbes // memberlist reports a failed UDP probe only in its log
}

var (
	gossipLevel = regexp.MustCompile(`^\[[A-Z]+\] `)
	gossipNoUDP = regexp.MustCompile(`^memberlist: Was able to connect to (\S+) over TCP but UDP probes failed`)
)

// Write implements io.Writer for one line of a log.Logger.
func (w *lineLogger) Write(line []byte) (int, error) {
	level := string(gossipLevel.Find(line))
	msg := strings.TrimSpace(string(line[len(level):]))
	noUDP := gossipNoUDP.FindStringSubmatch(msg)
	udpBlocked := noUDP != nil && w.probes.fail(noUDP[1])
	switch {
	case udpBlocked:
		w.logger.Warn("a peer responds over TCP but not over UDP; open its gossip port for UDP", "peer", noUDP[1])
	case strings.HasPrefix(level, "[ERR") && !harmless.MatchString(msg):
		w.logger.Error(msg)
	default:
		w.logger.Debug(msg)
	}
	return len(line), nil
}
