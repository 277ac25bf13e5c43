package bench

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
)

func TestOutcomeOf(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		call   callKind
		answer string
		want   outcome
	}{
		{callClaim, `{"cached":false,"locked":true,"token":"x"}`, outcomeLocked},
		{callClaim, `{"cached":false,"locked":false,"retryAfterMs":1500}`, outcomeInProgress},
		{callClaim, `{"cached":true,"record":{"body":{"locked":true}}}`, outcomeCached},
		{callClaim, `{"ok":true}`, outcomeFailed},
		{callClaim, ``, outcomeFailed},
		{callPut, `{"ok":true,"expiresAt":""}`, outcomeSaved},
		{callPut, `{"cached":true}`, outcomeFailed},
		{callRelease, `{"ok":true}`, outcomeReleased},
		{callBatch, `{"results":[]}`, outcomeBatch},
		{callBatch, `{"ok":true}`, outcomeFailed},
	} {
		if got := outcomeOf(c.call, []byte(c.answer)); got != c.want {
			t.Errorf("%s %s: got %d, want %d", c.call, c.answer, got, c.want)
		}
	}
}

func TestBatchesAreCountedByTheClaim(t *testing.T) {
	t.Parallel()
	var counts stats
	counts.countBatch([]byte(`{"results":[{"cached":false,"locked":true,"token":"x"},{"cached":true,"record":{}},` +
		`{"cached":false,"locked":false},{"cached":false,"locked":true},` +
		`{"status":429,"code":"usage_limit_exceeded"},{"code":"usage_limit_exceeded","status":429}]}`))
	o := counts.outcomes
	assert.Equal(t, "operations", counts.operations(), 4)
	assert.Equal(t, "locked", o[outcomeLocked], 2)
	assert.Equal(t, "cached", o[outcomeCached], 1)
	assert.Equal(t, "in progress", o[outcomeInProgress], 1)
	if want := map[string]int64{"usage_limit_exceeded": 2}; !maps.Equal(counts.errors, want) {
		t.Errorf("got %v", counts.errors)
	}
}

func TestStatsAddUp(t *testing.T) {
	t.Parallel()
	ts := &shardedStats{}
	for i := range 3 * statsShards {
		ts.of(i).answer(callClaim, outcomeLocked, nil, time.Duration(i)*time.Millisecond)
		ts.of(i).answer(callPut, outcomeSaved, nil, 2*maxLatency)
		ts.of(i).fail("busy")
	}
	answered, failed := ts.progress()
	all := ts.total()
	assert.Equal(t, "answered so far", answered, 6*statsShards)
	assert.Equal(t, "failed so far", failed, 3*statsShards)
	assert.Equal(t, "answered in total", all.answered, answered)
	assert.Equal(t, "failed in total", all.failed, failed)
	assert.Equal(t, "busy errors", all.errors["busy"], failed)
	assert.Equal(t, "saved", all.outcomes[outcomeSaved], 3*statsShards)
	claims, puts := all.latencies[callClaim], all.latencies[callPut]
	assert.Equal(t, "latencies of claims", claims.TotalCount(), 3*statsShards)
	assert.Equal(t, "fastest claim in µs", claims.Min(), 1)
	assert.AtLeast(t, "fastest PUT in µs", puts.Min(), maxLatency.Microseconds()*999/1000)
	assert.Equal(t, "latencies in total", all.latency().TotalCount(), answered)
}

func TestErrorKindsAreBounded(t *testing.T) {
	t.Parallel()
	var counts stats
	for i := range 3 * maxErrorKinds {
		counts.fail(fmt.Sprint(i))
	}
	if len(counts.errors) != maxErrorKinds+1 || counts.errors[otherErrors] != 2*maxErrorKinds {
		t.Errorf("got %d kinds, %d of them others", len(counts.errors), counts.errors[otherErrors])
	}
}

func TestServerUsage(t *testing.T) {
	t.Parallel()
	const page = "# TYPE process_cpu_seconds_total counter\nprocess_cpu_seconds_total 12.5\n" +
		"go_gc_duration_seconds{quantile=\"1\"} 3\n" +
		"process_resident_memory_bytes 7.1e+07\nprocess_start_time_seconds 1.7e+09\n"
	u, err := parseUsage(strings.NewReader(page))
	if want := (processUsage{started: 1.7e9, cpuSeconds: 12.5, rssBytes: 7.1e7}); err != nil || u != want {
		t.Errorf("got %+v, %v", u, err)
	}
	for _, bad := range []string{
		"", strings.Replace(page, "12.5", "much", 1), strings.Replace(page, "process_start", "x", 1),
	} {
		if _, err := parseUsage(strings.NewReader(bad)); err == nil {
			t.Errorf("%q was taken", bad)
		}
	}
	a, b, restarted, gone, late := new(endpoint), new(endpoint), new(endpoint), new(endpoint), new(endpoint)
	before := serverUsage{a: {1, 10, 100}, b: {2, 5, 50}, restarted: {3, 90, 900}, gone: {4, 1, 1}}
	after := serverUsage{a: {1, 11, 90}, b: {2, 5.5, 60}, restarted: {9, 1, 900}, late: {5, 70, 700}}
	want := serverCost{nodes: 2, cpu: 1500 * time.Millisecond, maxRSSBytes: 100}
	if got := before.until(after); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestParseUsageNamesTheMissingMetrics(t *testing.T) {
	t.Parallel()
	_, err := parseUsage(strings.NewReader("process_cpu_seconds_total 12.5\n"))
	const want = "missing metrics: process_resident_memory_bytes, process_start_time_seconds"
	if err == nil || err.Error() != want {
		t.Errorf("the error is %v, want %q", err, want)
	}
}
