package fsm

import (
	"bytes"
	"errors"
	"testing"

	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/snapshot"
)

// testDisk keeps its rows in memory.
type testDisk struct {
	*store.Rows
	held   bool
	broken error
}

func newTestDisk() *testDisk { return &testDisk{Rows: store.NewRows(nil)} }

func (d *testDisk) Ready(int) bool { return !d.held }

func (d *testDisk) Get(key []byte) ([]byte, bool) {
	if d.broken != nil {
		panic(store.Failure{Err: d.broken})
	}
	return d.Rows.Get(key)
}

func (d *testDisk) Commit(writes []store.Write, dropped []store.Range) {
	for _, w := range writes {
		if w.Deleted {
			d.Delete(w.Key)
		} else {
			d.Set(w.Key, w.Value)
		}
	}
	for _, r := range dropped {
		d.Drop(r.From, r.To)
	}
}

func (d *testDisk) Freeze() (store.Reader, func()) { return d.Rows.Freeze(), func() {} }

func (d *testDisk) clone() *testDisk {
	c := newTestDisk()
	d.Scan([]byte{0}, []byte{0xff}, false, func(key, value []byte) bool {
		c.Set(key, value)
		return true
	})
	return c
}

func onDisk(d *testDisk) Config {
	cfg := testConfig()
	cfg.Disk = d
	return cfg
}

func readerOf(t *testing.T, file []byte) *snapshot.Reader {
	t.Helper()
	r, err := snapshot.NewReader(bytes.NewReader(file))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// journalOnDisk returns a journal at Level5 with one record.
func journalOnDisk(t *testing.T, d *testDisk) *journal {
	t.Helper()
	j := newJournal(t)
	j.entry(noon2026, RaiseFeatureLevel{Level: Level5, Version: "0.5.0"})
	var err error
	if j.m, err = Restore(onDisk(d), readerOf(t, written(t, j.m.Snapshot()))); err != nil {
		t.Fatal(err)
	}
	j.entry(noon2026, Claim{ID: recordID("k"), Owner: "o:a", Token: tok(1), LeaseMs: leaseMs, TTLMs: ttlMs})
	j.entry(noon2026+leaseMs, Claim{ID: recordID("k"), Owner: "o:b", Token: tok(2), LeaseMs: leaseMs, TTLMs: ttlMs}, savedAs("k", tok(2)))
	return j
}

func savedAs(key string, token Token) Complete {
	return Complete{ID: recordID(key), Token: token, Status: 200, Headers: []byte("{}"), Body: []byte(`"` + key + `"`), TTLMs: ttlMs}
}

func TestCheckpoint(t *testing.T) {
	t.Parallel()
	d := newTestDisk()
	j := journalOnDisk(t, d)
	s, err := j.m.Checkpoint()
	if err != nil {
		t.Fatal(err)
	}
	want := dumpRecords(j.m)
	d.held = true
	j.entry(noon2026+leaseMs, savedAs("later", Token{}), Delete{ID: recordID("k")})
	if j.m.View(recordID("later")).State != StateCompleted || j.m.View(recordID("k")).State != StateAbsent {
		t.Error("the writes behind a held disk are not seen")
	}
	file, copied := written(t, s), d.clone()
	m, err := Open(onDisk(copied), readerOf(t, file))
	assert.Must(t, err)
	assert.MustEqual(t, "records after Open", dumpRecords(m), want)
	assert.MustEqual(t, "number of records", m.Records(), 1)
	rec := m.View(recordID("k")).Record
	assert.Equal(t, "the record's owner", string(rec.Owner), "o:b")
	assert.Equal(t, "the record's attempt", rec.Attempt, 2)
	assert.Equal(t, "the record's fence", rec.Fence, m.lastFence())
	if _, err := Restore(testConfig(), readerOf(t, file)); !errors.Is(err, ErrRowsApart) {
		t.Errorf("restored without its rows: %v", err)
	}
	if _, _, err := Inspect(readerOf(t, file)); !errors.Is(err, ErrRowsApart) {
		t.Errorf("inspected without its rows: %v", err)
	}
	d.held = false
	if _, err := j.m.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	for name, other := range map[string]*testDisk{"no rows": newTestDisk(), "later rows": d} {
		if _, err := Open(onDisk(other), readerOf(t, file)); !errors.Is(err, ErrMalformed) {
			t.Errorf("opened with %s: %v", name, err)
		}
	}
}

func TestFailedReadGivesNoResult(t *testing.T) {
	t.Parallel()
	d := newTestDisk()
	j := journalOnDisk(t, d)
	entry := encodeEntry(j.m.ClockMs(), Claim{ID: recordID("new"), Owner: "o:c", Token: tok(3), LeaseMs: leaseMs, TTLMs: ttlMs},
		Claim{ID: recordID("k"), Owner: "o:c", Token: tok(4), LeaseMs: leaseMs, TTLMs: ttlMs})
	for n := range entry {
		j.m.Lookups(entry[:n]) // must not panic
	}
	ids := j.m.Lookups(entry)
	if len(ids) != 1 || ids[0] != recordID("k") {
		t.Fatalf("the entry would read %v", ids)
	}
	d.broken = errors.New("bad sector")
	if err := j.m.Warm(ids[0]); !errors.Is(err, d.broken) {
		t.Errorf("warmed: %v", err)
	}
	if _, results, err := j.m.Apply(j.index+1, 1, entry); !errors.Is(err, d.broken) || results != nil {
		t.Errorf("applied: %v, %v", results, err)
	}
}
