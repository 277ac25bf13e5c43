package main

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
)

const (
	// longPatience is a job's timeout, counted from the time at which the job was planned to arrive. So no job waits for
	// longer than that.
	longPatience = 30 * time.Second
	// longCallers limits the jobs in flight. Further jobs begin late, and that delay is part of their measured latency.
	longCallers = 4096
	// After every longSample-th job, the result of an earlier job is read back.
	longSample = 100
	// longProblems is how many error messages are kept for one row of the report. A row covers one interval of the run.
	longProblems = 5
)

// longJobs makes the requests of a long run. Its client has the default settings, which include retries. So a request that
// had to be retried shows up as a longer latency.
type longJobs struct {
	client *client.Client
	bytes  int // of a result
	ttl    time.Duration
}

// longKey returns the key of a job. The keys are scattered like random ones, and differ from the keys of -preload.
func longKey(job int) string { return preloadedKey(maxPreload + job) }

// result returns the result that a job saves: random text, seeded by the key. The other benchmarks save generated purchase
// orders as results, but those are unsuitable here. They compress well, so it takes many of them to fill the stores, and
// generating that many would saturate two cores.
func (j longJobs) result(key string) string {
	noise := make([]byte, base64.RawURLEncoding.DecodedLen(j.bytes-len(`""`)))
	_, _ = rand.NewChaCha8(sha256.Sum256([]byte(key))).Read(noise) // it never fails
	return base64.RawURLEncoding.EncodeToString(noise)
}

func (j longJobs) do(ctx context.Context, key string) error {
	granted := false
	_, err := client.Once(ctx, j.client, ourScope, key, func(context.Context, *client.Lock) (string, error) {
		granted = true
		return j.result(key), nil
	}, client.TTL(j.ttl))
	if err == nil && !granted {
		return errNotGranted
	}
	return err
}

func (j longJobs) readBack(ctx context.Context, key string) error {
	got, err := j.client.Record(ctx, types.RecordQuery{Scope: ourScope, Key: key})
	switch {
	case err != nil:
		return err
	case got.Record == nil:
		return errNotReplayed
	case string(got.Record.Body) != `"`+j.result(key)+`"`:
		return errors.New("the result differs from the saved one")
	}
	return nil
}

// longLoad is an open loop: each job has its planned arrival, whether or not the earlier jobs have ended.
type longLoad struct {
	longRun
	do, readBack claim
	began        time.Time
	seconds      longSeconds
	saved        []atomic.Bool // for every longSample-th job, whether it succeeded
	callers      chan struct{} // a semaphore with one slot for each job in flight
}

func newLongLoad(r longRun, do, readBack claim) *longLoad {
	began := time.Now()
	seconds := int(r.length / time.Second)
	return &longLoad{
		longRun:  r,
		do:       do,
		readBack: readBack,
		began:    began,
		seconds:  longSeconds{began, make([]longPeaks, seconds)},
		saved:    make([]atomic.Bool, seconds*r.rate/longSample+1),
		callers:  make(chan struct{}, longCallers),
	}
}

// longTally collects the outcomes of the jobs for one row of the report. These are the jobs that were planned to arrive in
// the row's interval. Once the WaitGroup `running` is done, longLoad.run reads the tally without the lock.
type longTally struct {
	running sync.WaitGroup
	waits   []time.Duration // each job writes only its own element
	mu      sync.Mutex      // guards row
	row     longRow
}

func (l *longLoad) arrival(job int) time.Time {
	return l.began.Add(time.Duration(job) * time.Second / time.Duration(l.rate))
}

// run calls the function `done` for each row of the report, in order, once the row's jobs have ended. After ctx has ended,
// it reports no more rows.
func (l *longLoad) run(ctx context.Context, done func(longRow)) {
	tallies := make(chan *longTally, l.rows())
	go l.arrive(ctx, tallies) // ends by closing tallies
	for t := range tallies {
		t.running.Wait()
		if ctx.Err() != nil {
			continue
		}
		slices.Sort(t.waits)
		row := t.row
		row.Jobs = len(t.waits)
		row.LongestMs = milliseconds(t.waits[len(t.waits)-1])
		row.P50Ms = milliseconds(percentile(t.waits, 50))
		row.P99Ms = milliseconds(percentile(t.waits, 99))
		l.seconds.describe(&row)
		done(row)
	}
}

func (l *longLoad) arrive(ctx context.Context, tallies chan<- *longTally) {
	defer close(tallies)
	seconds := int(l.row / time.Second)
	for row := 0; row < l.rows() && ctx.Err() == nil; row++ {
		t := &longTally{waits: make([]time.Duration, seconds*l.rate), row: longRow{From: row * seconds, To: (row + 1) * seconds}}
		for i := 0; i < len(t.waits) && ctx.Err() == nil; i++ {
			job := row*len(t.waits) + i
			time.Sleep(time.Until(l.arrival(job)))
			l.callers <- struct{}{}
			t.running.Go(func() {
				defer func() { <-l.callers }()
				l.call(ctx, job, t)
			})
		}
		tallies <- t
	}
}

func (l *longLoad) call(ctx context.Context, job int, t *longTally) {
	planned := l.arrival(job)
	ctx, cancel := context.WithDeadline(ctx, planned.Add(longPatience))
	defer cancel()
	err := l.do(ctx, longKey(job))
	wait := time.Since(planned)
	t.waits[job%len(t.waits)] = wait
	l.seconds.at(planned).wait.raise(wait)
	if err != nil {
		t.count(&t.row.Failed, fmt.Errorf("job %d: %w", job, err))
	} else if job%longSample == 0 {
		l.saved[job/longSample].Store(true)
		l.sample(ctx, job, t)
	}
}

// sample reads back the result of this job or of a random earlier one, whose age is up to nine tenths of the TTL.
func (l *longLoad) sample(ctx context.Context, job int, t *longTally) {
	ages := int(l.keep().Seconds() * 0.9 * float64(l.rate))
	earlier := (job - rand.IntN(min(job, ages)+1)) / longSample * longSample
	if !l.saved[earlier/longSample].Load() {
		return
	}
	switch err := l.readBack(ctx, longKey(earlier)); {
	case err == nil:
		t.count(&t.row.ReadBack, nil)
	case time.Since(l.arrival(earlier)) < l.keep(): // an older result may have expired meanwhile
		t.count(&t.row.NotReadBack, fmt.Errorf("reading job %d back: %w", earlier, err))
	}
}

func (t *longTally) count(counter *int, problem error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	*counter++
	if problem != nil && len(t.row.Problems) < longProblems {
		t.row.Problems = append(t.row.Problems, problem.Error())
	}
}
