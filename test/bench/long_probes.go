package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"
)

// longProbePause is the pause between two measurements of a probe. A stall that begins during the pause is measured too
// short, but by no more than this time.
const longProbePause = 10 * time.Millisecond

// longSeconds holds three maxima for each second of a run: the longest wait for a job, the longest stall of the machine, and
// the longest disk flush. Comparing them shows whether the machine caused a long wait.
type longSeconds struct {
	began time.Time
	peaks []longPeaks
}

type longPeaks struct{ wait, stall, flush longPeak }

// longPeak is the longest of some durations. It is safe for concurrent use.
type longPeak struct{ atomic.Int64 }

func (p *longPeak) raise(d time.Duration) {
	for {
		was := p.Load()
		if int64(d) <= was || p.CompareAndSwap(was, int64(d)) {
			return
		}
	}
}

func (p *longPeak) ms() float64 {
	return milliseconds(time.Duration(p.Load()).Round(10 * time.Microsecond))
}

func (s longSeconds) at(t time.Time) *longPeaks {
	return &s.peaks[min(int(t.Sub(s.began)/time.Second), len(s.peaks)-1)]
}

func (s longSeconds) describe(row *longRow) {
	for i := row.From; i < row.To; i++ {
		p := &s.peaks[i]
		second := longSecond{i, p.wait.ms(), p.stall.ms(), p.flush.ms()}
		row.StallMs = max(row.StallMs, second.StallMs)
		row.FlushMs = max(row.FlushMs, second.FlushMs)
		row.Seconds = append(row.Seconds, second)
	}
}

// probeStalls records how late a sleeping goroutine wakes. A delay means that the machine stood still, or had no free core.
func (s longSeconds) probeStalls(ctx context.Context) {
	for ctx.Err() == nil {
		began := time.Now()
		time.Sleep(longProbePause)
		s.at(began).stall.raise(time.Since(began) - longProbePause)
	}
}

// probeFlushes notes how long it takes to overwrite a block of a file in dir durably, as a node does with its log.
func (s longSeconds) probeFlushes(ctx context.Context, dir string) error {
	file, err := os.Create(filepath.Join(dir, "flush-probe"))
	if err != nil {
		return fmt.Errorf("probing the disk: %w", err)
	}
	defer file.Close()
	for block := make([]byte, syncBytes); ctx.Err() == nil; time.Sleep(longProbePause) {
		began := time.Now()
		if _, err = file.WriteAt(block, 0); err == nil {
			err = syscall.Fdatasync(int(file.Fd()))
		}
		if err != nil {
			return fmt.Errorf("probing the disk: %w", err)
		}
		s.at(began).flush.raise(time.Since(began))
	}
	return nil
}
