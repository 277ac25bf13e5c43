package clients

import (
	"fmt"
	"sync"
	"testing"
	"time"
)

// TestFrozenLeader freezes the leader for longer than a lease. In each language one caller holds a lock meanwhile, one waits for a
// result that is saved during the freeze, and one comes late. So does a crowd, whose operations travel in batches.
func TestFrozenLeader(t *testing.T) {
	type workers struct {
		language
		tenant
		holder, waiter, late, crowd *program
	}
	var all []workers
	for _, l := range languages {
		if l.installed() {
			tn := newTenant(t)
			w := workers{l, tn, tn.start(t, l.worker...), tn.start(t, l.worker...), tn.start(t, l.worker...), tn.start(t, l.worker...)}
			for _, p := range []*program{w.holder, w.waiter, w.late} { // so that each has found the leader
				p.call(onceCall{Key: "warm"})
				for p.event(t).Event != "returned" {
				}
			}
			before, round := requests(t, servedBatches), 0
			eventually(t, l.name+" sends a batch", func() bool {
				round++
				w.crowd.callAtOnce(t, fmt.Sprint("warm ", round))
				return requests(t, servedBatches) > before
			})
			all = append(all, w)
		}
	}
	batches := requests(t, servedBatches)
	const workTime = 2 * time.Second
	lease := frozenLease.Milliseconds()
	for _, w := range all {
		w.holder.call(onceCall{Key: "long", LeaseMs: lease, Work: "sleep", SleepMs: lease * 5 / 4, Value: "holder"})
		w.holder.expect(t, "ran")
	}
	began := time.Now()
	for _, w := range all {
		w.holder.call(onceCall{Key: "short", LeaseMs: lease, Work: "sleep", SleepMs: workTime.Milliseconds(), Value: "holder"})
		w.holder.expect(t, "ran")
		w.waiter.call(onceCall{Key: "short", Value: "waiter"})
	}
	time.Sleep(workTime / 4) // a waiter that is not queued by then is merely another late caller
	freezeLeader(t, func() {
		frozen := time.Now()
		var checking sync.WaitGroup
		for _, w := range all {
			check := func(who string, since time.Time, expect func(*testing.T)) {
				checking.Go(func() {
					t.Run(w.name+"/"+who, func(t *testing.T) {
						expect(t)
						stalled := time.Since(since).Round(10 * time.Millisecond)
						if t.Logf("stalled for %s", stalled); stalled > *stall {
							t.Errorf("want at most %s", *stall)
						}
					})
				})
			}
			check("late", frozen, func(t *testing.T) {
				w.late.call(onceCall{Key: "new", Value: "late"})
				w.late.expect(t, "ran")
				w.late.expectValue(t, "late")
			})
			check("crowd", frozen, func(t *testing.T) { w.crowd.callAtOnce(t, "crowd") })
			check("waiter", began.Add(workTime), func(t *testing.T) { w.waiter.expectValue(t, "holder") })
			check("holder", began.Add(*frozenLease*5/4), func(t *testing.T) {
				w.holder.expectValue(t, "holder")
				w.holder.expectValue(t, "holder")
			})
		}
		checking.Wait()
	})
	if requests(t, servedBatches) == batches {
		t.Error("no batch was served while the leader was frozen")
	}
}

// callAtOnce starts many calls with new keys, and wants each to run once and to return its own value.
func (p *program) callAtOnce(t *testing.T, prefix string) {
	t.Helper()
	ran := map[string]bool{}
	for i := range callers {
		key := fmt.Sprint(prefix, " ", i)
		p.call(onceCall{Key: key, Value: key})
	}
	for range 2 * callers {
		if e := p.event(t); e.Event == "ran" && !ran[e.Key] {
			ran[e.Key] = true
		} else if e.Event != "returned" || e.Value != e.Key {
			t.Fatalf("the worker printed %+v", e)
		}
	}
}
