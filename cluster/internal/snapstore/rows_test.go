package snapstore

import (
	"crypto/rand"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/rowstore"
	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/snapshot"
)

// rowsWithTable returns a store with one table that no snapshot has yet, and the table's path.
func rowsWithTable(t *testing.T, s *Store) (rows *Rows, table string) {
	t.Helper()
	rows, err := OpenRows(t.TempDir(), rowstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { rows.Close(); <-rows.Closed() })
	rows.Commit([]store.Write{{Key: []byte{store.KindRecord, 1}, Value: []byte(strings.Repeat(rand.Text(), 10))}}, nil)
	s.Checkpoint(rows).Discard()
	tables, _ := filepath.Glob(filepath.Join(rows.dir, "*.sst"))
	if len(tables) != 1 {
		t.Fatal(tables)
	}
	return rows, tables[0]
}

// save makes a checkpoint the snapshot at an index.
func save(s *Store, rows *Rows, index uint64) (id string, err error) {
	c := s.Checkpoint(rows)
	defer c.Discard()
	_, transport := raft.NewInmemTransport("")
	sink, err := s.Create(1, index, 3, raft.Configuration{}, 1, transport)
	if err != nil {
		return "", err
	}
	if _, err := s.Write(sink, Content{Meta{Index: index, Term: 3}, func(*snapshot.Writer) error { return nil }, c}, nil); err != nil {
		_ = sink.Cancel()
		return "", err
	}
	if err := sink.Close(); err != nil {
		return "", err
	}
	c.Saved()
	return sink.ID(), nil
}

func mustSave(t *testing.T, s *Store, rows *Rows, index uint64) (path string) {
	t.Helper()
	id, err := save(s, rows, index)
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(s.dir, id)
}

// The node stops, and starts again from the snapshot before, which is intact.
func TestDamagedTableEntersNoSnapshot(t *testing.T) {
	for _, name := range []string{"new", "replaced"} {
		t.Run(name, func(t *testing.T) {
			s, newest := openStore(t, io.Discard), ""
			var damage error
			s.Damage = func(err error) { damage = err }
			rows, table := rowsWithTable(t, s)
			content, err := os.ReadFile(table)
			if name == "replaced" && err == nil {
				newest = mustSave(t, s, rows, 1)
				err = os.Remove(table)
			}
			if err != nil {
				t.Fatal(err)
			}
			content[20] ^= 1
			if err := os.WriteFile(table, content, 0o600); err != nil {
				t.Fatal(err)
			}
			_, err = save(s, rows, 2)
			if assert.NotEqual(t, "error of the snapshot", err, nil) {
				assert.ErrorContains(t, damage, table)
			}
			if got, _ := Newest(s.dir); got != newest {
				t.Errorf("the newest snapshot is %s", got)
			}
		})
	}
}
