package cluster

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/syllecta/syllecta/cluster/internal/snapstore"
)

// recorder is a slog.Handler that keeps what it is given, as "LEVEL message key=value …".
type recorder struct {
	mu    *sync.Mutex
	lines *[]string
	attrs []slog.Attr
}

func newRecorder() *recorder { return &recorder{mu: new(sync.Mutex), lines: new([]string)} }

func (r *recorder) Enabled(context.Context, slog.Level) bool { return true }

func (r *recorder) Handle(_ context.Context, record slog.Record) error {
	var line bytes.Buffer
	line.WriteString(record.Level.String() + " " + record.Message)
	write := func(a slog.Attr) bool {
		line.WriteString(" " + a.String())
		return true
	}
	for _, a := range r.attrs {
		write(a)
	}
	record.Attrs(write)
	r.mu.Lock()
	defer r.mu.Unlock()
	*r.lines = append(*r.lines, line.String())
	return nil
}

func (r *recorder) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &recorder{r.mu, r.lines, slices.Concat(r.attrs, attrs)}
}

func (r *recorder) WithGroup(string) slog.Handler { return r }

func (r *recorder) all() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(*r.lines)
}

// has reports whether a line was logged that contains all the parts.
func (r *recorder) has(parts ...string) bool {
	return slices.ContainsFunc(r.all(), func(line string) bool {
		return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(line, part) })
	})
}

func TestRaftLogger(t *testing.T) {
	t.Parallel()
	const election = "heartbeat timeout reached, starting election"
	for _, c := range []struct {
		level hclog.Level
		msg   string
		args  []any
		want  string
	}{
		{hclog.Info, "informing", []any{"node", 3}, "DEBUG informing raft=[node=3]"},
		{hclog.Warn, "failed to contact", []any{"time", time.Second}, "DEBUG failed to contact raft=[timeMs=1000]"},
		{hclog.Warn, election, []any{"last-leader-id", ""}, "DEBUG " + election},
		{hclog.Warn, election, []any{"last-leader-id", "n2"},
			"WARN lost contact with the leader; starting an election peer=n2 silenceMs=1000"},
		{hclog.Warn, "failed to contact quorum of nodes, stepping down", nil, "WARN lost contact with a majority; stepping down"},
		{hclog.Error, "failed to heartbeat to", nil, "DEBUG failed to heartbeat to"},
		{hclog.Error, "failed to copy snapshot", []any{"error", errors.New("EOF")}, "DEBUG failed to copy snapshot error=EOF"},
		{hclog.Error, "failed to copy snapshot", []any{"error", snapstore.ErrCut}, "DEBUG failed to copy snapshot error=" + snapstore.ErrCut.Error()},
		{hclog.Error, "failed to copy snapshot", []any{"error", errors.New("no space")}, "ERROR failed to copy snapshot error=no space"},
		{hclog.Error, "failed to take snapshot", []any{"error", errors.New("leadership transfer in progress")},
			"DEBUG failed to take snapshot error=leadership transfer in progress"},
		{hclog.Error, "failed to get log", []any{"error", errors.New("EOF")}, "ERROR failed to get log error=EOF"},
		{hclog.Error, "unheard of", []any{"servers", hclog.Fmt("%d of %s", 2, "three")}, "ERROR unheard of raft=[servers=2 of three]"},
	} {
		r := newRecorder()
		sink := &slogSink{logger: slog.New(r), lastContact: func() (time.Duration, bool) { return time.Second, true }}
		sink.hclog().Log(c.level, c.msg, c.args...)
		if got := r.all(); !slices.Equal(got, []string{c.want}) {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestStoreLogger(t *testing.T) {
	t.Parallel()
	r := newRecorder()
	storeLogger(slog.New(r)).Warn("dropped an incomplete write")
	storeLogger(slog.New(r)).Warn("found temporary snapshot")
	if !r.has("WARN dropped an incomplete write") || !r.has("DEBUG found temporary snapshot") {
		t.Errorf("got %q", r.all())
	}
}

func TestRefusalToJoinIsLoggedOnce(t *testing.T) {
	t.Parallel()
	r := newRecorder()
	m := &membership{log: slog.New(r)}
	for range 3 {
		for _, peer := range []hello{{NodeID: "n0", ClusterID: "c"}, {NodeID: "n1", ClusterID: "c"}} {
			m.refusedToJoin(peer, differentDisk("n2"))
			m.refusedToJoin(peer, "it has no leader now")
		}
	}
	if len(r.all()) != 2 || !r.has("WARN", "another data directory") {
		t.Errorf("got %q", r.all())
	}
}

func TestGossipLogger(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ line, want string }{
		{"no level", "DEBUG no level"},
		{"[WARN] memberlist: Refuting", "DEBUG memberlist: Refuting"},
		{"[ERR] memberlist: unheard of", "ERROR memberlist: unheard of"},
		{"[ERROR] memberlist: Failed to encrypt local state", "ERROR"},
		{"[ERR] memberlist: failed to receive: no installed keys could decrypt the message", "ERROR"},
		{"[ERR] memberlist: Push/Pull with n3 failed: connect: connection refused", "DEBUG"},
		{"[ERR] memberlist: discarding packet with unacceptable label", "DEBUG"},
		{"[ERR] memberlist: Conflicting address for n3. Mine: 10.0.0.13:4200 Theirs: 10.0.0.17:4200 Old state: 0", "DEBUG"},
		{"[WARN] memberlist: Was able to connect to n3 over TCP but UDP probes failed, network may be misconfigured", "DEBUG"},
	} {
		r := newRecorder()
		gossipLogger(slog.New(r), newUDPProbes()).Print(c.line)
		if got := r.all(); len(got) != 1 || !strings.HasPrefix(got[0], c.want) {
			t.Errorf("%s: got %q, want %q", c.line, got, c.want)
		}
	}
}

// TestSteppingDown: a leader says why it steps down, and stops reporting what only leaders measure.
func TestSteppingDown(t *testing.T) {
	t.Parallel()
	hosts, logs := newHosts(t, 2, 2), newRecorder()
	for _, h := range hosts {
		h.cfg.Logger = slog.New(logs)
	}
	nodes := startAll(t, hosts)
	formed(t, nodes)
	waitFor(t, "a leader to step down for a transfer", func() bool {
		for _, n := range nodes {
			if n.IsLeader() {
				n.metrics.clockOffset.Set(1)
				n.transferLeadership()
			} else if logs.has("stepped down", "node="+n.ID(), "reason=leadership was transferred") && testutil.ToFloat64(n.metrics.clockOffset) == 0 {
				return true
			}
		}
		return false
	})
}
