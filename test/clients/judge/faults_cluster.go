package judge

import (
	"errors"
	"time"
)

const outageKeys = "outage"

// shake causes an election and an outage. The seed chooses their order and their times.
//
// It waits before the first fault, so as not to disturb the function outlive. That function tests for a bug in which a client
// shortens its lease while its call to the bank is still running. A fault can bring a new leader, and a new leader extends
// all leases, which would hide the bug.
func (t *trial) shake(subjects []*subject) {
	random := t.random("cluster")
	faults := []func() error{t.cluster.elect, func() error { return t.outage(subjects, random.IntN(2) == 0) }}
	sleep(t.ctx, outlivingCall-2*time.Second)
	for _, i := range random.Perm(len(faults)) {
		sleep(t.ctx, between(random, time.Second, 4*time.Second))
		if err := faults[i](); err != nil {
			t.t.Errorf("seed %d: %v", t.seed, err)
		}
	}
}

// outage sends each worker process an order that nobody retries. Then it freezes a majority of the nodes until the callers
// have given up.
func (t *trial) outage(subjects []*subject, withLeader bool) error {
	for range tries {
		orders := map[order]*subject{}
		met := false
		down := false
		err := t.cluster.loseMajority(withLeader, func() {
			for _, s := range subjects {
				for _, p := range []*process{s.a, s.b} {
					o := s.place(outageKeys, order{atMostOnce: true})
					orders[o] = s
					s.customers.Go(func() { p.call(o, attempt{}) })
				}
			}
			sleep(t.ctx, 700*time.Millisecond)
		}, func() {
			sleep(t.ctx, t.timeout+2*time.Second)
			down = t.cluster.down.Load()
		})
		for o, s := range orders {
			met = met || s.saw(o, granted)
		}
		if err != nil {
			return err
		}
		if met && down {
			return nil
		}
	}
	return errors.New("no outage came between a grant and its response")
}
