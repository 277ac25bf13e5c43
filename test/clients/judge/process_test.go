package judge

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// Rule 10 ignores calls that overlap, so a failure must not appear to follow the retry that it caused.
func TestWorkerEventsAreNeverInTheFuture(t *testing.T) {
	recordedTime := func(reported time.Time) moment {
		p := &process{subject: new(subject)}
		c := &call{name: "c1", process: p, outcome: make(chan event, 1)}
		p.subject.calls.Store(c.name, c)
		line := fmt.Sprintf(`{"event":"failed","call":"c1","at":%d}`, reported.UnixMilli())
		p.read(strings.NewReader(line), nil)
		return (<-c.outcome).at
	}

	past := time.Now().Add(-time.Hour).Truncate(time.Millisecond)
	if got, want := recordedTime(past), past.Sub(epoch); got != want {
		t.Errorf("a past event is recorded at %s, want %s", got, want)
	}

	before := now()
	got := recordedTime(time.Now().Add(time.Hour))
	after := now()
	if got < before || got > after {
		t.Errorf("a future event is recorded at %s, want a time between %s and %s", got, before, after)
	}
}
