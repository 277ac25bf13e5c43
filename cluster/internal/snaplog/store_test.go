package snaplog

import (
	"errors"
	"hash/maphash"
	"log/slog"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/snapstore"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// failingSink fails at its first write.
type failingSink struct {
	raft.SnapshotSink
	cancelled, closed bool
}

func (s *failingSink) Write([]byte) (int, error) { return 0, errors.New("no space left") }
func (s *failingSink) ID() string                { return "1-1-1" }
func (s *failingSink) Cancel() error             { s.cancelled = true; return nil }
func (s *failingSink) Close() error              { s.closed = true; return nil }

// TestUnwritableSnapshotIsCancelled: half a snapshot must not become one.
func TestUnwritableSnapshotIsCancelled(t *testing.T) {
	t.Parallel()
	log := slog.New(slog.DiscardHandler)
	files, found, err := snapstore.Open(t.TempDir(), log, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	store, sink := New(files, found, nil, log), &failingSink{}
	captured, err := store.Capture(fsm.New(fsm.Config{HashSeed: maphash.MakeSeed()}), nil)
	if err != nil {
		t.Fatal(err)
	}
	err = captured.Persist(&snapshotSink{SnapshotSink: sink, store: store})
	assert.ErrorContains(t, err, "no space left")
	assert.Equal(t, "sink cancelled", sink.cancelled, true)
	assert.Equal(t, "sink closed", sink.closed, false)
}

func TestPortableSnapshotShrinksWithTheStore(t *testing.T) {
	t.Parallel()
	var s Store
	for _, c := range []struct{ store, want int64 }{{0, 1000}, {200, 1000}, {400, 1000}, {100, 250}} {
		if got := s.KeptOf(1000, c.store); got != c.want {
			t.Errorf("%d bytes with a store of %d, want %d", got, c.store, c.want)
		}
	}
}
