package snapstore

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/logstore"
)

func TestOnlyTheNewestSnapshotIsNeeded(t *testing.T) {
	s := openStore(t, io.Discard)
	rows, table := rowsWithTable(t, s)
	older := mustSave(t, s, rows, 1)
	mustSave(t, s, rows, 2)
	mustSave(t, s, rows, 3)
	if err := errors.Join(os.RemoveAll(older), s.CheckFiles(true), s.GiveUp(3, 3), s.CheckFiles(true)); err != nil {
		t.Fatal(err)
	}
	newest := mustSave(t, s, rows, 4)
	if err := errors.Join(s.Reap(&Meta{Index: 4, Term: 3}), s.CheckFiles(true)); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{filepath.Join(rowsDir, filepath.Base(table)), rowsDir, StateFile, metaFile, ""} {
		path := filepath.Join(newest, name)
		if err := os.Rename(path, path+".moved"); err != nil {
			t.Fatal(err)
		}
		if err := s.CheckFiles(true); !errors.Is(err, logstore.ErrLost) || !strings.HasPrefix(err.Error(), path) {
			t.Errorf("without %s: %v", path, err)
		}
		if err := os.Rename(path+".moved", path); err != nil {
			t.Fatal(err)
		}
	}
}

func TestStartTriesAHardLink(t *testing.T) {
	defer func() { link = os.Link }()
	for refusal, want := range map[error]bool{nil: true, syscall.ENOSPC: true, syscall.EPERM: false, syscall.ENOTSUP: false} {
		link = func(string, string) error { return refusal }
		var log bytes.Buffer
		if s := openStore(t, &log); s.CanLink() != want || strings.Contains(log.String(), "does not support hard links") == want {
			t.Errorf("%v: links %t, and logs %q", refusal, s.CanLink(), log.String())
		}
	}
}

func TestCutTransferIsNoDamage(t *testing.T) {
	s := openStore(t, io.Discard)
	rows, _ := rowsWithTable(t, s)
	_, content, err := s.Open(filepath.Base(mustSave(t, s, rows, 1)))
	if err != nil {
		t.Fatal(err)
	}
	defer content.Close()
	stream, err := io.ReadAll(content)
	if err != nil {
		t.Fatal(err)
	}
	_, transport := raft.NewInmemTransport("")
	for _, at := range []int{0, 3, 10, 16, 20, 100, len(stream) / 2, len(stream) - 1} {
		for _, end := range []error{io.EOF, syscall.ECONNRESET} {
			sink, err := s.Create(1, 2, 3, raft.Configuration{}, 1, transport)
			if err != nil {
				t.Fatal(err)
			}
			if _, _, err := s.Receive(sink, io.MultiReader(bytes.NewReader(stream[:at]), iotest.ErrReader(end))); !errors.Is(err, ErrCut) {
				t.Errorf("%v at byte %d: %v", end, at, err)
			}
			if err := sink.Cancel(); err != nil {
				t.Fatal(err)
			}
		}
	}
}
