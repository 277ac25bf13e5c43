package store

import (
	"bytes"

	"github.com/cespare/xxhash/v2"

	"github.com/syllecta/syllecta/fsm/internal/tree"
)

// SparseRows is a range of rows whose scans jump over long runs of deleted rows. The store on disk keeps deleted rows until a
// compaction, and an ordinary scan has to step over each of them. They can pile up, because the store cannot compact while
// the disk is full. All writes to the range must go through Set and Delete.
//
// A gap is a range that is known to contain no row. Gaps exist only in memory, and never change the result of a scan. When
// rows are deleted in ascending or descending order of their keys, Delete finds the gap as it grows. All other gaps, including
// those from before a restart, are found by a survey: a pass over the whole range, which Survey performs in small steps.
type SparseRows struct {
	rows *Rows
	all  Range
	gaps tree.Handle[Range] // no two gaps overlap or touch

	surveyAt []byte // the key at which the survey continues; nil between two surveys
	// surveyed is how many rows the current survey has seen. Between two surveys, it keeps the count of the last one.
	surveyed int
	deleted  int // the deletions since that survey began
}

const (
	// minGapKeys is how many deleted rows a gap must cover at least. A shorter gap is not worth its memory, or the seek that
	// jumps over it.
	minGapKeys = 128
	// On average, one deletion out of deletedPerProbe searches for a gap. Each such probe visits at most maxSwept keys.
	deletedPerProbe = 256
	// The next survey is due after minSurveyDeleted deletions, but not before the deletions amount to 1/surveyedPerDeleted
	// of the rows that the last survey saw.
	minSurveyDeleted, surveyedPerDeleted = 1_024, 4
)

// NewSparseRows returns a range of rows. A survey is due at once.
func NewSparseRows(rows *Rows, all Range) *SparseRows {
	gaps := tree.New(rowTreeDegree, func(a, b Range) bool { return bytes.Compare(a.From, b.From) < 0 })
	return &SparseRows{rows: rows, all: all, gaps: gaps, surveyAt: all.From}
}

// Set is like [Rows.Set]. If key lies in a gap, it splits the gap.
func (s *SparseRows) Set(key, value []byte) {
	s.rows.Set(key, value)
	gap, ok := s.gapAt(key)
	if !ok {
		return
	}
	tree.Of(s.gaps).Delete(gap)
	for _, part := range [...]Range{{gap.From, key}, {append(bytes.Clone(key), 0), gap.To}} {
		if s.worthKeeping(part) {
			tree.Of(s.gaps).ReplaceOrInsert(part)
		}
	}
}

// Delete is like [Rows.Delete], and sometimes probes for a gap. The hash of the key decides which deletions probe.
//
// Probing at every n-th deletion would not work. The range may hold a few queues whose rows are deleted in rotation, and
// every n-th deletion could then belong to the same queue. The gaps in the other queues would be missed.
func (s *SparseRows) Delete(key []byte) {
	s.rows.Delete(key)
	s.deleted++
	if xxhash.Sum64(key)%deletedPerProbe != 0 {
		return
	}
	if gap, ok := s.gapFromOrBefore(key); ok {
		s.probe(gap.To)
	}
	s.probe(key)
}

// probe records the gap that begins at the key `from`, if there is one.
func (s *SparseRows) probe(from []byte) {
	unknown := s.unknown(from, s.all.To)
	if rest := s.rows.Walk(unknown.From, unknown.To, maxSwept, func(_, _ []byte) bool { return false }); rest != nil {
		unknown.To = rest
	}
	s.addGap(unknown)
}

// Scan is like a forward [Rows.Scan]. Several scans may run concurrently.
func (s *SparseRows) Scan(from, to []byte, yield func(key, value []byte) bool) {
	for more := true; more && bytes.Compare(from, to) < 0; {
		unknown := s.unknown(from, to)
		s.rows.Scan(unknown.From, unknown.To, false, func(key, value []byte) bool {
			more = yield(key, value)
			return more
		})
		from = unknown.To
	}
}

// Survey advances the search for gaps by about maxSwept keys, if a step is due, and reports whether another step is due. It
// records long gaps, and forgets short ones, such as those whose deleted rows a compaction has removed.
func (s *SparseRows) Survey() (more bool) {
	if !s.surveyDue() {
		return false
	}
	if s.surveyAt == nil {
		s.surveyAt = s.all.From
		s.surveyed = 0
		s.deleted = 0
	}
	for range maxSwept / minGapKeys {
		s.surveyAt = s.surveyPart(s.surveyAt)
		if bytes.Compare(s.surveyAt, s.all.To) >= 0 {
			s.surveyAt = nil
			break
		}
	}
	return s.surveyDue()
}

func (s *SparseRows) surveyDue() bool {
	return s.surveyAt != nil || s.deleted >= max(minSurveyDeleted, s.surveyed/surveyedPerDeleted)
}

// surveyPart examines one gap or minGapKeys keys, starting at the key `from`. It returns the key at which to continue.
func (s *SparseRows) surveyPart(from []byte) (end []byte) {
	if gap, ok := s.gapAt(from); ok {
		if !s.worthKeeping(gap) {
			tree.Of(s.gaps).Delete(gap)
		}
		return gap.To
	}
	part := s.unknown(from, s.all.To)
	before := s.surveyed
	rest := s.rows.Walk(part.From, part.To, minGapKeys, func(_, _ []byte) bool {
		s.surveyed++
		return true
	})
	if rest != nil {
		part.To = rest
	}
	if s.surveyed == before {
		s.addGap(part)
	}
	return part.To
}

// worthKeeping reports whether a gap still covers enough deleted rows, see minGapKeys.
func (s *SparseRows) worthKeeping(gap Range) bool {
	return s.rows.Walk(gap.From, gap.To, minGapKeys-1, func(_, _ []byte) bool { return false }) != nil
}

// unknown returns the first part of [from, to) that lies in no gap. The result is empty if there is no such part.
func (s *SparseRows) unknown(from, to []byte) Range {
	if gap, ok := s.gapAt(from); ok {
		from = gap.To
	}
	if bytes.Compare(from, to) >= 0 {
		return Range{to, to}
	}
	tree.Of(s.gaps).AscendRange(Range{From: from}, Range{From: to}, func(next Range) bool {
		to = next.From
		return false
	})
	return Range{from, to}
}

// addGap records a gap, which must not overlap another, and merges it with the gaps that it touches.
func (s *SparseRows) addGap(gap Range) {
	if bytes.Compare(gap.From, gap.To) >= 0 {
		return
	}
	if next, ok := tree.Of(s.gaps).Delete(Range{From: gap.To}); ok {
		gap.To = next.To
	}
	if before, ok := s.gapFromOrBefore(gap.From); ok && bytes.Equal(before.To, gap.From) {
		gap.From = before.From
	}
	tree.Of(s.gaps).ReplaceOrInsert(gap)
}

// gapAt returns the gap that contains a key.
func (s *SparseRows) gapAt(key []byte) (gap Range, ok bool) {
	gap, ok = s.gapFromOrBefore(key)
	return gap, ok && bytes.Compare(key, gap.To) < 0
}

// gapFromOrBefore returns the last gap that begins at a key or before it.
func (s *SparseRows) gapFromOrBefore(key []byte) (gap Range, ok bool) {
	tree.Of(s.gaps).DescendLessOrEqual(Range{From: key}, func(found Range) bool {
		gap = found
		ok = true
		return false
	})
	return gap, ok
}
