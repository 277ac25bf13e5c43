package rowstore

import (
	"bytes"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/snapshot"
)

// replica is a state machine on Pebble for TestReplicasAgree. Its methods are the things that a node does between two entries.
type replica struct {
	t       *testing.T
	name    string
	machine *fsm.Machine
	db      *DB

	releaseHold func()        // nil unless commits are held
	backup      *fsm.Snapshot // captured, but not written yet; or nil
	wantBackup  snapshotContent
}

// machineConfig gives each machine its own seed, as each process of a node has. disk may be nil.
func machineConfig(disk store.Disk) fsm.Config {
	return fsm.Config{HashSeed: maphash.MakeSeed(), Disk: disk}
}

func newReplica(t *testing.T, name string) *replica {
	r := &replica{t: t, name: name}
	r.open(t.TempDir())
	r.machine = fsm.New(machineConfig(r.db))
	return r
}

func (r *replica) open(dir string) {
	r.db = open(r.t, nil, dir)
	// A store closes only after its views, and a failed test may leave a backup open.
	r.t.Cleanup(func() {
		if r.backup != nil {
			r.backup.Close()
		}
	})
}

func (r *replica) tidy() (more bool) {
	more, err := r.machine.Tidy()
	assert.Must(r.t, err)
	return more
}

// holdCommits keeps the machine's writes in memory, as a running checkpoint does.
func (r *replica) holdCommits() {
	if r.releaseHold == nil {
		r.releaseHold = r.db.Hold()
	}
}

func (r *replica) resumeCommits() {
	if r.releaseHold != nil {
		r.releaseHold()
		r.releaseHold = nil
	}
}

func (r *replica) scrub() {
	r.finishBackup() // Scrub would wait for the backup's view.
	assert.Must(r.t, r.db.Scrub(r.t.Context(), ample))
}

// beginBackup captures a backup. Whenever it is written, it must have the state that `reference` has now.
func (r *replica) beginBackup(reference *fsm.Machine) {
	if r.backup == nil {
		r.backup = r.machine.Snapshot()
		r.wantBackup = contentOf(r.t, reference.Snapshot())
	}
}

func (r *replica) finishBackup() {
	if r.backup != nil {
		contentOf(r.t, r.backup).mustEqual(r.t, "backup of "+r.name, r.wantBackup)
		r.backup = nil
	}
}

// restart replaces the machine and its store. The function `load` makes the new ones in a directory that does not exist yet.
func (r *replica) restart(load func(dir string)) {
	r.resumeCommits()
	r.finishBackup()
	old := r.db
	load(filepath.Join(r.t.TempDir(), "rows"))
	assert.Must(r.t, old.Close())
	<-old.Closed()
	assert.Must(r.t, os.RemoveAll(old.dir))
}

func (r *replica) loadBackup(dir string) {
	r.open(dir)
	r.machine = restoredFrom(r.t, r.machine.Snapshot(), r.db)
}

func (r *replica) loadCheckpoint(dir string) {
	captured, err := r.machine.Checkpoint()
	assert.Must(r.t, err)
	file := writeAndOpen(r.t, captured)
	checkpoint(r.t, r.db, dir)
	r.open(dir)
	r.machine, err = fsm.Open(machineConfig(r.db), file)
	assert.Must(r.t, err)
}

// writeAndOpen writes and closes a snapshot, and returns a reader of its file.
func writeAndOpen(t *testing.T, s *fsm.Snapshot) *snapshot.Reader {
	t.Helper()
	defer s.Close()
	var file bytes.Buffer
	w, err := snapshot.NewWriter(&file)
	assert.Must(t, err)
	assert.Must(t, s.Write(w), w.Close())
	r, err := snapshot.NewReader(&file)
	assert.Must(t, err)
	return r
}

// restoredFrom closes a snapshot, and returns a new machine with its state. disk may be nil.
func restoredFrom(t *testing.T, s *fsm.Snapshot, disk store.Disk) *fsm.Machine {
	t.Helper()
	m, err := fsm.Restore(machineConfig(disk), writeAndOpen(t, s))
	assert.Must(t, err)
	return m
}

// snapshotContent has the sorted records of each section.
type snapshotContent map[snapshot.SectionID][]string

// locksSection is the section of a snapshot that has the locks. Package fsm does not export it, so contentOf checks it.
const locksSection snapshot.SectionID = 5

// contentOf closes a snapshot, and returns its content. It leaves out the locks, because each replica removes the expired ones
// at its own pace.
func contentOf(t *testing.T, s *fsm.Snapshot) snapshotContent {
	t.Helper()
	file := writeAndOpen(t, s)
	content := make(snapshotContent)
	for {
		section, err := file.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		assert.Must(t, err)
		content[section.ID] = sortedRecords(t, file)
	}
	assert.MustEqual(t, "records in the section of locks", len(content[locksSection]), s.Summary().Locks)
	delete(content, locksSection)
	return content
}

// sortedRecords reads the current section to its end.
func sortedRecords(t *testing.T, file *snapshot.Reader) (records []string) {
	t.Helper()
	for {
		record, err := file.Record()
		if errors.Is(err, io.EOF) {
			slices.Sort(records)
			return records
		}
		assert.Must(t, err)
		records = append(records, string(record))
	}
}

func (c snapshotContent) mustEqual(t *testing.T, what string, want snapshotContent) {
	t.Helper()
	assert.MustEqual(t, what+": sections", len(c), len(want))
	for id, records := range want {
		section := fmt.Sprintf("%s: section %d", what, id)
		assert.MustEqual(t, section+": records", len(c[id]), len(records))
		assert.MustEqual(t, section+": the records are equal", slices.Equal(c[id], records), true)
	}
}
