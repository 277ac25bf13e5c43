package snapstore

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/rowstore"
	"github.com/syllecta/syllecta/snapshot"
)

func openStore(t *testing.T, log io.Writer) *Store {
	t.Helper()
	s, _, err := Open(t.TempDir(), slog.New(slog.NewTextHandler(log, nil)), hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// written returns a sink that has a snapshot without a state.
func written(t *testing.T, s *Store, rows *Checkpoint) raft.SnapshotSink {
	t.Helper()
	_, transport := raft.NewInmemTransport("")
	sink, err := s.Create(1, 7, 3, raft.Configuration{}, 1, transport)
	if err == nil {
		_, err = s.Write(sink, Content{Meta{Index: 7, Term: 3}, func(*snapshot.Writer) error { return nil }, rows}, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	return sink
}

func TestStalledTransferReleasesItsSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openStore(t, io.Discard)
		s.Damage = func(err error) { t.Error(err) }
		sink := written(t, s, nil)
		if err := sink.Close(); err != nil {
			t.Fatal(err)
		}
		_, stalled, err := s.Open(sink.ID())
		if err != nil {
			t.Fatal(err)
		}
		defer stalled.Close()
		for range 3 {
			if _, err := stalled.Read(make([]byte, 1)); err != nil {
				t.Fatalf("a slow transfer: %v", err)
			}
			time.Sleep(longestStall - time.Second)
		}
		time.Sleep(2 * time.Second)
		if open := s.OpenIndexes(); len(open) > 0 {
			t.Errorf("%v stay open", open)
		}
		if _, err := io.ReadAll(stalled); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("it goes on: %v", err)
		}

		_, sent, err := s.Open(sink.ID())
		if err != nil {
			t.Fatal(err)
		}
		defer sent.Close()
		_, err = io.ReadAll(sent)
		if time.Sleep(2 * longestStall); err != nil || len(s.OpenIndexes()) != 1 {
			t.Errorf("it closed while the follower loads it: %v", err)
		}
	})
}

// Outdated must speak of the checkpoint that is on the disk, or a failed attempt to replace it would be the last.
func TestOnlyASavedCheckpointIsListed(t *testing.T) {
	s := openStore(t, io.Discard)
	rows, err := OpenRows(t.TempDir(), rowstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	c := s.Checkpoint(rows)
	defer c.Discard()
	sink := written(t, s, c)
	if l := *rows.listed.Load(); len(l) > 0 {
		t.Errorf("listed before the snapshot is complete: %v", l)
	}
	if err := sink.Close(); err != nil {
		t.Fatal(err)
	}
	if c.Saved(); len(*rows.listed.Load()) == 0 {
		t.Error("it is not listed")
	}
}

func TestLongTaskLogsItsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		r := openStore(t, &log).Logged("verifying a backup", strings.NewReader("abc"), 3)
		for range 3 {
			if _, err := r.Read(make([]byte, 1)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(reportEvery / 2)
		}
		if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, `INFO msg="verifying a backup" bytes=3 totalBytes=3`) {
			t.Error(got)
		}
	})
}
