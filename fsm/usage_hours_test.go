package fsm

import (
	"bytes"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

func TestUsageHours(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	replays := func(n int64) Command { return RecordUsage{Counts: []TenantCount{{1, MeterReplays, n}}} }
	j.apply(noon2026, replays(1000))
	if got := j.m.UsageHours(1, noon2026); got != nil || len(j.m.usage.hours) != 0 {
		t.Fatalf("below level 5: %v", got)
	}
	j.apply(0, toLevel5)
	var now int64
	for hour := range int64(100) {
		now = noon2026 + hour*hourMs
		j.apply(now, replays(hour+1))
	}
	want := func(what string, last int64) {
		t.Helper()
		hours := j.m.UsageHours(1, now+hourMs-1)
		if assert.Equal(t, what+": hours", len(hours), 24) {
			assert.Equal(t, what+": replays of the first hour", hours[0].Count(MeterReplays), 77)
			assert.Equal(t, what+": start of the last hour", hours[23].StartMs, now)
			assert.Equal(t, what+": replays of the last hour", hours[23].Count(MeterReplays), last)
		}
	}
	want("after 100 hours", 100)
	if kept := len(j.m.usage.hours[0].all()); kept != 24 {
		t.Errorf("%d hours are kept", kept)
	}

	before, frozen := written(t, j.m.Snapshot()), j.m.Snapshot()
	j.apply(now, SetWallOffset{OffsetMs: -hourMs})
	j.apply(now, replays(5))
	if got := j.m.UsageHours(1, now)[22].Count(MeterReplays); got != 99+5 {
		t.Errorf("the hour to which the clock was set back has %d", got)
	}
	if !bytes.Equal(before, written(t, frozen)) {
		t.Error("a later count has changed a snapshot")
	}
	j.m = mustRestore(t, written(t, j.m.Snapshot()))
	j.apply(now, SetWallOffset{})
	j.apply(now, replays(1))
	want("after a snapshot", 101)

	for _, u := range append(j.m.UsageHours(1, now+dayMs), j.m.UsageHours(99, now)...) {
		if u.Count(MeterReplays) != 0 {
			t.Errorf("a day later, or for no tenant: %v", u)
		}
	}
}
