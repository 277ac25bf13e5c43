package cluster

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/syllecta/syllecta/cluster/internal/rowstore"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/snapshot"
	"github.com/syllecta/syllecta/test/testcluster"
)

// coldState is a checkpoint with one tenant. A machine that is opened from it has none of its rows in memory.
type coldState struct {
	dir  string
	file bytes.Buffer
	// budget is the memory budget of the node that opens the checkpoint, which sizes its caches. 0 gives the largest caches.
	budget int64
}

const coldStartMs = 1_800_000_000_000

func entryOf(cmds []fsm.Command) []byte {
	var frames [][]byte
	for _, c := range cmds {
		frames = append(frames, fsm.Encode(c))
	}
	return fsm.EncodeEntry(coldStartMs, fsm.BatchID{}, frames...)
}

// applyAtStart applies one entry without advancing the clock.
func applyAtStart(t *testing.T, m *fsm.Machine, cmds ...fsm.Command) []fsm.Result {
	t.Helper()
	_, results, err := m.Apply(m.Index()+1, 1, entryOf(cmds))
	assert.Must(t, err)
	return results
}

func openMachineRows(t *testing.T, dir string, o rowstore.Options) fsm.Config {
	t.Helper()
	db, err := rowstore.Open(dir, o)
	assert.Must(t, err)
	t.Cleanup(func() {
		assert.NoError(t, "close the rows", db.Close())
		<-db.Closed()
	})
	config := fsmConfig()
	config.Disk = db
	return config
}

func newColdState(t *testing.T, fill func(*fsm.Machine)) *coldState {
	t.Helper()
	config := openMachineRows(t, t.TempDir(), rowstore.Options{})
	m := fsm.New(config)
	applyAtStart(t, m, fsm.RaiseFeatureLevel{Level: fsm.FeatureLevel, Version: "test"}, fsm.CreateTenant{PublicID: "ten_1", Slug: "demo"})
	fill(m)
	// The sweep of keys has its own limit. Finish it, so that no later entry takes a step of it.
	for more := true; more; {
		more = assert.MustGet(m.Tidy())
	}

	c := &coldState{dir: filepath.Join(t.TempDir(), "checkpoint")}
	w := assert.MustGet(snapshot.NewWriter(&c.file))
	assert.Must(t, assert.MustGet(m.Checkpoint()).Write(w), w.Close())
	db := config.Disk.(*rowstore.DB)
	defer db.Hold()()
	assert.Must(t, db.Checkpoint(c.dir))
	return c
}

// coldEntry is a log entry for a coldState, and the outcome of each of its commands.
type coldEntry struct {
	commands []fsm.Command
	outcome  fsm.Outcome
}

// apply opens the checkpoint, and applies the entry. It returns how often Apply has read from the disk, which a node would
// do under its write lock, and the machine's digest.
func (c *coldState) apply(t *testing.T, e coldEntry, readAhead bool) (reads int64, digest uint64) {
	t.Helper()
	var count atomic.Int64
	fs := errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		// Pebble reads in the background, too.
		if op.Kind == errorfs.OpFileReadAt && bytes.Contains(debug.Stack(), []byte("fsm.(*Machine).Apply")) {
			count.Add(1)
		}
		return nil
	}))
	dir := t.TempDir()
	assert.Must(t, os.CopyFS(dir, os.DirFS(c.dir)))
	file := assert.MustGet(snapshot.NewReader(bytes.NewReader(c.file.Bytes())))
	m, err := fsm.Open(openMachineRows(t, dir, rowstore.Options{FS: fs, MemoryBudget: c.budget}), file)
	assert.Must(t, err)

	entry := entryOf(e.commands)
	if readAhead {
		state := &State{slots: newReadSlots(c.budget)}
		state.warm(m, entry)
	}
	_, results, err := m.Apply(m.Index()+1, 1, entry)
	assert.Must(t, err)
	for i, r := range results {
		assert.MustEqual(t, fmt.Sprint("outcome of command ", i), r.Outcome, e.outcome)
	}
	return count.Load(), m.Digest()
}

// wantReadAhead checks that the read-ahead leaves at most `most` reads to Apply, and changes no result.
func (c *coldState) wantReadAhead(t *testing.T, e coldEntry, most int64) {
	t.Helper()
	coldReads, wantDigest := c.apply(t, e, false)
	reads, digest := c.apply(t, e, true)
	t.Logf("Apply reads %d times without the read-ahead, and %d times with it", coldReads, reads)
	assert.Greater(t, "reads without the read-ahead", coldReads, 2*most)
	assert.AtMost(t, "reads under the write lock", reads, most)
	assert.Equal(t, "digest", digest, wantDigest)
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // It never fails.
	return b
}

func TestDeletionsOfResultsReadAhead(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		bodyBytes int
		budget    int64
	}{
		"small results":                                    {bodyBytes: 500},
		"results that are cached whole":                    {bodyBytes: rowstore.WholeRowBytes - 100},
		"results that overflow the caches of a small node": {bodyBytes: 128 << 10, budget: 512 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			var step fsm.DeletionStep
			var deletes, audited []fsm.Command
			state := newColdState(t, func(m *fsm.Machine) {
				for i := range fsm.MaxStepItems {
					id := fsm.RecordID{Tenant: 1, Scope: "orders", Key: fmt.Sprint(i)}
					applyAtStart(t, m, complete(id, string(randomBytes(c.bodyBytes))))
					deletes = append(deletes, fsm.Delete{ID: id})
					audited = append(audited, fsm.Audited{By: fsm.Actor{Name: "ann", Role: "admin"}, Command: fsm.Delete{ID: id}})
				}
				number := applyAtStart(t, m, fsm.DeleteRecords{Tenant: 1, Scope: "orders"})[0].Count
				step = firstStep(m, number)
			})
			state.budget = c.budget
			assert.MustEqual(t, "records in the step", len(step.Records), fsm.MaxStepItems)

			for name, e := range map[string]coldEntry{
				"step":            {commands: []fsm.Command{step}, outcome: fsm.OK},
				"deletes":         {commands: deletes, outcome: fsm.Deleted},
				"audited deletes": {commands: audited, outcome: fsm.Deleted},
			} {
				t.Run(name, func(t *testing.T) { state.wantReadAhead(t, e, 0) })
			}
		})
	}
}

// firstStep returns the first step that the leader would propose for a running deletion.
func firstStep(m *fsm.Machine, deletion int64) fsm.DeletionStep {
	var search fsm.DeletionSearch
	for {
		pending, _ := m.NextStep(deletion, search)
		step, next := pending.Find()
		if step != nil {
			return *step
		}
		search = next
	}
}

func TestCommandsAboutEventsReadAhead(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	const (
		named = fsm.MaxEventsPerErasure
		// The commands name only one of so many events, so that their rows lie in many blocks of the disk.
		spacing = 40
		// queueReads allows for the scans that refill the head of a queue. They get hundreds of rows with each read.
		queueReads = 10
	)
	var ids []fsm.EventID
	var duplicates, reports, forgets []fsm.Command
	var copyTo fsm.SourceID
	state := newColdState(t, func(m *fsm.Machine) {
		source := fsm.Source{Tenant: 1, PublicID: "src_1", Provider: "stripe", Name: fsm.DefaultSourceName,
			CallbackURL: "https://example.com/", DedupeWindowMs: fsm.DefaultDedupeWindowMs}
		applyAtStart(t, m, fsm.PutSource{Source: source})
		for range named {
			webhooks := make([]fsm.Command, spacing)
			for i := range webhooks {
				webhooks[i] = fsm.AcceptEvent{Tenant: 1, Source: 1, Nonce: 1, ProviderID: rand.Text(), Payload: randomBytes(1_000)}
			}
			id := applyAtStart(t, m, webhooks...)[0].Event.ID
			ids = append(ids, id)
			duplicate := webhooks[0].(fsm.AcceptEvent)
			duplicate.Nonce = 2
			duplicates = append(duplicates, duplicate)
			reports = append(reports, fsm.ReportAttempt{Tenant: 1, Event: id, Number: 1, Result: fsm.DeliverySucceeded})
			forgets = append(forgets, fsm.ForgetEvent{Tenant: 1, Event: id})
		}
		source.PublicID = "dst_1"
		source.Parent = "src_1"
		source.Destination = "second"
		copyTo = applyAtStart(t, m, fsm.PutSource{Source: source})[0].Source.ID
	})
	byPerson := func(c fsm.Command) coldEntry {
		audited := fsm.Audited{By: fsm.Actor{Name: "ann", Role: "admin"}, Command: c}
		return coldEntry{commands: []fsm.Command{audited}, outcome: fsm.EventsChanged}
	}

	for name, e := range map[string]coldEntry{
		// The second destination lacks these webhooks, and so accepts them.
		"duplicates": {commands: duplicates, outcome: fsm.EventAccepted},
		"attempts":   {commands: reports, outcome: fsm.AttemptNoted},
		"forget":     {commands: forgets, outcome: fsm.EventsChanged},
		"ignore":     byPerson(fsm.IgnoreEvents{Tenant: 1, Events: ids}),
		"replay":     byPerson(fsm.ReplayEvents{Tenant: 1, Events: ids, Nonce: "n"}),
		"erase":      byPerson(fsm.EraseEvents{Tenant: 1, Events: ids}),
		"replay to a destination": byPerson(
			fsm.ReplayTo{Tenant: 1, Destination: copyTo, Events: ids, PayloadBytes: fsm.MaxReplayToBytes, Nonce: "n"}),
	} {
		t.Run(name, func(t *testing.T) { state.wantReadAhead(t, e, queueReads) })
	}
}
