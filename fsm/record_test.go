package fsm

import (
	"bytes"
	"fmt"
	"strings"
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

// The digest is what 0.5.0 computes for these entries.
func TestResultsOfAnEntryHoldNothingLarge(t *testing.T) {
	t.Parallel()
	j, large := connectedJournal(t, Plan{}), strings.Repeat("x", 64<<10)
	event := anEvent("e")
	event.Payload = []byte(large)
	j.entry(noon2026, completeWith(Token{}, large), event)
	cmds := []Command{repetition("e"), report(j, 1, DeliveryRetry), completeWith(Token{}, "1"), completeWith(Token{}, large)}
	for range 255 {
		cmds = append(cmds, claimBy("a", tok(1)))
	}
	results := j.entry(noon2026, cmds...)
	held := 0
	for _, r := range results {
		if held += len(r.Record.Body); r.Event != nil {
			held += len(r.Event.Payload)
		}
	}
	assert.Equal(t, "bytes that the results hold", held, 0)
	assert.Equal(t, "PayloadBytes of the duplicate", results[0].Event.PayloadBytes(), len(large))
	assert.Equal(t, "outcome of saving another body", results[2].Outcome, AlreadyCompleted)
	assert.Equal(t, "outcome of saving the same body", results[3].Outcome, Stored)
	assert.Equal(t, "outcome of the first claim", results[4].Outcome, Cached)
	if got, want := j.m.Digest(), uint64(0x24cc4248dc12ff79); got != want {
		t.Errorf("digest = %#x, want %#x", got, want)
	}
}

func TestOmittedContentIsLoadedOnlyFromItsOwnRecord(t *testing.T) {
	t.Parallel()
	j, large := newJournal(t), strings.Repeat("x", 2<<10)
	j.entry(noon2026, claimBy("o:a", tok(1)), completeWith(tok(1), large))
	rec := j.m.Peek(recordID("k"), 0).Record
	late, elsewhere, whole := rec, rec, j.m.View(recordID("k")).Record
	if rec.Body != nil {
		t.Fatalf("Peek returned a body of %d bytes, want nil", len(rec.Body))
	}
	headers, body := rec.Sizes()
	assert.MustEqual(t, "size of the omitted headers", headers, len(whole.Headers))
	assert.MustEqual(t, "size of the omitted body", body, len(large))

	assert.Equal(t, "Load", j.m.Load(&rec), true)
	if !sameRecord(&rec, &whole) {
		t.Errorf("loaded %+v, want %+v", rec, whole)
	}
	if !bytes.Equal(rec.Body, []byte(large)) {
		t.Errorf("loaded the body %q, want %q", rec.Body, large)
	}
	j.entry(noon2026, Delete{ID: recordID("k")}, completeWith(Token{}, large))
	if j.m.Load(&late) {
		t.Error("a deleted record was loaded")
	}
	other, save := newJournal(t), completeWith(Token{}, large)
	save.ID.Key = "l" // it gets the same row
	other.apply(noon2026, save)
	if other.m.Load(&elsewhere) {
		t.Error("the content of another key was loaded")
	}
}
