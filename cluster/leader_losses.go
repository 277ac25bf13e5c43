package cluster

import (
	"sync"
	"time"
)

const (
	// lossWindow is how long a node remembers that it has lost its leadership. After that time, it counts from zero again.
	lossWindow = 30 * time.Second
	// A node lets the others go first from its second to its fourth loss in a row. A single loss changes nothing, because the
	// longer wait would also delay the next failover. If the node keeps winning despite the wait, probably no other node can
	// lead, so further waiting would only prolong each outage.
	firstYieldingLoss = 2
	lastYieldingLoss  = 4
)

// lostLeaderships counts how often in a row this node has lost its leadership without having transferred it.
//
// A leader whose link loses packets steps down before its followers miss it. It is therefore the first to call an election,
// and it has the longest log, so it often wins and soon steps down again. To break that cycle, such a node waits longer
// before it calls an election.
type lostLeaderships struct {
	mu     sync.Mutex // guards both fields
	latest time.Time
	inARow int
}

func (l *lostLeaderships) note() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.latest) >= lossWindow {
		l.inARow = 0
	}
	l.inARow++
	l.latest = time.Now()
}

// shouldYield reports whether this node should let the others call an election first.
func (l *lostLeaderships) shouldYield() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	isRecent := time.Since(l.latest) < lossWindow
	return isRecent && l.inARow >= firstYieldingLoss && l.inARow <= lastYieldingLoss
}
