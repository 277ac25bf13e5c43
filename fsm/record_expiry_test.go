package fsm

import (
	"fmt"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

// crowd fills a machine with locks and records that all expire at about the same time, and returns when they have.
func crowd(tb testing.TB, locks, records int) (j *journal, goneMs int64) {
	j = newJournal(tb)
	for i := range locks {
		c := claimBy("a", tok(1))
		c.ID, c.TTLMs = recordID(fmt.Sprint("lock ", i)), leaseMs+minLapsedMs+500+int64(i%7)
		j.apply(noon2026, c)
	}
	for i := range records {
		c := completeWith(Token{}, `1`)
		c.ID, c.TTLMs = recordID(fmt.Sprint("record ", i)), leaseMs+minLapsedMs+500+int64(i%7)
		j.apply(noon2026, c)
	}
	return j, noon2026 + leaseMs + minLapsedMs + 506
}

// TestReapIsBoundedAndInvisible: expired records are gone at once for clients, however long their removal takes.
func TestReapIsBoundedAndInvisible(t *testing.T) {
	t.Parallel()
	const locks, records = 1_300, 1_300
	j, gone := crowd(t, locks, records)
	j.advance(gone)
	if n := j.m.Locks() + j.m.Records(); n != locks+records {
		t.Fatalf("%d left at expiry, want all: their bucket has not ended", n)
	}
	due, ok := j.m.ReapDueMs()
	if !ok || due < gone {
		t.Fatalf("reaping is due at %d, %v, want from %d on", due, ok, gone)
	}
	for left, entries := locks+records, 0; left > 0; entries++ {
		j.advance(due)
		for _, key := range []string{"lock 0", "lock 1299", "record 0", "record 1299"} {
			wantView(t, key, j.m.View(recordID(key)), View{})
		}
		now := j.m.Locks() + j.m.Records()
		if want := max(0, min(left, locks)-MaxReapPerEntry); now != want {
			t.Fatalf("entry %d left %d of %d, want %d", entries, now, left, want)
		}
		left = now
		again, ok := j.m.ReapDueMs()
		stillDue := ok && again <= due
		if left > 0 && !stillDue {
			t.Fatalf("with %d left, reaping is due at %d, %v, want by %d", left, again, ok, due)
		}
	}
	j.advance(due)
	_, ok = j.m.ReapDueMs()
	assert.Equal(t, "reaping is due after all are removed", ok, false)
	assert.Equal(t, "bytes of records after all are removed", j.m.RecordBytes(), 0)
}

// TestReapLeavesNewRecordsAlone uses the keys of expired records again before the old records are removed.
func TestReapLeavesNewRecordsAlone(t *testing.T) {
	t.Parallel()
	const n = 1_000
	j, _ := crowd(t, n, n)
	due, _ := j.m.ReapDueMs()
	for i := range n { // each entry also removes up to MaxReapPerEntry of the old ones
		c := claimBy("b", tok(2))
		c.ID = recordID(fmt.Sprint("record ", i))
		put := completeWith(Token{}, `2`)
		put.ID = recordID(fmt.Sprint("lock ", i))
		for k, r := range j.entry(due, c, put) {
			if r.Outcome != Granted && r.Outcome != Stored {
				t.Fatalf("command %d of entry %d: %+v, want Granted or Stored", k, i, r)
			}
		}
	}
	for range 10 {
		j.advance(due)
	}
	if j.m.Locks() != n || j.m.Records() != n {
		t.Errorf("%d locks and %d records kept, want the %d new ones of each", j.m.Locks(), j.m.Records(), n)
	}
	for i := range n {
		lock, record := j.m.View(recordID(fmt.Sprint("record ", i))), j.m.View(recordID(fmt.Sprint("lock ", i)))
		what := fmt.Sprint("key ", i)
		assert.MustEqual(t, what+": state of the new lock", lock.State, StateLocked)
		assert.MustEqual(t, what+": state of the new record", record.State, StateCompleted)
		assert.MustEqual(t, what+": body of the new record", string(record.Record.Body), `2`)
	}
}

func TestReapDue(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	if _, ok := j.m.ReapDueMs(); ok {
		t.Error("due on an empty machine")
	}
	endless := claimBy("a", tok(1))
	endless.LeaseMs = NeverMs
	j.apply(noon2026, endless)
	if _, ok := j.m.ReapDueMs(); ok {
		t.Error("due for a lock that never expires")
	}
	for i, ttl := range []int64{9 * minLapsedMs, 3 * minLapsedMs, 5 * minLapsedMs, 2 * minLapsedMs} {
		var cmd Command = Claim{ID: recordID(fmt.Sprint(i)), Owner: "a", LeaseMs: leaseMs, TTLMs: ttl}
		if i%2 == 1 {
			cmd = Complete{ID: recordID(fmt.Sprint(i)), Status: 200, Headers: []byte(`{}`), Body: []byte(`1`), TTLMs: ttl}
		}
		j.apply(noon2026, cmd)
	}
	for left := 5; left > 1; left-- {
		due, ok := j.m.ReapDueMs()
		if !ok {
			t.Fatalf("not due with %d left", left)
		}
		j.advance(due - 1)
		if n := j.m.Locks() + j.m.Records(); n != left {
			t.Fatalf("%d left before it was due, want %d", n, left)
		}
		j.advance(due)
		if n := j.m.Locks() + j.m.Records(); n != left-1 {
			t.Fatalf("%d left when it was due, want %d", n, left-1)
		}
	}
}

// TestReapKeepsPace: entries remove locks and records as fast as their commands add them.
func TestReapKeepsPace(t *testing.T) {
	t.Parallel()
	const perEntry, entries, stepMs = 4 * MaxReapPerEntry, 100, 60_000
	j := newJournal(t)
	for entry := range entries {
		cmds := make([]Command, perEntry)
		for i := range cmds {
			id := recordID(fmt.Sprint(entry, " ", i))
			if cmds[i] = (Claim{ID: id, Owner: "a", LeaseMs: MinLeaseMs, TTLMs: MinLeaseMs}); i%2 == 0 {
				cmds[i] = Complete{ID: id, Status: 200, Headers: emptyHeaders, Body: []byte(`1`), TTLMs: MinLeaseMs}
			}
		}
		j.entry(noon2026+int64(entry)*stepMs, cmds...)
	}
	// A record is there for an entry or two, a lock for a few more.
	if n, most := j.m.Locks()+j.m.Records(), perEntry*(minLapsedMs/stepMs+4)/2; n > most {
		t.Errorf("%d locks and records are kept, want at most %d", n, most)
	}
}
