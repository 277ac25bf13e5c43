package backoffice

import (
	"bytes"
	"encoding/json"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

func TestWordsAboutEvents(t *testing.T) {
	t.Parallel()
	for _, c := range [][2]string{
		{sayEvents(0, 0, "Last hour"), "No events in the last hour."},
		{sayEvents(0, 7, "Last hour"), "No failed events."},
		{sayEvents(1, 1, "Last hour"), "1 of 1 failed."},
		{sayEvents(12, 9404, "Last hour"), "12 of 9,404 failed."},
		{sayChart(3, "Last hour"), "Events over the last hour, 3 failed"},
		{sayReplayed(1), "1 event is queued for replay."},
		{sayReplayed(12), "12 events are queued for replay."},
		{sayNewEvents(1), "1 new event"},
		{sayNewEvents(14), "14 new events"},
		{sayNewEvents(100), "100 or more new events"},
		{sayNoEvents("", "", "", "Last hour"), "No events in the last hour."},
		{sayNoEvents("Held", "github", "push", "Last 7 days"), "No events from github of type push in the last 7 days have the status Held."},
		{sourceName("stripe", "default"), "stripe"},
		{sourceName("adyen", "eu"), "adyen / eu"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
}

func TestPayloadLines(t *testing.T) {
	t.Parallel()
	lines, cut := linesOf(json.RawMessage(`{"a\"b":{"c": "d: e"},"f":[1]}`))
	want := []jsonLine{{"", "", "{"}, {"  ", `"a\"b":`, " {"}, {"    ", `"c":`, ` "d: e"`}, {"  ", "", "},"}, {"  ", `"f":`, " ["},
		{"    ", "", "1"}, {"  ", "", "]"}, {"", "", "}"}}
	if len(lines) != len(want) || cut {
		t.Fatalf("%q, cut: %v", lines, cut)
	}
	for i := range want {
		if lines[i] != want[i] {
			t.Errorf("line %d: got %q, want %q", i, lines[i], want[i])
		}
	}
	if _, cut := linesOf(json.RawMessage(`"` + strings.Repeat("ä", maxShownPayload) + `"`)); !cut {
		t.Error("a long payload is shown whole")
	}
}

func TestAskReplay(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		found             types.ReplayedEvents
		title, text, verb string
	}{
		{types.ReplayedEvents{PassedOver: 3}, "None of these", "no longer stored", ""},
		{types.ReplayedEvents{PassedOver: 3}, "None of these", "no destination matches", ""},
		{types.ReplayedEvents{Matched: 1}, "Replay 1 failed event?", "the destination of stripe", "Replay 1 event"},
		{types.ReplayedEvents{Matched: 10_000, More: true, PassedOver: 2}, "Replay all these failed events?", "Skipped: 2 events", "Replay all these events"},
	} {
		title, text, verb := askReplay(&c.found, "failed", "stripe")
		what := fmt.Sprintf("%+v", c.found)
		assert.HasPrefix(t, what+": title", title, c.title)
		assert.Contains(t, what+": text", text, c.text)
		assert.Equal(t, what+": verb", verb, c.verb)
	}
}

func TestDeepPayloadIsIndentedOnlyUpToTheCut(t *testing.T) {
	testcluster.NotUnderRace(t, "it counts allocations, and the detector makes sync.Pool drop buffers")
	payload := json.RawMessage(strings.Repeat("[", 62) + strings.Repeat("1,", 500_000) + "1" + strings.Repeat("]", 62))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	lines, cut := linesOf(payload)
	runtime.ReadMemStats(&after)
	if !cut || len(lines) < 62 {
		t.Errorf("%d lines, cut: %t; want the beginning of the payload", len(lines), cut)
	}
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 4<<20 {
		t.Errorf("%d bytes were allocated, want at most 4 MiB", allocated)
	}
}

func TestPayloadLinesKeepTheProvidersText(t *testing.T) {
	t.Parallel()
	for _, payload := range []string{`{"a":"\u00fc\/<","a":1.50e3,"b":{},"c":[],"d":[[null]]}`, `"text"`, `7`} {
		var want bytes.Buffer
		if err := json.Indent(&want, []byte(payload), "", "  "); err != nil {
			t.Fatal(err)
		}
		if got, err := indentStart([]byte(payload)); got != want.String() || err != nil {
			t.Errorf("got %q and %v, want %q", got, err, &want)
		}
	}
}
