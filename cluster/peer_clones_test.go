package cluster

import (
	"slices"
	"testing"
	"time"
)

func TestClonesAreAddressesThatCallAtTheSameTime(t *testing.T) {
	t.Parallel()
	a, b, other := Clone{"n2", "a:1"}, Clone{"n2", "b:1"}, Clone{"n3", "c:1"}
	type calls struct {
		by       Clone
		from, to int // in seconds, both included
	}
	for name, c := range map[string]struct {
		calls []calls
		want  []Clone // at the end
		never bool
	}{
		"a copy":                   {calls: []calls{{a, 0, 20}, {b, 10, 20}, {other, 0, 20}}, want: []Clone{a, b}},
		"a copy that was stopped":  {calls: []calls{{a, 0, 20}, {b, 5, 15}}},
		"two members":              {calls: []calls{{a, 0, 20}, {other, 0, 20}}, never: true},
		"a move":                   {calls: []calls{{a, 0, 10}, {b, 10, 20}}, never: true},
		"a move with late packets": {calls: []calls{{a, 0, 12}, {b, 10, 20}}, never: true},
		"a move and back":          {calls: []calls{{a, 0, 5}, {b, 6, 12}, {a, 13, 20}}, never: true},
		"a quick move and back":    {calls: []calls{{a, 0, 5}, {b, 6, 7}, {a, 8, 20}}, never: true},
	} {
		var seen callers
		var got []Clone
		for second := range 21 {
			now := time.Unix(int64(second), 0)
			for _, call := range c.calls {
				if call.from <= second && second <= call.to {
					seen.heard(call.by, now)
				}
			}
			if got = seen.clones(now); c.never && got != nil {
				t.Errorf("%s: %v after %d s", name, got, second)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestRequestsOfPeersAreNotedUnderTheirAddress(t *testing.T) {
	t.Parallel()
	w := openPatientWire(t, nil, "", time.Minute)
	if _, err := dialStream(t, w.address(), streamPeer).Write([]byte{1}); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the caller to be noted", func() bool {
		c := &w.handshake.callers
		c.mu.Lock()
		defer c.mu.Unlock()
		_, noted := c.runs[Clone{"n9", "127.0.0.1:1"}]
		return noted
	})
}
