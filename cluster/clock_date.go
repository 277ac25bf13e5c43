package cluster

import "time"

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
