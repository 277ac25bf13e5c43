package judge

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"
)

// span is a period of time in which a process could not work as usual.
type span struct {
	name     string
	process  string // "" for all
	from, to moment
}

// These are the names of the spans that the judge's rules treat specially. A span with any other name is a fault of the
// network or the cluster, or a blocked thread.
const (
	paused  = "paused"
	stalled = "the machine stalls"
	// A lag is too brief to make a lease expire, but it delays each of the many steps that a process takes to recover from a
	// fault.
	lagging    = "the machine lags"
	slow       = "the cluster is slow"
	killed     = "killed"
	recovering = "recovering" // from the end of a fault until calls succeed again
)

func (s span) String() string { return fmt.Sprintf("%s at %.3f", s.name, s.from.Seconds()) }

type spans []span

// of returns the spans that concern a process.
func (all spans) of(process string) spans {
	return slices.DeleteFunc(slices.Clone(all), func(s span) bool { return s.process != "" && s.process != process })
}

func (all spans) named(names ...string) spans {
	return slices.DeleteFunc(slices.Clone(all), func(s span) bool { return !slices.Contains(names, s.name) })
}

func (all spans) without(name string) spans {
	return slices.DeleteFunc(slices.Clone(all), func(s span) bool { return s.name == name })
}

// between returns the spans that overlap the interval [from, to].
func (all spans) between(from, to moment) spans {
	return slices.DeleteFunc(slices.Clone(all), func(s span) bool { return s.to < from || s.from > to })
}

// calm finds the gaps in the interval [from, to] that no span covers. It returns the length of the longest gap, and the
// total length of all gaps.
func (all spans) calm(from, to moment) (longest, sum time.Duration) {
	sorted := append(slices.Clone(all), span{from: to, to: to})
	slices.SortFunc(sorted, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	for _, s := range sorted {
		if gap := min(s.from, to) - from; gap > 0 {
			longest = max(longest, gap)
			sum += gap
		}
		from = max(from, s.to)
	}
	return longest, sum
}

// timeline collects spans. It is safe for concurrent use: mu guards spans. Spans are only appended, so an index stays valid.
type timeline struct {
	mu    sync.Mutex
	spans spans
}

// begin opens a span, and returns the function that closes it.
func (t *timeline) begin(name, process string) (end func()) {
	i := t.add(span{name, process, now(), forever})
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.spans[i].to = min(t.spans[i].to, now())
	}
}

func (t *timeline) add(s span) (index int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.spans = append(t.spans, s)
	return len(t.spans) - 1
}

func (t *timeline) all() spans {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.spans)
}
