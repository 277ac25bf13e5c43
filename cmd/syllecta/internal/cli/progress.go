package cli

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/syllecta/syllecta/internal/words"
)

const (
	// MeterEvery is the time between two progress lines if standard error is not a terminal.
	MeterEvery = 5 * time.Second
	// meterFrame is the time between two updates of the progress line on a terminal.
	meterFrame = 500 * time.Millisecond
)

// StartMeter starts a meter, which shows the progress of a long operation on standard error. A new goroutine calls the
// function `line` at intervals, passes it the length of the interval, and prints the text that it returns. On a terminal each
// line replaces the previous one.
//
// The caller must call `finish` once. That function waits until the goroutine has ended. On a terminal, the goroutine first
// erases the progress line.
func (t *Terminal) StartMeter(line func(since time.Duration) string) (finish func()) {
	every := MeterEvery
	format := "%s\n"
	onTerminal := IsTerminal(t.Err)
	if onTerminal {
		every = meterFrame
		format = "\r\x1b[K%s"
	}
	stop := make(chan struct{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		ticker := time.NewTicker(every)
		defer ticker.Stop()
		for {
			select {
			case <-stop:
				if onTerminal {
					fmt.Fprintf(t.Err, format, "")
				}
				return
			case <-ticker.C:
				fmt.Fprintf(t.Err, format, line(every))
			}
		}
	}()
	return func() {
		close(stop)
		<-done
	}
}

// Transfer counts the bytes that are written to it, and reports them as progress.
//
// The count is atomic, so any goroutine may read or change it. But the method Line writes a field that is not atomic, so only
// the goroutine that shows the progress may call Line.
type Transfer struct {
	what   string // a verb such as "saved"
	total  int64  // bytes; 0 if unknown
	then   string // the step that the program waits for after the transfer, or ""
	moved  atomic.Int64
	took   time.Duration // the elapsed time at the last call of Line during the transfer
	finish func()
}

// NewTransfer returns a transfer that prints nothing. It is for a caller that has started its own meter, and calls Line from
// there.
//
// The parameter `what` is a verb such as "saved". `total` is in bytes, or 0 if unknown. `then` names the step that the
// program waits for after the last byte, or is empty.
func NewTransfer(what string, total int64, then string) *Transfer {
	return &Transfer{what: what, total: total, then: then, finish: func() {}}
}

// StartTransfer is [NewTransfer] with a meter that shows the progress. The caller must call Finish once.
func (t *Terminal) StartTransfer(what string, total int64, then string) *Transfer {
	x := NewTransfer(what, total, then)
	start := time.Now()
	x.finish = t.StartMeter(func(time.Duration) string { return x.Line(time.Since(start)) })
	return x
}

// Finish ends the meter.
func (x *Transfer) Finish() { x.finish() }

// Bytes returns the count so far.
func (x *Transfer) Bytes() int64 { return x.moved.Load() }

// Add counts more bytes.
func (x *Transfer) Add(bytes int64) { x.moved.Add(bytes) }

// Set replaces the count.
func (x *Transfer) Set(bytes int64) { x.moved.Store(bytes) }

// Write counts the bytes of p.
func (x *Transfer) Write(p []byte) (int, error) {
	x.moved.Add(int64(len(p)))
	return len(p), nil
}

// Line describes the progress, as in "saved 40 MB of 80 MB, 12 MB/s". After the last byte, it says how long the program has
// waited for the following step, if there is one.
func (x *Transfer) Line(elapsed time.Duration) string {
	moved := x.moved.Load()
	if x.total > 0 && moved >= x.total && x.then != "" {
		waited := (elapsed - x.took).Round(time.Second)
		return fmt.Sprintf("%s %s; %s, %s so far", x.what, words.Size(moved), x.then, waited)
	}

	x.took = elapsed
	of := ""
	if x.total > 0 {
		of = " of " + words.Size(x.total)
	}
	perSecond := int64(float64(moved) / max(elapsed, time.Millisecond).Seconds())
	return x.what + " " + words.Size(moved) + of + ", " + words.Size(perSecond) + "/s"
}
