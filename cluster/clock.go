package cluster

import (
	"slices"
	"sync"
	"time"

	"github.com/syllecta/syllecta/cluster/internal/propose"
	"github.com/syllecta/syllecta/fsm"
)

// maxDrift is the fraction by which a leader's clock may run slower than this node's monotonic clock, because the clocks of
// machines run at different speeds.
const maxDrift = 0.001

// maxCarryDelay limits which replies of the leader may set a follower's clock back. If the round trip took longer, as with a
// paused process or a slow network, the time in the reply may be stale. Such a reply may only move the clock forward.
const maxCarryDelay = 100 * time.Millisecond

// clusterClock is the time that the leader writes into log entries. Each leader continues the clock of its predecessor
// instead of reading a wall clock. So no lease ends early when a wall clock jumps, on any node, by any amount.
//
// A node "carries" the clock if it has learned the time from a leader, or has been the leader itself. The rules are:
//
//   - The leader advances the clock by its own monotonic clock, and by nothing else.
//   - A follower notes the leader's clock from each reply of the leader, and continues from there if it becomes leader. The
//     noted time is behind the leader's clock by the network delay, and never ahead of it. To keep it that way, a follower's
//     clock runs slow by maxDrift.
//   - After a cold start, which is a restart of all nodes, no node carries the clock. The leader then continues from the
//     timestamp of the last applied entry. The time during which the cluster was down does not count.
//   - A node may have been cut off, and kept running, while all others had a cold start. Its clock has then counted the
//     outage, and is ahead of their clock by that time. So a new leader continues the clock that it carries only if it got
//     that clock in the last term that appears in its log. If a leader fails before any node has noted its clock, the next
//     term therefore begins like a cold start.
//
// So no lease and no TTL ends because of a wall clock, and an operator need not check the clocks before a restart. The
// price is that a record may outlive its TTL by the length of each outage. Each cold start adds up to stampEvery to that,
// because an idle leader commits a timestamp only that often. Jumping to the wall clock at a cold start would not be safe:
// until NTP has corrected the wall clocks, an outage of 40 days looks the same as wall clocks that are 40 days ahead.
//
// The cluster clock can thus fall behind real time, but the dates in usage, in the audit log and in responses must soon be
// right again. So the state contains an offset between the cluster clock and the wall clocks. A cold start sets the offset
// from the median of the wall clocks. The leader corrects the offset, in either direction, when the wall clocks of a majority
// have been off by wallStep for as long as wallPatience. The only effect of wrong wall clocks is that dates are wrong until
// those clocks are corrected. Code that needs the present date, for example to verify a webhook, calls [Node.Date].
//
// The scheme avoids etcd's lease bugs (#2660, #9888, #12291). A simpler clock, computed as max(previous time, wall clock),
// would end all leases early when leadership moves to a node whose wall clock is ahead.
type clusterClock struct {
	mu sync.Mutex // guards all fields
	// The clock showed the time `base` at the monotonic instant `at`. Since then, it has run at (1 - slow) times the speed
	// of real time.
	base time.Time
	at   time.Time
	slow float64
	term uint64 // the term of the leader from which the clock comes; 0 if there is none
}

// now returns the cluster's time.
func (c *clusterClock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nowLocked(time.Now())
}

func (c *clusterClock) nowLocked(mono time.Time) time.Time {
	elapsed := mono.Sub(c.at)
	return c.base.Add(elapsed - time.Duration(float64(elapsed)*c.slow))
}

func (c *clusterClock) nowMs() int64 { return c.now().UnixMilli() }

// reading returns the clock, and the term of the leader that it comes from, or 0.
func (c *clusterClock) reading() (now time.Time, term uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nowLocked(time.Now()), c.term
}

// set makes the clock show t, and run at full speed. This node must be the leader of the term.
func (c *clusterClock) set(t time.Time, term uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.base = t
	c.at = time.Now()
	c.slow = 0
	c.term = term
}

// carry makes this clock continue from the time `leader`, which a reply of the leader contained. The parameter `asked` is
// when the request was sent, and `arrived` is when the reply arrived.
func (c *clusterClock) carry(leader time.Time, term uint64, asked, arrived time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if term < c.term {
		return
	}
	slowReply := arrived.Sub(asked) > maxCarryDelay
	if term == c.term && slowReply && !leader.After(c.nowLocked(arrived)) {
		return
	}
	c.base = leader
	c.at = arrived
	c.slow = maxDrift
	c.term = term
}

// runSlow slows the clock down by maxDrift, to the lowest speed that a leader's clock may have. A node calls it when it
// stops leading. Otherwise its clock could get ahead of the new leader's clock, and would end leases early if this node were
// elected again.
func (c *clusterClock) runSlow() {
	c.mu.Lock()
	defer c.mu.Unlock()
	mono := time.Now()
	c.base = c.nowLocked(mono)
	c.at = mono
	c.slow = maxDrift
}

// restart sets the clock to the timestamp of a state from another epoch, such as a restored backup. Such a state has its own
// clock, which no node carries yet.
func (c *clusterClock) restart(stampMs int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.base = time.UnixMilli(stampMs)
	c.at = time.Now()
	c.slow = 0
	c.term = 0
}

// raise moves the clock forward to the timestamp of an applied entry, if the clock is behind that timestamp. The entry may
// be old, so its timestamp does not tell the leader's present time. Therefore raise does not make this node carry the clock.
func (c *clusterClock) raise(stampMs int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	mono := time.Now()
	if stamp := time.UnixMilli(stampMs); stamp.After(c.nowLocked(mono)) {
		c.base = stamp
		c.at = mono
	}
}

// stamp returns the timestamp for a log entry whose commands concern these records. If the lease or TTL of one of the
// records ends in the current millisecond, stamp first waits until that millisecond has passed. See waitOut for the reason.
func (s *State) stamp(records propose.Records) int64 {
	return s.waitOut(func(m *fsm.Machine, nowMs int64) bool {
		// Applying any entry also removes expired data, even data that the entry's commands do not concern. Data that
		// expires exactly at a full second can be removed in the very millisecond in which it expires. If this entry removed
		// such data, a later entry could not see that the data expired in this millisecond, and would not wait. So this
		// entry waits, whichever records it concerns.
		if nowMs%1000 == 0 {
			if due, ok := m.ReapDueMs(); ok && due <= nowMs {
				return true
			}
		}
		return records.EndAt(m, nowMs)
	})
}

// waitOut returns the current time in milliseconds. If the function `ends` reports that a lease or TTL ends in that
// millisecond, waitOut first sleeps until the millisecond has passed.
//
// Timestamps are rounded down, so a lease or TTL is counted from a time up to a millisecond before its real start. It could
// therefore end up to a millisecond too early. The sleep makes up for that: no client learns that a lease or TTL has ended
// until the millisecond in which it ends is over.
func (s *State) waitOut(ends func(m *fsm.Machine, nowMs int64) bool) int64 {
	now := s.clock.now()
	wait := false
	nowMs := now.UnixMilli()
	s.read(func(m *fsm.Machine) { wait = ends(m, nowMs) })
	if wait {
		time.Sleep(time.UnixMilli(nowMs + 1).Sub(now))
	}
	return nowMs
}

// Date returns the present date according to a majority of the voters' wall clocks. Use it instead of this node's wall clock
// for whatever is compared with the time of another machine, such as a signed timestamp. Date can jump in both directions, so
// it is unfit for measuring durations.
//
// Date follows the wall clocks within one round of pings. The stored date (State.date) follows them only after wallPatience,
// so it is stale for that long after all clocks were set, or after the machine has slept.
//
// The cluster clock, which measures leases and TTLs, is separate from the date. It never speeds up to catch up.
func (p *peers) Date() time.Time {
	own, date := p.ownAndMajorityDate()
	if date.Sub(own).Abs() < wallStep {
		return own // this node's clock is right, and reading it involves no network delay
	}
	return date
}

// dateOffset returns how far the majority's date is ahead of this node's wall clock.
func (p *peers) dateOffset() time.Duration {
	own, date := p.ownAndMajorityDate()
	return date.Sub(own)
}

func (p *peers) ownAndMajorityDate() (own, majority time.Time) {
	own = p.wall().Round(0) // without the monotonic reading, which comparisons would prefer
	stored := own
	if _, known := p.state.Clock(); known {
		stored = p.state.date()
	}
	return own, p.majorityDate(stored)
}

// majorityDate returns the median of the wall clocks of the voters that respond. It returns the parameter `stored` if those
// voters are no majority.
//
// With an even number of clocks, `stored` breaks the tie. Otherwise one wrong clock could decide the date of three voters
// while one of them is down.
//
// For example, if only two voters are running and their clocks differ, the cluster keeps counting from the time that it last
// agreed on. If all nodes have restarted since then, it uses the earlier of the two clocks.
func (p *peers) majorityDate(stored time.Time) time.Time {
	voters := p.clusterView.voters()
	walls := make([]time.Time, 0, len(voters)+1)
	p.mu.Lock()
	for _, s := range voters {
		if s.ID == p.clusterView.self {
			walls = append(walls, p.wall().Round(0))
		} else if h, ok := p.byID[s.ID]; ok && h.fresh() {
			walls = append(walls, h.reply.Wall.Add(time.Since(h.at)).Round(0))
		}
	}
	p.mu.Unlock()

	if len(walls) <= len(voters)/2 {
		return stored
	}
	if len(walls)%2 == 0 {
		walls = append(walls, stored.Round(0))
	}
	return medianTime(walls)
}

// medianTime returns the median. For an even number of times, it returns the earlier of the two in the middle.
func medianTime(ts []time.Time) time.Time {
	sorted := slices.Clone(ts)
	slices.SortFunc(sorted, time.Time.Compare)
	return sorted[(len(sorted)-1)/2]
}
