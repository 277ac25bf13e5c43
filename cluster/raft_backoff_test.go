package cluster

import (
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
)

func TestBackoffCountsTermsWithoutALeader(t *testing.T) {
	t.Parallel()
	var backoff electionBackoff
	for _, step := range []struct {
		name      string
		term      uint64
		hasLeader bool
		want      int
		wantRose  bool
	}{
		{name: "before the bootstrap"},
		{name: "the first term", term: 1},
		{name: "an election", term: 2, want: 1, wantRose: true},
		{name: "the same election", term: 2, want: 1},
		{name: "a jump over many terms", term: 40, want: 2, wantRose: true},
		{name: "a leader", term: 41, hasLeader: true},
		{name: "the leader is lost", term: 41},
		{name: "the next election", term: 42, want: 1, wantRose: true},
	} {
		got, rose := backoff.observe(step.term, step.hasLeader)
		assert.Equal(t, step.name+": terms", got, step.want)
		assert.Equal(t, step.name+": rose", rose, step.wantRose)
	}
}

func TestBackoffLengthensTimeouts(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for _, c := range []struct {
		name                 string
		timeout, write, want time.Duration
		terms                int
	}{
		{name: "no election on a slow disk", timeout: 300 * ms, write: 600 * ms, want: 300 * ms},
		{name: "one term", timeout: 300 * ms, write: ms, terms: 1, want: 600 * ms},
		{name: "five terms", timeout: 300 * ms, write: ms, terms: 5, want: 9600 * ms},
		{name: "many terms", timeout: 300 * ms, write: ms, terms: 1000, want: 10 * time.Second},
		{name: "a large multiplier", timeout: 6 * time.Second, write: ms, terms: 1, want: 10 * time.Second},
		{name: "a slow disk", timeout: 300 * ms, write: 600 * ms, terms: 1, want: 3600 * ms},
		{name: "a very slow disk", timeout: 300 * ms, write: 4 * time.Second, terms: 1, want: 10 * time.Second},
	} {
		var backoff electionBackoff
		backoff.noteWrite(c.write)
		assert.Equal(t, c.name, backoff.lengthen(c.timeout, c.terms), c.want)
	}
}
