package fsm

import (
	"bytes"
	"strings"
	"testing"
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
	if held > 0 || results[0].Event.PayloadBytes() != len(large) {
		t.Errorf("the results hold %d bytes, and the duplicate tells of %d", held, results[0].Event.PayloadBytes())
	}
	if results[2].Outcome != AlreadyCompleted || results[3].Outcome != Stored || results[4].Outcome != Cached {
		t.Errorf("outcomes %d, %d and %d", results[2].Outcome, results[3].Outcome, results[4].Outcome)
	}
	if got := j.m.Digest(); got != 0x24cc4248dc12ff79 {
		t.Errorf("digest %#x", got)
	}
}

func TestOmittedContentIsLoadedOnlyFromItsOwnRecord(t *testing.T) {
	t.Parallel()
	j, large := newJournal(t), strings.Repeat("x", 2<<10)
	j.entry(noon2026, claimBy("o:a", tok(1)), completeWith(tok(1), large))
	rec := j.m.Peek(recordID("k"), 0).Record
	late, elsewhere, whole := rec, rec, j.m.View(recordID("k")).Record
	if headers, body := rec.Sizes(); rec.Body != nil || headers != len(whole.Headers) || body != len(large) {
		t.Fatalf("sizes %d and %d, with a body of %d", headers, body, len(rec.Body))
	}
	if !j.m.Load(&rec) || !sameRecord(&rec, &whole) || !bytes.Equal(rec.Body, []byte(large)) {
		t.Errorf("loaded %+v", rec)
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
