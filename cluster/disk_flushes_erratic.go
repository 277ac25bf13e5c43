package cluster

import "time"

// An erratic disk mixes slow flushes with fast ones, so its last few flushes say little. It is judged by the time that its
// slow flushes have taken in a longer window.
const (
	// The window covers the last erraticTime, and on a quiet cluster at least the last erraticFlushes.
	erraticTime    = 30 * time.Second
	erraticFlushes = 20
	// minSlowFlushes keeps a few hiccups from deciding, however long they are.
	minSlowFlushes = 8
	// minSlowTime is the delay in one window that is worth an election.
	minSlowTime = 3 * time.Second
)

// slowFlushes holds the slow flushes in the window, oldest first. Only a few hundred fit into erraticTime.
type slowFlushes []flush

// advance returns the window that ends with the given flush.
func (s slowFlushes) advance(latest flush) slowFlushes {
	if latest.isSlow() {
		s = append(s, latest)
	}
	isOutside := func(f flush) bool {
		return latest.ended.Sub(f.ended) > erraticTime && latest.number-f.number >= erraticFlushes
	}
	for len(s) > 0 && isOutside(s[0]) {
		s = s[1:]
	}
	return s
}

// ongoing returns the last slow flush, if it is so recent that more are likely to follow.
func (s slowFlushes) ongoing() (last flush, ok bool) {
	if len(s) == 0 {
		return flush{}, false
	}
	last = s[len(s)-1]
	return last, time.Since(last.ended) < slowDiskAfter
}

// erraticDisk reports whether the disk is erratic: its slow flushes are frequent, span at least slowDiskAfter, and have not
// stopped.
func (w *flushWatch) erraticDisk() (slowDisk, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	last, ongoing := w.slow.ongoing()
	if !ongoing || len(w.slow) < minSlowFlushes {
		return slowDisk{}, false
	}
	disk := slowDisk{median: medianDuration(w.slow), lastBegan: last.began, slowTime: totalDuration(w.slow)}
	persists := last.ended.Sub(w.slow[0].began) >= slowDiskAfter
	return disk, persists && disk.slowTime >= minSlowTime
}
