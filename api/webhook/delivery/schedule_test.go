package delivery

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestDelays(t *testing.T) {
	t.Parallel()
	const min, hour = time.Minute, time.Hour
	standard := []time.Duration{0, 5 * time.Second, 5 * min, 30 * min, 2 * hour, 5 * hour, 10 * hour, 14 * hour, 20 * hour, 24 * hour}
	for name, c := range map[string]struct {
		source fsm.Source
		want   []time.Duration
	}{
		"standard": {fsm.Source{}, standard},
		"own":      {fsm.Source{RetryDelaysMs: []int64{100, 0, 2_000}}, []time.Duration{0, 100 * time.Millisecond, 0, 2 * time.Second}},
	} {
		for tries, want := range c.want {
			least, ok := delayBefore(&c.source, uint32(tries), 0)
			most, _ := delayBefore(&c.source, uint32(tries), 1)
			if !ok {
				t.Errorf("%s: the schedule ends after %d attempts, want another attempt", name, tries)
			}
			if least != want || most != want+want/5 {
				t.Errorf("%s: delay after %d attempts = %v to %v, want %v to %v", name, tries, least, most, want, want+want/5)
			}
		}
		if _, ok := delayBefore(&c.source, uint32(len(c.want)), 0); ok {
			t.Errorf("%s: after %d tries there is another", name, len(c.want))
		}
		if _, ok := delayBefore(&c.source, 1<<32-1, 0); ok {
			t.Errorf("%s: there is no end", name)
		}
	}
}

func TestDecide(t *testing.T) {
	t.Parallel()
	source := &fsm.Source{RetryDelaysMs: []int64{1_000}}
	for status, want := range map[int]fsm.DeliveryResult{
		200: fsm.DeliverySucceeded, 201: fsm.DeliverySucceeded, 204: fsm.DeliverySucceeded, 299: fsm.DeliverySucceeded,
		410: fsm.DeliveryDisable,
		0:   fsm.DeliveryRetry, 101: fsm.DeliveryRetry, 300: fsm.DeliveryRetry, 301: fsm.DeliveryRetry, 302: fsm.DeliveryRetry,
		304: fsm.DeliveryRetry, 307: fsm.DeliveryRetry, 308: fsm.DeliveryRetry, 400: fsm.DeliveryRetry, 401: fsm.DeliveryRetry,
		404: fsm.DeliveryRetry, 409: fsm.DeliveryRetry, 422: fsm.DeliveryRetry, 429: fsm.DeliveryRetry, 500: fsm.DeliveryRetry,
		502: fsm.DeliveryRetry, 503: fsm.DeliveryRetry, 504: fsm.DeliveryRetry, 599: fsm.DeliveryRetry, 999: fsm.DeliveryRetry,
	} {
		if d := decide(source, 0, response{status: status}); d.result != want {
			t.Errorf("%d: result %d, want %d", status, d.result, want)
		}
		last := want
		if want == fsm.DeliveryRetry {
			last = fsm.DeliveryFailed
		}
		if d := decide(source, 1, response{status: status}); d.result != last {
			t.Errorf("%d at last: result %d, want %d", status, d.result, last)
		}
	}
	d := decide(source, 0, response{status: 503, retryAfter: time.Hour})
	assert.Equal(t, "wait after a Retry-After of an hour", d.wait, time.Hour)
	assert.Equal(t, "pause after a Retry-After of an hour", d.pause, time.Hour)
	if d := decide(source, 0, response{status: 503, retryAfter: time.Millisecond}); d.wait < time.Second {
		t.Errorf("wait after a Retry-After of 1 ms = %v, want at least 1s", d.wait)
	}
}

func TestRetryAfter(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	date := noon.UTC().Add(90 * time.Second).Format(http.TimeFormat)
	for _, c := range []struct {
		status      int
		text, clock string // theirs; "" sends none
		want        time.Duration
	}{
		{503, "120", "", 2 * time.Minute},
		{429, " 7 ", "", 7 * time.Second},
		{502, "1", "", time.Second},
		{504, "0", "", 0},
		{503, "86400", "", day},
		{503, "86401", "", day},
		{503, strings.Repeat("9", 400), "", day},
		{503, date, "", 90 * time.Second},
		{503, date, noon.UTC().Add(time.Minute).Format(http.TimeFormat), 30 * time.Second},
		{503, noon.UTC().Add(-time.Hour).Format(http.TimeFormat), "", 0},
		{503, noon.UTC().Add(day * 300).Format(http.TimeFormat), "", day},
		{503, "", "", 0},
		{503, "-1", "", 0},
		{503, "1.5", "", 0},
		{503, "soon", "", 0},
		{500, "120", "", 0},
		{200, "120", "", 0},
		{302, "120", "", 0},
		{404, "120", "", 0},
	} {
		h := http.Header{}
		if c.text != "" {
			h.Set("Retry-After", c.text)
		}
		if c.clock != "" {
			h.Set("Date", c.clock)
		}
		if got := retryAfter(c.status, h, noon); got != c.want {
			t.Errorf("%d with %.40q: %v, want %v", c.status, c.text, got, c.want)
		}
	}
}
