package main

import (
	"context"
	"sync"
	"time"
)

const (
	surgeLength = time.Minute
	// surgeWarmUp is not counted toward the throughput, because queues that are still filling hide a collapse.
	surgeWarmUp = surgeLength / 2
)

// surgeCounts says how the jobs of a surge have ended.
type surgeCounts struct {
	succeeded int   // between the warm-up and the end of the surge
	rejected  int   // failed before their work ran
	doubtful  []int // the jobs that failed after their work ran
}

func (c surgeCounts) perSecond() float64 {
	return float64(c.succeeded) / (surgeLength - surgeWarmUp).Seconds()
}

// offerSurge starts jobs at a fixed rate, whether or not earlier ones have ended. It returns when all have ended.
func offerSurge(ctx context.Context, rate int, job func(i int) (ran bool, err error)) (counts surgeCounts) {
	var mu sync.Mutex
	var running sync.WaitGroup
	began := time.Now()
	for i := range rate * int(surgeLength.Seconds()) {
		due := time.Duration(i) * time.Second / time.Duration(rate)
		time.Sleep(due - time.Since(began))
		if ctx.Err() != nil {
			break
		}
		running.Go(func() {
			ran, err := job(i)
			ended := time.Since(began)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err != nil && ran:
				counts.doubtful = append(counts.doubtful, i)
			case err != nil:
				counts.rejected++
			case ended >= surgeWarmUp && ended < surgeLength:
				counts.succeeded++
			}
		})
	}
	running.Wait()
	return counts
}
