package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"golang.org/x/sync/errgroup"
)

// workingJob claims a new key, calls the function `work`, and saves a generated order as the key's result. It fails unless
// both the claim and the save succeed.
type workingJob func(ctx context.Context, key string, work func()) error

func (j workingJob) withoutWork() claim {
	return func(ctx context.Context, key string) error { return j(ctx, key, func() {}) }
}

// latencyArrival is a planned job.
type latencyArrival struct {
	At     time.Duration `json:"at"` // since the turn began
	Client int           `json:"client"`
	Work   time.Duration `json:"work"`
}

// latencySample holds the measurements of one job. Both durations begin at the job's planned arrival, so they include any
// lag of the load generator.
type latencySample struct {
	// Late is the time until the job began.
	Late time.Duration `json:"late"`
	// Added is the time until the job ended, minus the time that it spent in its work.
	Added time.Duration `json:"added"`
}

// latencySchedule is the load for a turn, which is one measurement of one system. Only arrivals[first:end] are measured. The
// other jobs keep the load steady before and after them.
type latencySchedule struct {
	arrivals   []latencyArrival
	first, end int
}

// schedule plans Poisson arrivals by the wall clock. The same seed gives the same jobs. Within one round of measurements,
// all compared systems get the same schedule, so chance favours none of them.
func (r latencyRun) schedule(seed uint64, warmUp, length time.Duration) latencySchedule {
	random := rand.New(rand.NewPCG(seed, 0))
	// `margin` is roughly the duration of a job, so a job overlaps with the jobs that arrive up to that long before or after
	// it. Unmeasured jobs must therefore arrive for at least that long before and after the measured ones.
	margin := r.stretched(2*r.floor() + r.work)
	opens := max(warmUp, 2*margin)
	gap := float64(r.stretched(time.Second)) / float64(r.rate)
	var s latencySchedule
	for at := time.Duration(0); at < opens+length+margin; at += time.Duration(random.ExpFloat64() * gap) {
		work := time.Duration(random.Float64() * float64(r.stretched(r.work)))
		s.arrivals = append(s.arrivals, latencyArrival{at, random.IntN(r.clients), work})
		if at < opens {
			s.first++
		}
		if at < opens+length {
			s.end++
		}
	}
	return s
}

// openLoop begins each job at its time, whether or not the earlier ones have ended. It returns a sample for each arrival.
func openLoop(ctx context.Context, clients []workingJob, arrivals []latencyArrival) ([]latencySample, error) {
	timer, err := newExactTimer()
	if err != nil {
		return nil, err
	}
	defer timer.close()
	group, running := errgroup.WithContext(ctx)
	defer context.AfterFunc(running, func() { _ = timer.file.SetDeadline(time.Now()) })() // ends the wait for an arrival
	samples := make([]latencySample, len(arrivals))
	keys := newKeys(newRunName(), 0, 1)
	opens := time.Now()
	for i, a := range arrivals {
		planned := opens.Add(a.At)
		key := keys.take()
		err = timer.sleepUntil(planned)
		if running.Err() != nil {
			err = nil // the failed job or ctx provides the error
			break
		}
		if err != nil {
			break
		}
		group.Go(func() error {
			var worked time.Duration
			late := time.Since(planned)
			err := clients[a.Client](running, key, func() {
				began := time.Now()
				time.Sleep(a.Work)
				worked = time.Since(began)
			})
			samples[i] = latencySample{late, time.Since(planned) - worked}
			return err
		})
	}
	return samples, errors.Join(group.Wait(), err, context.Cause(ctx))
}
