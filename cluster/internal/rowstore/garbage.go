package rowstore

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/syllecta/syllecta/fsm/store"
)

const (
	// maxMarks limits how many marks (notes that rows were deleted; see the type mark) accumulate between two runs of the
	// method reclaim. Above this limit, neighbouring marks are merged.
	maxMarks = 4096
	// Consecutive deletions in one commit share a mark. maxRun limits how many deletions share the same mark.
	maxRun = 64
	// droppedRows is the number of deleted rows that a mark assumes when a whole range of keys is deleted (dropped) at once.
	droppedRows = 1 << 30
)

// mark records that rows were deleted in a range of keys. Both ends of the range are included. A mark is only a hint: it
// tells reclaim, which frees the disk space of deleted rows, where to measure how much space it could free.
type mark struct {
	store.Range
	rows float64 // the number of rows deleted since the range was last measured
	dead float64 // the bytes on disk that held no live data at that last measurement
}

// garbage collects marks for the next round of reclaim. mu guards marks.
type garbage struct {
	changed atomic.Bool // the marks or the tables have changed since the last round
	dropped atomic.Bool // a range was dropped since reclaim last flushed

	mu    sync.Mutex
	marks []mark
}

// note adds marks for the deletions of a commit.
func (g *garbage) note(writes []store.Write, dropped []store.Range) {
	var marks []mark
	inRun := false
	for _, w := range writes {
		last := len(marks) - 1
		switch {
		case !w.Deleted:
		case inRun && marks[last].rows < maxRun && kindOf(marks[last].From) == kindOf(w.Key):
			marks[last].To = w.Key
			marks[last].rows++
		default:
			marks = append(marks, mark{Range: store.Range{From: w.Key, To: w.Key}, rows: 1})
		}
		inRun = w.Deleted
	}
	for _, r := range dropped {
		marks = append(marks, mark{Range: r, rows: droppedRows})
		g.dropped.Store(true)
	}
	if len(marks) > 0 {
		g.add(marks...)
		g.changed.Store(true)
	}
}

func (g *garbage) add(marks ...mark) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.marks = append(g.marks, marks...)
	if len(g.marks) > maxMarks {
		g.marks = mergePairs(g.marks)
	}
}

func (g *garbage) take() (marks []mark) {
	g.mu.Lock()
	defer g.mu.Unlock()
	marks, g.marks = g.marks, nil
	return marks
}

// mergePairs merges neighbouring marks in pairs, which roughly halves their number. It merges two marks only if they cover
// the same kind of rows (see kindOf).
func mergePairs(marks []mark) []mark {
	slices.SortFunc(marks, func(a, b mark) int { return bytes.Compare(a.From, b.From) })
	merged := marks[:0]
	for i := 0; i < len(marks); i++ {
		m := marks[i]
		if i+1 < len(marks) && kindOf(m.From) == kindOf(marks[i+1].From) {
			i++
			m = mark{hull(m.Range, marks[i].Range), m.rows + marks[i].rows, m.dead + marks[i].dead}
		}
		merged = append(merged, m)
	}
	return merged
}

// hull returns the smallest range that contains a and b. a may be the zero value.
func hull(a, b store.Range) store.Range {
	if a.To == nil || bytes.Compare(b.From, a.From) < 0 {
		a.From = b.From
	}
	if bytes.Compare(b.To, a.To) > 0 {
		a.To = b.To
	}
	return a
}
