package fsm

import (
	"bytes"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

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
