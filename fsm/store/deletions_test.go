package store

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/syllecta/syllecta/fsm/internal/tree"
	"github.com/syllecta/syllecta/test/testcluster"
)

// hoardingDisk never compacts, and counts the keys that its scans pass, including the deleted ones.
type hoardingDisk struct {
	layers
	passed int
}

func newHoardingDisk() *hoardingDisk { return &hoardingDisk{layers: NewRows(nil).layers} }

func (d *hoardingDisk) Ready(int) bool { return true }

func (d *hoardingDisk) Freeze() (Reader, func()) {
	return &layers{pending: tree.Clone(d.pending)}, func() {}
}

func (d *hoardingDisk) Commit(writes []Write, dropped []Range) {
	for _, w := range writes {
		tree.Of(d.pending).ReplaceOrInsert(w)
	}
	for _, r := range dropped {
		(&Rows{layers: d.layers}).Drop(r.From, r.To)
	}
}

func (d *hoardingDisk) Scan(from, to []byte, _ bool, yield func(key, value []byte) bool) {
	d.Walk(from, to, math.MaxInt, yield)
}

func (d *hoardingDisk) Walk(from, to []byte, most int, yield func(key, value []byte) bool) (rest []byte) {
	tree.Of(d.pending).AscendRange(Write{Key: from}, Write{Key: to}, func(w Write) bool {
		d.passed++
		if most--; most < 0 || !w.Deleted && !yield(w.Key, w.Value) {
			rest = w.Key
		}
		return rest == nil
	})
	return rest
}

// work returns how many keys a step passes.
func (d *hoardingDisk) work(step func()) int {
	before := d.passed
	step()
	return d.passed - before
}

func TestSweepIsBoundedAfterAMassExpiry(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	const expired = 10 * maxSwept
	d, h := newHoardingDisk(), newShelf(t, math.MaxUint64)
	h.s = NewRecords(h.s.hasher, NewRows(d))
	step := func(f func()) {
		t.Helper()
		if work := d.work(f); work > maxSwept+1 {
			t.Fatalf("a step passes %d keys", work)
		}
		h.s.rows.Commit()
	}
	entry := func(afterMs int64) {
		t.Helper()
		h.nowMs += afterMs
		step(func() { h.s.Reap(h.nowMs) })
		for more := true; more; {
			step(func() { more = h.s.Sweep(h.nowMs) })
		}
	}
	for i := range expired {
		if h.put(fmt.Sprint(i), "1", ttlMs); i%500 == 0 {
			entry(0)
		}
	}
	entry(2 * ttlMs)
	var later []string
	work := d.work(func() {
		for i := range 200 {
			later = append(later, fmt.Sprint("later", i))
			h.put(later[i], "1", ttlMs)
			entry(10)
		}
	})
	if work > 2*expired {
		t.Errorf("%d new records make the sweep pass %d keys", len(later), work)
	}
	h.check(later...)
	entry(2 * ttlMs)
	h.s.rows.Scan([]byte{KindKey}, []byte{KindKey + 1}, false, func(row, _ []byte) bool {
		t.Errorf("the row %q is left", row)
		return false
	})
}

var sparseRange = Range{[]byte{KindEvents}, []byte{KindEvents + 1}}

func sparseKey(i int) []byte { return binary.BigEndian.AppendUint32([]byte{KindEvents}, uint32(i)) }

func sparseKeys(s *SparseRows, from, to []byte) (found []int) {
	s.Scan(from, to, func(key, _ []byte) bool {
		found = append(found, int(binary.BigEndian.Uint32(key[1:])))
		return true
	})
	return found
}

func TestSparseRowsJumpOverDeletedRows(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	const n = 40_000
	shuffled := rand.New(rand.NewPCG(1, 1)).Perm(n)
	for _, c := range []struct {
		name            string
		order           func(i int) int
		survey, restart bool
	}{
		{"ascending", func(i int) int { return i }, false, false},
		{"descending", func(i int) int { return n - 1 - i }, false, false},
		{"in four places", func(i int) int { return i%4*n/4 + i/4 }, false, false},
		{"at random", func(i int) int { return shuffled[i] }, true, false},
		{"before a start", func(i int) int { return i }, true, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			d := newHoardingDisk()
			rows := NewRows(d)
			s := NewSparseRows(rows, sparseRange)
			tidy := func() {
				for more := rows.Commit() && c.survey; more; {
					if work := d.work(func() { more = s.Survey() }); work > 2*maxSwept {
						t.Fatalf("a step of the survey passes %d keys", work)
					}
				}
			}
			for i := range n + 2 {
				s.Set(sparseKey(i), nil)
			}
			for i := range n {
				if s.Delete(sparseKey(1 + c.order(i))); i%500 == 0 {
					tidy()
				}
			}
			if c.restart {
				s = NewSparseRows(rows, sparseRange)
			}
			tidy()
			s.Set(sparseKey(n/3), nil)
			var got []int
			work := d.work(func() { got = sparseKeys(s, sparseRange.From, sparseRange.To) })
			if t.Logf("%d keys, %d gaps", work, tree.Of(s.gaps).Len()); !slices.Equal(got, []int{0, n / 3, n + 1}) || work > maxSwept {
				t.Errorf("a scan passes %d keys, and finds %v", work, got)
			}
		})
	}
}

// TestSparseRowsAgainstMap sets and deletes runs of rows, so that gaps grow, join and split.
func TestSparseRowsAgainstMap(t *testing.T) {
	t.Parallel()
	const n = 3_000
	rng, d, want := rand.New(rand.NewPCG(2, 2)), newHoardingDisk(), map[int]bool{}
	rows := NewRows(d)
	s, mostGaps := NewSparseRows(rows, sparseRange), 0
	for range 400 {
		first, deletes := rng.IntN(n), rng.IntN(3) > 0
		for i := range min(n-first, 1+rng.IntN(1<<rng.IntN(12))) {
			if deletes {
				s.Delete(sparseKey(first + i))
				delete(want, first+i)
			} else {
				s.Set(sparseKey(first+i), nil)
				want[first+i] = true
			}
		}
		if rng.IntN(2) == 0 {
			rows.Commit()
			s.Survey()
		}
		from, to := rng.IntN(n/2), n/2+rng.IntN(n)
		keys := slices.DeleteFunc(slices.Sorted(maps.Keys(want)), func(i int) bool { return i < from || i >= to })
		if got := sparseKeys(s, sparseKey(from), sparseKey(to)); !slices.Equal(got, keys) {
			t.Fatalf("from %d to %d there are %d rows, want %d", from, to, len(got), len(keys))
		}
		var end []byte
		tree.Of(s.gaps).Ascend(func(gap Range) bool {
			if bytes.Compare(gap.From, end) <= 0 {
				t.Fatalf("the gap %x touches the one before", gap)
			}
			end = gap.To
			return true
		})
		mostGaps = max(mostGaps, tree.Of(s.gaps).Len())
	}
	if mostGaps < 3 {
		t.Errorf("there were only %d gaps at once", mostGaps)
	}
}

// Gaps take no memory for ever: a survey forgets those whose deleted rows are gone.
func TestSurveyForgetsCompactedGaps(t *testing.T) {
	t.Parallel()
	const n = 10_000
	rows := NewRows(nil)
	s := NewSparseRows(rows, sparseRange)
	for i := range n {
		s.Set(sparseKey(i), nil)
	}
	for i := range n / 2 {
		s.Delete(sparseKey(2 * i))
	}
	before := tree.Of(s.gaps).Len()
	for s.Survey() {
	}
	if before < 2 || tree.Of(s.gaps).Len() > 1 {
		t.Errorf("%d of %d gaps are left", tree.Of(s.gaps).Len(), before)
	}
}
