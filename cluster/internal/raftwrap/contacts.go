package raftwrap

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// maxUnanswered is how many heartbeats may be in flight to one follower in the background. With only one, a follower whose
// responses take longer than its election timeout would hear from the leader too rarely, and call an election.
const maxUnanswered = 4

// contacts makes raft treat followers as alive for longer than the leader's lease, which is the time that a leader may go
// without responses from a majority. That longer time is called the patience. It is needed because raft (1.8.0) cannot change
// the lease at run time.
//
// Suppose that a leader gets no CPU time for the length of the lease. It then finds the lease expired before it reads the
// responses that have arrived. Without the patience it would step down needlessly, and probably win the next election. The
// patience does not endanger reads, since they do not rely on the lease (see confirmTerm in package cluster).
//
// A new leader needs patience, too. On slow disks, its first heartbeats wait while the followers save their terms and votes.
//
// mu guards byID and the fields of each contact. It is not held while a heartbeat is sent.
type contacts struct {
	mu     sync.Mutex
	byID   map[raft.ServerID]*contact
	asking sync.WaitGroup // counts the heartbeats in the background
}

// contact is the state of the heartbeats to one follower.
type contact struct {
	term     uint64    // of the latest heartbeat
	answered time.Time // when the follower last accepted a heartbeat
	inFlight int       // the heartbeats in the background; at most maxUnanswered
}

// heartbeat sends a heartbeat to a follower by calling the function ask. If the follower has accepted an earlier heartbeat
// within the patience, this method reports success immediately, and calls ask in the background. It skips that call if
// maxUnanswered heartbeats are already in flight.
func (c *contacts) heartbeat(id raft.ServerID, term uint64, patience time.Duration,
	ask func() (ok bool, err error)) (ok bool, err error) {
	c.mu.Lock()
	to := c.byID[id]
	if to == nil {
		to = &contact{}
		c.byID[id] = to
	}
	if term > to.term {
		to.term = term
		to.answered = time.Now() // raft, too, begins each term by assuming that a follower is alive
	}
	alive := time.Since(to.answered) < patience
	begin := alive && to.inFlight < maxUnanswered
	if begin {
		to.inFlight++
	}
	c.mu.Unlock()
	if !alive {
		return c.ask(to, ask)
	}
	if begin {
		c.asking.Go(func() {
			_, _ = c.ask(to, ask) // after a failure, to.answered stays old and the patience runs out
			c.mu.Lock()
			defer c.mu.Unlock()
			to.inFlight--
		})
	}
	return true, nil
}

func (c *contacts) ask(to *contact, ask func() (ok bool, err error)) (ok bool, err error) {
	ok, err = ask()
	c.mu.Lock()
	defer c.mu.Unlock()
	if ok {
		to.answered = time.Now()
	}
	return ok, err
}
