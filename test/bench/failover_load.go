package main

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// failoverInterval is the time between the starts of two jobs. It is therefore the shortest gap in service that can be
// measured. Each job times out after requestPatience, so about requestPatience/failoverInterval jobs are in flight at most.
const failoverInterval = 5 * time.Millisecond

// failoverJob is a job that has ended.
type failoverJob struct {
	key          string
	began, ended time.Time
	err          error
}

// failoverLoad begins jobs at a steady rate, each in its own goroutine. A fixed number of callers would not do: during a
// failover, all of them would wait for their timeouts, so the measured gap in service would be the timeout instead of the
// failover.
type failoverLoad struct {
	endArrivals context.CancelFunc
	running     sync.WaitGroup

	mu     sync.Mutex // guards jobs and newest
	jobs   []failoverJob
	newest time.Time // the latest start time among the successful jobs
}

func startFailoverLoad(ctx context.Context, job claim) *failoverLoad {
	arrivals, end := context.WithCancel(ctx)
	l := &failoverLoad{endArrivals: end}
	l.running.Go(func() {
		keys := newKeys(newRunName(), 0, 1)
		tick := time.Tick(failoverInterval)
		for {
			select {
			case <-arrivals.Done():
				return
			case <-tick:
				key := keys.take()
				l.running.Go(func() { l.do(ctx, job, key) })
			}
		}
	})
	return l
}

func (l *failoverLoad) do(ctx context.Context, job claim, key string) {
	ctx, cancel := context.WithTimeout(ctx, requestPatience)
	defer cancel()
	began := time.Now()
	err := job(ctx, key)
	ended := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.jobs = append(l.jobs, failoverJob{key: key, began: began, ended: ended, err: err})
	if err == nil && began.After(l.newest) {
		l.newest = began
	}
}

// awaitSuccess waits for the success of a job that began later than the time `after`.
func (l *failoverLoad) awaitSuccess(ctx context.Context, after time.Time) error {
	return awaitServing(ctx, nil, func(context.Context) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.newest.After(after) {
			return nil
		}
		if n := len(l.jobs); n > 0 && l.jobs[n-1].err != nil {
			return l.jobs[n-1].err
		}
		return fmt.Errorf("no new job has succeeded since %s", after.Format(time.TimeOnly))
	})
}

// stop stops beginning new jobs, waits for the jobs in flight, and returns all jobs.
func (l *failoverLoad) stop() []failoverJob {
	l.endArrivals()
	l.running.Wait()
	return l.jobs
}
