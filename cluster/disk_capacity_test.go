package cluster

import (
	"testing"
)

func TestResultsOfHeldLocksLeaveSpace(t *testing.T) {
	t.Parallel()
	const free, large, small = 64 << 20, 1 << 20, 1 << 10
	var l lastSpace
	for l.take(large, free) { // the measurement stays the same, as in a burst
	}
	if taken := l.taken.Load(); taken < free/3 || taken > free/2 {
		t.Errorf("large results have taken %d of %d bytes", taken, free)
	}
	if !l.take(small, free) {
		t.Error("large results have left no space for a small one")
	}
	if new(lastSpace).take(small, 0) {
		t.Error("a result fits into no space")
	}
}
