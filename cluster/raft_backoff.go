package cluster

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxBackoffTimeout limits the timeouts that a backoff doubles. Raft waits between one and two timeouts.
	maxBackoffTimeout = 10 * time.Second
	// writesPerElection is how many writes of a term or a vote an election may take, one after the other: three on the candidate,
	// and three on a voter. Each write flushes twice.
	writesPerElection = 6
	// warnAtLeaderlessTerms is the first term without a leader that a node logs. The first such term is an ordinary election,
	// and a split vote may cause a second one.
	warnAtLeaderlessTerms = 3
)

// electionBackoff counts the terms that have begun since this node last had a leader, or lacked a majority. Each of them doubles
// the timeouts of a follower or candidate.
//
// Without the backoff, slow disks would prevent every election, because each candidate would give up before its votes arrive.
//
// A vote must still arrive within raftIOTimeout, so no election succeeds if each flush takes more than about 1.6 seconds.
//
// With pre-votes, the term rises only if a majority responds. So a partition without a majority does not lengthen the timeouts.
type electionBackoff struct {
	lastWriteNs atomic.Int64 // how long the latest write of a term or a vote took

	mu              sync.Mutex // guards both fields
	term            uint64     // the latest term that observe has seen
	leaderlessTerms int
}

func (b *electionBackoff) noteWrite(took time.Duration) { b.lastWriteNs.Store(int64(took)) }
func (b *electionBackoff) lastWrite() time.Duration     { return time.Duration(b.lastWriteNs.Load()) }

// observe records raft's state, and returns the number of terms without a leader, and whether that number has just risen.
// If `ends` is true, the count starts again.
//
// A jump over several terms counts once, because the node was away, and the terms in between may have had leaders. The term
// in which a node starts does not count, and neither does the first term of a new cluster.
func (b *electionBackoff) observe(term uint64, ends bool) (leaderlessTerms int, rose bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case ends:
		b.leaderlessTerms = 0
	case b.term != 0 && term > b.term:
		b.leaderlessTerms++
		rose = true
	}
	b.term = term
	return b.leaderlessTerms, rose
}

// lengthen doubles a timeout for each term without a leader, up to maxBackoffTimeout.
//
// In such a term, the timeout is also at least as long as an election takes on this node's disk. Doubling alone would get there
// only after several elections, whose obsolete votes would keep the voters' disks busy during the next ones.
func (b *electionBackoff) lengthen(timeout time.Duration, leaderlessTerms int) time.Duration {
	if leaderlessTerms == 0 {
		return timeout
	}
	for range leaderlessTerms {
		timeout = min(2*timeout, maxBackoffTimeout)
	}
	election := writesPerElection * b.lastWrite()
	return min(max(timeout, election), maxBackoffTimeout)
}
