package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	simLease = 10 * time.Second
	// simTakeover is how much later than promised a lock may be granted to the next: an election, the grace after it,
	// and a client that asks again.
	simTakeover = 3 * time.Second
	// simLongLease outlasts the pause of up to ten seconds before raft tries a follower again that was away for long.
	simLongLease = 20 * time.Second
	simAskAgain  = 20 * time.Millisecond
)

// grant claims a key on the leader and fails unless it is granted.
func (c *simCluster) grant(key, owner string, lease time.Duration) *simOp {
	c.t.Helper()
	o := c.propose(c.waitLeader(), 5*time.Second, simClaim(key, owner, lease), 0)
	if o.err != nil || o.result.Outcome != fsm.Granted {
		c.t.Fatalf("not granted: %v", o)
	}
	return o
}

// store completes a key on the leader.
func (c *simCluster) store(key string, life time.Duration) *simOp {
	c.t.Helper()
	cmd := simComplete(key, fsm.Token{})
	cmd.TTLMs = life.Milliseconds()
	o := c.propose(c.waitLeader(), 5*time.Second, cmd, 0)
	if o.err != nil || o.result.Outcome != fsm.Stored {
		c.t.Fatalf("not stored: %v", o)
	}
	return o
}

// rival claims a key again and again, at whoever leads, until it is granted.
func (c *simCluster) rival(key string, patience time.Duration) *simOp {
	c.t.Helper()
	return c.rivals(patience, key)[0]
}

// rivals is rival for several keys at once.
func (c *simCluster) rivals(patience time.Duration, keys ...string) []*simOp {
	c.t.Helper()
	granted := make([]*simOp, len(keys))
	for deadline := time.Now().Add(patience); slices.Contains(granted, nil); time.Sleep(simAskAgain) {
		if !time.Now().Before(deadline) {
			c.t.Fatalf("of %v not all are granted to a rival within %v: %v", keys, patience, granted)
		}
		s := c.leader(c.nodes...)
		for i, key := range keys {
			if s == nil || granted[i] != nil {
				continue
			}
			o := c.propose(s, time.Second, simClaim(key, "rival", time.Second), 0)
			if o.err == nil && o.result.Outcome == fsm.Granted {
				granted[i] = o
			}
		}
	}
	return granted
}

// checkTakeover checks that a lock was granted to the next neither early (L2) nor late (L3).
func checkTakeover(t *testing.T, held, next *simOp, lease, late time.Duration) {
	t.Helper()
	if early := held.call.Add(lease).Sub(next.ret); early > 0 {
		t.Errorf("taken over %v before the lease is over", early)
	}
	if over := next.call.Sub(held.ret.Add(lease)); over > late {
		t.Errorf("taken over %v after the lease was over", over)
	}
}

// simClockFault is something that happens to wall clocks while a lease runs.
type simClockFault struct {
	name string
	do   func(c *simCluster, wrong time.Duration)
	late time.Duration // how late the lock may be free, besides simTakeover
}

var simClockFaults = []simClockFault{
	{"a follower's clock steps", func(c *simCluster, wrong time.Duration) {
		c.others(c.waitLeader())[0].wall.set(wrong, 0)
	}, 0},
	{"the leader's clock steps", func(c *simCluster, wrong time.Duration) {
		c.waitLeader().wall.set(wrong, 0)
	}, 0},
	{"the leader's clock steps forth and back", func(c *simCluster, wrong time.Duration) {
		s := c.waitLeader()
		s.wall.set(wrong, 0)
		time.Sleep(2 * time.Second)
		s.wall.set(-wrong, 0)
	}, 0},
	{"a clock drifts", func(c *simCluster, wrong time.Duration) {
		c.waitLeader().wall.set(0, wrong.Seconds()/3600)
	}, 0},
	{"a node whose clock is wrong comes to lead", func(c *simCluster, wrong time.Duration) {
		s := c.others(c.waitLeader())[0]
		s.wall.set(wrong, 0)
		c.transferTo(s)
	}, 0},
	{"the leader is lost, and a node whose clock is wrong comes to lead", func(c *simCluster, wrong time.Duration) {
		old := c.waitLeader()
		for _, s := range c.others(old) {
			s.wall.set(wrong, 0) // a majority, which matters only in the long run
		}
		c.crash(old)
		c.waitLeader()
	}, 0},
	{"a node whose clock is wrong restarts and comes to lead", func(c *simCluster, wrong time.Duration) {
		s := c.others(c.waitLeader())[0]
		s.wall.set(wrong, 0)
		c.crash(s)
		c.restart(s)
		time.Sleep(time.Second)
		c.transferTo(s)
	}, 0},
	{"a cold start with one wrong clock", func(c *simCluster, wrong time.Duration) {
		c.nodes[c.random.IntN(len(c.nodes))].wall.set(wrong, 0)
		c.restartAll(2 * time.Second)
	}, 4 * time.Second}, // the outage is not counted against the holder, and the first votes after it may be split
	{"two cold starts, with one wrong clock at the first", func(c *simCluster, wrong time.Duration) {
		s := c.nodes[c.random.IntN(len(c.nodes))]
		s.wall.set(wrong, 0)
		c.restartAll(time.Second)
		c.waitLeader()
		s.wall.set(-wrong, 0)
		c.restartAll(time.Second)
	}, 8 * time.Second}, // two outages, and the first votes after either may be split
	{"two cold starts, with all clocks wrong at the second", func(c *simCluster, wrong time.Duration) {
		c.restartAll(time.Second)
		c.waitLeader()
		for _, s := range c.nodes {
			s.wall.set(wrong, 0)
		}
		c.restartAll(time.Second)
	}, 8 * time.Second}, // likewise
	{"a cold start with all clocks wrong, which are corrected a second later", func(c *simCluster, wrong time.Duration) {
		for _, s := range c.nodes {
			s.wall.set(wrong, 0)
		}
		c.restartAll(time.Second)
		c.waitLeader()
		time.Sleep(time.Second)
		for _, s := range c.nodes {
			s.wall.set(0, 0)
		}
	}, 4 * time.Second},
	{"a cold start of two nodes, one clock wrong", func(c *simCluster, wrong time.Duration) {
		for _, s := range c.nodes {
			c.crash(s)
		}
		time.Sleep(2 * time.Second)
		c.nodes[0].wall.set(wrong, 0)
		c.restart(c.nodes[0])
		c.restart(c.nodes[1])
	}, 4 * time.Second}, // of two clocks nobody knows which is right: the outage may not be counted
}

// restartAll crashes all nodes and starts them again after a while.
func (c *simCluster) restartAll(outage time.Duration) {
	c.t.Helper()
	for _, s := range c.nodes {
		c.crash(s)
	}
	time.Sleep(outage)
	for _, s := range c.nodes {
		c.restart(s)
	}
}

// TestSimWallClocks steps wall clocks in every way there is: a lease ends neither early nor late, nor does a record.
func TestSimWallClocks(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for i, fault := range simClockFaults {
		for _, wrong := range []time.Duration{time.Hour, -time.Hour, 10 * time.Minute} {
			t.Run(fault.name+" by "+wrong.String(), func(t *testing.T) {
				inSimulation(t, 3, uint64(i), func(t *testing.T, c *simCluster) {
					time.Sleep(time.Duration(c.random.Int64N(int64(3 * time.Second))))
					held := c.grant("lock", "holder", simLease)
					stored := c.store("record", simLease)
					fault.do(c, wrong)
					next := c.rivals(2*simLease, "record", "lock")
					checkTakeover(t, stored, next[0], simLease, simTakeover+fault.late)
					checkTakeover(t, held, next[1], simLease, simTakeover+fault.late)
				})
			})
		}
	}
}

// TestSimDate has all wall clocks wrong when a cluster starts, or later: the cluster's date follows them, and is right soon after
// they are.
func TestSimDate(t *testing.T) {
	t.Parallel()
	for i, cold := range []bool{true, false} {
		for _, wrong := range []time.Duration{40 * 24 * time.Hour, -time.Hour} {
			t.Run(fmt.Sprintf("cold start %t, off by %v", cold, wrong), func(t *testing.T) {
				inSimulation(t, 3, uint64(i), func(t *testing.T, c *simCluster) {
					stored := c.fill("before", 3)
					for _, off := range []time.Duration{wrong, 0} {
						for _, s := range c.nodes {
							s.wall.set(off, 0)
						}
						if cold && off != 0 {
							c.restartAll(time.Minute)
						} else {
							time.Sleep(wallPatience + time.Second)
						}
						date := c.waitLeader().process.Load().date()
						if apart := date.Sub(time.Now().Add(off)); apart.Abs() > wallStep {
							t.Errorf("the date is %v off the wall clocks, which are %v off", apart, off)
						}
						c.checkStored(stored)
					}
				})
			})
		}
	}
}

// TestSimWallClocksSlightlyAhead: the cluster catches up with the wall clocks by its date, not at the cost of a lease. It
// gets close enough to end the alert.
func TestSimWallClocksSlightlyAhead(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 1, func(t *testing.T, c *simCluster) {
		const lease, ahead = time.Minute, 600 * time.Millisecond
		held := c.grant("lock", "holder", lease)
		for _, s := range c.nodes {
			s.wall.set(ahead, 0)
		}
		time.Sleep(lease - time.Second)
		checkTakeover(t, held, c.rival("lock", lease), lease, simAskAgain)
		if off := time.Until(c.waitLeader().process.Load().date()) - ahead; off.Abs() > 50*time.Millisecond {
			t.Errorf("the date is %v off the wall clocks", off)
		}
	})
}

// TestSimFollowerOfSlewedClock has a leader's clock run slow, as that of an older release may, while a follower cannot
// hear it. The follower must not be ahead when it is elected before it hears better.
func TestSimFollowerOfSlewedClock(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	inSimulation(t, 3, 1, func(t *testing.T, c *simCluster) {
		leader := c.waitLeader()
		lagging := c.others(leader)[0]
		time.Sleep(time.Second) // all know the clock
		leader.process.Load().clock.runSlow()
		c.isolate(lagging)
		time.Sleep(20 * time.Minute)
		held := c.grant("lock", "holder", simLongLease)
		c.net.heal()
		c.net.deafen(lagging.addr)
		c.transferTo(lagging)
		checkTakeover(t, held, c.rival("lock", 2*simLongLease), simLongLease, simTakeover)
	})
}

// TestSimDeposedLeaderOfSlewedClock is the same for a leader that was deposed.
func TestSimDeposedLeaderOfSlewedClock(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	inSimulation(t, 3, 2, func(t *testing.T, c *simCluster) {
		deposed := c.waitLeader()
		time.Sleep(time.Second)
		c.isolate(deposed)
		leader := c.waitLeader(c.others(deposed)...)
		leader.process.Load().clock.runSlow()
		time.Sleep(20 * time.Minute)
		held := c.propose(leader, time.Second, simClaim("lock", "holder", simLongLease), 0)
		if held.result.Outcome != fsm.Granted {
			t.Fatalf("claim at the new leader = %v, want it granted", held)
		}
		c.net.heal()
		c.net.deafen(deposed.addr)
		c.electDeaf(deposed)
		checkTakeover(t, held, c.rival("lock", 2*simLongLease), simLongLease, simTakeover)
	})
}

// TestSimClockFromBeforeAColdStart restarts a majority while one node runs on. The cluster clock then lacks the outage, and
// that node's clock is ahead by it. It must not count, whether that node leads next or is asked by the next leader.
func TestSimClockFromBeforeAColdStart(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"leads", "is asked"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			inSimulation(t, 3, 1, func(t *testing.T, c *simCluster) {
				survivor := c.others(c.waitLeader())[0]
				time.Sleep(time.Second) // all know the clock
				c.isolate(survivor)
				majority := c.others(survivor)
				for _, s := range majority {
					c.crash(s)
				}
				time.Sleep(time.Minute)
				for _, s := range majority {
					c.restart(s)
				}
				leader, next := c.waitLeader(majority...), survivor
				held := c.grant("lock", "holder", simLongLease)
				c.net.heal()
				c.net.deafen(survivor.addr)
				if role == "is asked" {
					next = c.others(survivor, leader)[0]
					c.net.deafen(next.addr)
					c.crash(next)
					c.restart(next)
				}
				c.electDeaf(next)
				checkTakeover(t, held, c.rival("lock", 2*simLongLease), simLongLease, simTakeover)
			})
		})
	}
}

// TestSimRenewedLease keeps a lock for much longer than its first lease, across leader changes.
func TestSimRenewedLease(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 3, func(t *testing.T, c *simCluster) {
		const lease = 2 * time.Second
		held := c.grant("lock", "holder", lease)
		for i := range 8 {
			time.Sleep(lease / 2)
			if i%2 == 0 {
				c.transferTo(c.others(c.waitLeader())[i/2%2])
			}
			rival := c.propose(c.waitLeader(), time.Second, simClaim("lock", "rival", lease), 0)
			if rival.result.Outcome != fsm.InProgress {
				t.Fatalf("a rival of a lock that is renewed: %v", rival)
			}
			held.call = time.Now()
			renew := fsm.Renew{ID: held.id, Token: held.result.Token, LeaseMs: lease.Milliseconds() + int64(i)}
			if o := c.propose(c.waitLeader(), time.Second, renew, 0); o.result.Outcome != fsm.Renewed {
				t.Fatalf("not renewed: %v", o)
			}
			held.ret = time.Now()
		}
		checkTakeover(t, held, c.rival("lock", 2*lease), lease, simTakeover)
	})
}

// TestSimReadsSeeTimePass reads a lock and a record of an idle cluster just before and just after their time is over,
// and once more at another leader: what was over stays over.
func TestSimReadsSeeTimePass(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 4, func(t *testing.T, c *simCluster) {
		held, stored := c.grant("lock", "holder", simLease), c.store("record", simLease)
		check := func(at *simNode, lock, record fsm.State) {
			t.Helper()
			for o, want := range map[*simOp]fsm.State{held: lock, stored: record} {
				if r := c.read(at, time.Second, o.id); r.err != nil || r.view.State != want {
					t.Errorf("want %v %v after %v: %v", want, time.Since(o.call), o, r)
				}
			}
		}
		leader := c.waitLeader()
		check(leader, fsm.StateLocked, fsm.StateCompleted)
		time.Sleep(time.Until(held.call.Add(simLease - simAskAgain/2)))
		check(leader, fsm.StateLocked, fsm.StateCompleted)
		time.Sleep(time.Until(stored.ret.Add(simLease + time.Millisecond)))
		check(leader, fsm.StateLapsed, fsm.StateAbsent)
		for _, s := range c.others(leader) {
			c.transferTo(s)
			check(s, fsm.StateLapsed, fsm.StateAbsent)
		}
	})
}

// TestSimLastMillisecond begins leases late in a millisecond, and asks early in the one in which they end. A single node
// commits in no time, so no delay hides the rounding of timestamps.
func TestSimLastMillisecond(t *testing.T) {
	t.Parallel()
	const lease = 2 * time.Second
	holders := map[string]func(*simCluster) *simOp{
		"lock":   func(c *simCluster) *simOp { return c.grant("k", "holder", lease) },
		"record": func(c *simCluster) *simOp { return c.store("k", lease) },
	}
	for name, hold := range holders {
		// What ends at a full second is removed by the first entry of that millisecond.
		for _, phase := range []time.Duration{900 * time.Microsecond, 7900 * time.Microsecond} {
			for _, asks := range []string{"claim", "read"} {
				t.Run(fmt.Sprint(name, " ", phase, " ", asks), func(t *testing.T) {
					inSimulation(t, 1, 1, func(t *testing.T, c *simCluster) {
						leader := c.waitLeader()
						now := leader.process.Load().clock.now()
						time.Sleep(now.Truncate(time.Second).Add(time.Second + phase).Sub(now))
						held := hold(c)
						time.Sleep(time.Until(held.call.Add(lease - 800*time.Microsecond)))
						c.grant("other", "holder", lease) // commits the time
						if asks == "claim" {
							checkTakeover(t, held, c.rival("k", lease), lease, simAskAgain)
						} else if r := c.read(leader, time.Second, held.id); r.view.State == fsm.StateLapsed || r.view.State == fsm.StateAbsent {
							checkTakeover(t, held, r, lease, time.Millisecond)
						}
					})
				})
			}
		}
	}
}

// checkDates checks that each node's Date is the real time plus an offset.
func checkDates(t *testing.T, when string, offset time.Duration, nodes ...*simNode) {
	t.Helper()
	for _, s := range nodes {
		if off := s.process.Load().Date().Sub(time.Now().Add(offset)); off.Abs() > wallStep {
			t.Errorf("%s, the date of %s is %v off", when, s.id, off)
		}
	}
}

// TestSimOneWrongClock checks that one wrong clock changes no node's date, even while another voter is down.
func TestSimOneWrongClock(t *testing.T) {
	t.Parallel()
	for _, wrong := range []time.Duration{time.Hour, -time.Hour} {
		for _, leads := range []bool{true, false} {
			t.Run(fmt.Sprintf("off by %v, leads %t", wrong, leads), func(t *testing.T) {
				inSimulation(t, 3, 1, func(t *testing.T, c *simCluster) {
					leader := c.waitLeader()
					followers := c.others(leader)
					faulty := followers[0]
					if leads {
						faulty = leader
					}
					faulty.wall.set(wrong, 0)
					time.Sleep(time.Second)
					checkDates(t, "with three voters", 0, c.nodes...)

					c.crash(followers[1])
					time.Sleep(3 * wallPatience)
					checkDates(t, "with two voters", 0, leader, followers[0])
				})
			})
		}
	}
}

// TestSimAllClocksSet checks that Date follows the wall clocks long before the leader corrects the stored date.
func TestSimAllClocksSet(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			inSimulation(t, nodes, 1, func(t *testing.T, c *simCluster) {
				c.waitLeader()
				for _, offset := range []time.Duration{time.Hour, -time.Hour} {
					for _, s := range c.nodes {
						s.wall.set(offset, 0)
					}
					time.Sleep(2 * pingEvery)
					checkDates(t, "after all clocks were set", offset, c.nodes...)
				}
			})
		})
	}
}
