package cluster

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/logstore"
	"github.com/syllecta/syllecta/test/testcluster"
)

// stalledTerms is a stable store that saves no term until the channel is closed.
type stalledTerms struct {
	raft.StableStore
	resume chan struct{}
}

func (s stalledTerms) SetUint64(key []byte, value uint64) error {
	<-s.resume
	return s.StableStore.SetUint64(key, value)
}

// lineWriter sends each line of a log to a channel, and drops the lines that do not fit.
type lineWriter chan string

func (w lineWriter) Write(line []byte) (int, error) {
	select {
	case w <- string(line):
	default:
	}
	return len(line), nil
}

// TestStalledStartIsLogged covers a supervisor that restarts a node while its disk is still stalled.
func TestStalledStartIsLogged(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	store, err := logstore.Open(dir, logstore.Options{Kind: logstore.Auto, Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	snapshots, err := openSnapshots(dir, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	_, transport := raft.NewInmemTransport("127.0.0.1:1")
	defer transport.Close()

	lines := make(lineWriter, 1)
	log := slog.New(slog.NewTextHandler(lines, &slog.HandlerOptions{Level: slog.LevelError}))
	cfg := Config{DataDir: dir, RaftAddr: "127.0.0.1:1", Logger: log}.withDefaults()
	stable := stalledTerms{store, make(chan struct{})}
	var got string
	go func() {
		defer close(stable.resume)
		select {
		case got = <-lines:
		case <-time.After(testcluster.Patience):
		}
	}()

	n, err := assemble(cfg, deps{
		handshake: newHandshake(cfg, "n0", "", &clusterBinding{}),
		logs:      store, stable: stable, snapshots: snapshots, transport: transport, wall: time.Now,
	})
	<-stable.resume
	if err == nil {
		_ = n.raft.Shutdown().Error()
		n.closeRows()
	}
	if want := "the node cannot start"; !strings.Contains(got, want) {
		t.Errorf("the log has %q, want %q; the start returned %v", got, want, err)
	}
}
