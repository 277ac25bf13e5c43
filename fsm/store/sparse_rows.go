package store

import (
	"bytes"

	"github.com/cespare/xxhash/v2"

	"github.com/syllecta/syllecta/fsm/internal/tree"
)

// SparseRows is a range of rows whose scans jump over long runs of deleted rows. A disk keeps those until a compaction, and a full disk
// has no compactions. All writes to the range must go through Set and Delete.
//
// A gap is a range that is known to have no row. Gaps are only in memory, and change the result of no scan. Delete finds the gaps of
// rows that leave in either order of their keys, as they grow. Survey finds all others, and those from before a start.
type SparseRows struct {
	rows *Rows
	all  Range
	gaps tree.Handle[Range] // no two of them touch

	surveyAt []byte // nil between two surveys
	surveyed int    // rows that this survey, or else the last one, has seen
	deleted  int    // since that survey began
}

const (
	// minGapKeys is from how many deleted rows on a jump is worth its seek and its memory.
	minGapKeys = 128
	// One in deletedPerProbe deletions looks for a gap, among at most maxSwept keys.
	deletedPerProbe = 256
	// The next survey is due after minSurveyDeleted deletions, and one for each surveyedPerDeleted rows that the last survey saw.
	minSurveyDeleted, surveyedPerDeleted = 1_024, 4
)

// NewSparseRows returns a range of rows. A survey is due at once.
func NewSparseRows(rows *Rows, all Range) *SparseRows {
	gaps := tree.New(rowTreeDegree, func(a, b Range) bool { return bytes.Compare(a.From, b.From) < 0 })
	return &SparseRows{rows: rows, all: all, gaps: gaps, surveyAt: all.From}
}

// Set is [Rows.Set].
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

// Delete is [Rows.Delete]. The hash of the key selects the probes: a count would select the same queue each time if a few took turns.
func (s *SparseRows) Delete(key []byte) {
	s.rows.Delete(key)
	if s.deleted++; xxhash.Sum64(key)%deletedPerProbe != 0 {
		return
	}
	if gap, ok := s.gapFromOrBefore(key); ok {
		s.probe(gap.To)
	}
	s.probe(key)
}

// probe notes the gap that begins at a key.
func (s *SparseRows) probe(from []byte) {
	unknown := s.unknown(from, s.all.To)
	if rest := s.rows.Walk(unknown.From, unknown.To, maxSwept, func(_, _ []byte) bool { return false }); rest != nil {
		unknown.To = rest
	}
	s.addGap(unknown)
}

// Scan is a forward [Rows.Scan]. Several calls may run at once.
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

// Survey takes a step of about maxSwept keys, if one is of use, and reports whether another one is. It notes long gaps, and forgets
// short ones, such as those whose deleted rows a compaction has removed.
func (s *SparseRows) Survey() (more bool) {
	if !s.surveyDue() {
		return false
	}
	if s.surveyAt == nil {
		s.surveyAt, s.surveyed, s.deleted = s.all.From, 0, 0
	}
	for range maxSwept / minGapKeys {
		if s.surveyAt = s.surveyPart(s.surveyAt); bytes.Compare(s.surveyAt, s.all.To) >= 0 {
			s.surveyAt = nil
			break
		}
	}
	return s.surveyDue()
}

func (s *SparseRows) surveyDue() bool {
	return s.surveyAt != nil || s.deleted >= max(minSurveyDeleted, s.surveyed/surveyedPerDeleted)
}

// surveyPart looks at one gap or at minGapKeys keys, and returns where they end.
func (s *SparseRows) surveyPart(from []byte) (end []byte) {
	if gap, ok := s.gapAt(from); ok {
		if !s.worthKeeping(gap) {
			tree.Of(s.gaps).Delete(gap)
		}
		return gap.To
	}
	part, before := s.unknown(from, s.all.To), s.surveyed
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

func (s *SparseRows) worthKeeping(gap Range) bool {
	return s.rows.Walk(gap.From, gap.To, minGapKeys-1, func(_, _ []byte) bool { return false }) != nil
}

// unknown returns the first part of a range that is in no gap. It is empty if there is none.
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

// addGap notes a gap that overlaps no other, and joins it with those that it touches.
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
		gap, ok = found, true
		return false
	})
	return gap, ok
}
