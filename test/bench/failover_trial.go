package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// failoverLeadIn is the minimum time for which the load runs before a fault. Up to failoverJitter is added at random, so
	// that faults are not synchronised with the heartbeats.
	failoverLeadIn = time.Second
	failoverJitter = 200 * time.Millisecond
	// failoverWatch is the minimum time for which the load runs after a fault. A trial must not end at the first job that
	// succeeds after the fault: a leader that shuts down gracefully keeps serving for a while, so the outage may be yet to
	// come. A job claims a key and saves its result.
	failoverWatch = 3 * time.Second
	// failoverReaders is how many results are read back at once.
	failoverReaders = 16
)

// failoverFault is a signal that makes a leader fail, with its name in the report.
type failoverFault struct {
	name   string
	signal syscall.Signal
}

var failoverFaults = []failoverFault{
	{"killed", syscall.SIGKILL}, {"frozen", syscall.SIGSTOP}, {"stopped in order", syscall.SIGTERM},
}

// failoverCluster is a running system whose leader can be made to fail.
type failoverCluster struct {
	settings string
	servers  []*server
	// leader returns the leader's index in servers. It fails unless all nodes serve.
	leader func(context.Context) (int, error)
	// dial makes a client of all nodes. Each trial gets a new client, so that no state from an earlier fault carries over.
	dial func(context.Context) (failoverClient, error)
}

// failoverClient serves all callers of a trial.
type failoverClient struct {
	job claim
	// has reports whether the key still holds the result that its job has saved.
	has    func(ctx context.Context, key string) (bool, error)
	hangUp func()
}

// failoverTrial is the result of one fault.
type failoverTrial struct {
	gap, slowest       time.Duration
	jobs, failed, lost int
	failure            error // of one failed job
}

func (t failoverTrial) String() string {
	text := fmt.Sprintf("no successful job for %s ms, slowest job %s ms, %d of %d jobs failed",
		number(milliseconds(t.gap)), number(milliseconds(t.slowest)), t.failed, t.jobs)
	if t.failure != nil {
		text += ": " + oneLine(t.failure)
	}
	return text
}

// try makes the leader fail under load, restarts it, and reads the results back. Only the main goroutine may call try,
// because it starts a server.
func (c *failoverCluster) try(ctx context.Context, fault failoverFault) (failoverTrial, error) {
	client, err := c.dial(ctx)
	if err != nil {
		return failoverTrial{}, fmt.Errorf("connecting: %w", err)
	}
	defer client.hangUp()
	load := startFailoverLoad(ctx, client.job)
	defer load.stop()
	if err := load.awaitSuccess(ctx, time.Now().Add(failoverLeadIn+rand.N(failoverJitter))); err != nil {
		return failoverTrial{}, fmt.Errorf("before the fault: %w", err)
	}
	leader, err := c.awaitLeader(ctx)
	if err != nil {
		return failoverTrial{}, err
	}
	victim := c.servers[leader].cmd.Process
	if err := victim.Signal(fault.signal); err != nil {
		return failoverTrial{}, fmt.Errorf("signalling the leader: %w", err)
	}
	from := time.Now()
	err = load.awaitSuccess(ctx, from.Add(failoverWatch))
	until := time.Now()
	jobs := load.stop()
	if fault.signal == syscall.SIGSTOP {
		// After SIGCONT, a Syllecta node would mistake its pause for CPU starvation, and lengthen its timeouts for the next
		// trials. So a frozen node is killed and started again, like a machine that was lost.
		_ = victim.Kill() // an error does not matter, because restart waits for the exit
	}
	if err != nil {
		return failoverTrial{}, fmt.Errorf("after the fault: %w", err)
	}
	if err := c.restart(leader); err != nil {
		return failoverTrial{}, err
	}
	if _, err := c.awaitLeader(ctx); err != nil {
		return failoverTrial{}, fmt.Errorf("after the node came back: %w", err)
	}
	trial := newFailoverTrial(jobs, from, until)
	trial.lost, err = client.countLost(ctx, jobs)
	return trial, err
}

func (c *failoverCluster) awaitLeader(ctx context.Context) (leader int, err error) {
	err = awaitServing(ctx, c.servers, func(ctx context.Context) (err error) {
		leader, err = c.leader(ctx)
		return err
	})
	return leader, err
}

// restart waits until a server has ended, and starts it on its data.
func (c *failoverCluster) restart(i int) error {
	c.servers[i].awaitExit(stopPatience)
	again, err := startServer(c.servers[i].plan)
	if err == nil {
		c.servers[i] = again
	}
	return err
}

// newFailoverTrial finds the gap: the longest time without a successful job. It looks between `from`, the time of the fault,
// and `until`, the end of the load. A job that began before the fault does not end a gap, because its response may have been
// on its way already.
func newFailoverTrial(jobs []failoverJob, from, until time.Time) failoverTrial {
	t := failoverTrial{jobs: len(jobs)}
	moments := []time.Time{from, until}
	for _, job := range jobs {
		if job.ended.After(from) {
			t.slowest = max(t.slowest, job.ended.Sub(job.began))
		}
		if job.err != nil {
			t.failed++
			t.failure = job.err
		} else if job.began.After(from) && job.ended.Before(until) {
			moments = append(moments, job.ended)
		}
	}
	slices.SortFunc(moments, time.Time.Compare)
	for i := range moments[1:] {
		t.gap = max(t.gap, moments[i+1].Sub(moments[i]))
	}
	return t
}

// countLost counts the successful jobs whose results are missing or changed.
func (c failoverClient) countLost(ctx context.Context, jobs []failoverJob) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, startPatience)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(failoverReaders)
	var lost atomic.Int64
	for _, job := range jobs {
		if job.err != nil {
			continue
		}
		group.Go(func() error {
			has, err := c.has(ctx, job.key)
			if err != nil {
				return fmt.Errorf("reading the result of %s: %w", job.key, err)
			}
			if !has {
				lost.Add(1)
			}
			return nil
		})
	}
	err := group.Wait()
	return int(lost.Load()), err
}
