package cli

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/syllecta/syllecta/internal/words"
)

const (
	// MeterEvery is the time between two lines of a meter in a file, and meterFrame that between two updates on a terminal.
	MeterEvery = 5 * time.Second
	meterFrame = 500 * time.Millisecond
)

// StartMeter shows the progress of long work on standard error, in a line that gets the time since the last one. On a terminal each
// line replaces the last one. The caller must call finish once, which removes the line.
func (t *Terminal) StartMeter(line func(since time.Duration) string) (finish func()) {
	every, format := MeterEvery, "%s\n"
	if IsTerminal(t.Err) {
		every, format = meterFrame, "\r\x1b[K%s"
	}
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		ticker := time.NewTicker(every)
		defer ticker.Stop()
		for {
			select {
			case <-stop:
				if format[0] == '\r' {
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

// Transfer counts the bytes that are written to it, and shows how many.
type Transfer struct {
	what   string // "saved"
	total  int64  // bytes; 0 if unknown
	then   string // what the program waits for after the transfer; "" for nothing
	moved  atomic.Int64
	took   time.Duration // until the last line before the transfer's end
	finish func()
}

// NewTransfer returns a transfer that shows nothing itself, for a caller that puts its Line into a meter. what is a verb such as "saved",
// total is in bytes or 0 if unknown, and then names what the program waits for after the last byte, if anything.
func NewTransfer(what string, total int64, then string) *Transfer {
	return &Transfer{what: what, total: total, then: then, finish: func() {}}
}

// StartTransfer is [NewTransfer] with a meter that shows the progress. The caller must call Finish once.
func (t *Terminal) StartTransfer(what string, total int64, then string) *Transfer {
	x, start := NewTransfer(what, total, then), time.Now()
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

// Line is, for instance, "saved 40 MB of 80 MB, 12 MB/s".
func (x *Transfer) Line(elapsed time.Duration) string {
	moved := x.moved.Load()
	of := ""
	if x.total > 0 && moved >= x.total && x.then != "" {
		return fmt.Sprintf("%s %s; %s, %s so far", x.what, words.Size(moved), x.then, (elapsed - x.took).Round(time.Second))
	}
	x.took = elapsed
	if x.total > 0 {
		of = " of " + words.Size(x.total)
	}
	perSecond := int64(float64(moved) / max(elapsed, time.Millisecond).Seconds())
	return x.what + " " + words.Size(moved) + of + ", " + words.Size(perSecond) + "/s"
}
