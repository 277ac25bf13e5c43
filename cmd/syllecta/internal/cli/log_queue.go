package cli

import (
	"bytes"
	"io"
	"log/slog"
	"sync"
	"time"
)

const (
	// logPatience is how long a goroutine waits for its line to be written. It is a tenth of raft's heartbeat timeout.
	logPatience = 25 * time.Millisecond
	// maxQueuedLogBytes is enough for about 20,000 lines.
	maxQueuedLogBytes = 4 << 20
	// logFlushTimeout is how long a process that exits waits for its queued lines to be written.
	logFlushTimeout = 5 * time.Second
)

// logQueue keeps a log that blocks, such as a full pipe or a file on a stalled disk, from blocking the goroutines that log.
//
// Normally, Write returns when the line is written, so a crash loses no line. If a line takes longer than logPatience, the
// queue is behind: until it is empty again, Write only adds lines to it. While the queue is full, new lines are dropped.
//
// One goroutine runs drain while the queue has lines. An empty queue has no goroutine, and needs no closing.
type logQueue struct {
	out io.Writer
	// reportDropped is called when the queue has space again after it has dropped lines. It may call Write.
	reportDropped func(lines int)

	mu      sync.Mutex
	lines   [][]byte      // the first one is being written
	bytes   int           // of lines
	drained chan struct{} // is closed when drain ends; nil while drain is not running
	behind  bool
	dropped int // lines that have not been reported yet
}

// Write implements io.Writer for one line. It never fails, because a log has no place to report its own errors.
func (q *logQueue) Write(line []byte) (int, error) {
	drained := q.add(line)
	if drained == nil {
		return len(line), nil
	}
	select {
	case <-drained:
	case <-time.After(logPatience):
		q.fallBehind(drained)
	}
	return len(line), nil
}

// add queues or drops a line. It returns the channel to wait for, or nil if the caller should not wait.
func (q *logQueue) add(line []byte) <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes >= maxQueuedLogBytes {
		q.dropped++
		return nil
	}
	q.lines = append(q.lines, bytes.Clone(line))
	q.bytes += len(line)
	if q.drained == nil {
		q.drained = make(chan struct{})
		go q.drain(q.lines[0])
	}
	if q.behind {
		return nil
	}
	return q.drained
}

// fallBehind stops further waits, unless the queue has been drained since the caller's wait began.
func (q *logQueue) fallBehind(awaited <-chan struct{}) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.drained == awaited {
		q.behind = true
	}
}

// drain writes the queued lines, beginning with the given first one, until none is left.
func (q *logQueue) drain(line []byte) {
	for more := true; more; line, more = q.advance() {
		_, _ = q.out.Write(line)
		if dropped := q.takeDropped(); dropped > 0 {
			q.reportDropped(dropped)
		}
	}
}

// takeDropped returns how many lines to report as dropped. It waits until the queue is half empty, so that the report itself
// fits, and a log that stays slow does not fill up with reports.
func (q *logQueue) takeDropped() (dropped int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	waitingBytes := q.bytes - len(q.lines[0])
	if q.dropped == 0 || waitingBytes > maxQueuedLogBytes/2 {
		return 0
	}
	q.behind = true // drain must not wait for its own report
	dropped = q.dropped
	q.dropped = 0
	return dropped
}

// advance removes the line that was written, and returns the next one.
func (q *logQueue) advance() (line []byte, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.bytes -= len(q.lines[0])
	q.lines[0] = nil
	q.lines = q.lines[1:]
	if len(q.lines) > 0 {
		return q.lines[0], true
	}
	close(q.drained)
	q.drained = nil
	q.behind = false
	return nil, false
}

// flush waits until the queue is empty, for at most logFlushTimeout.
func (q *logQueue) flush() {
	q.mu.Lock()
	drained := q.drained
	q.mu.Unlock()
	if drained == nil {
		return
	}
	select {
	case <-drained:
	case <-time.After(logFlushTimeout):
	}
}

// queuedHandler is a handler that writes to a queue.
type queuedHandler struct {
	slog.Handler
	queue *logQueue
}

// FlushLog waits a limited time until the queued lines of a logger are written. It does nothing unless log is the very logger
// that [Terminal.NewServiceLogger] has returned.
func FlushLog(log *slog.Logger) {
	if h, ok := log.Handler().(queuedHandler); ok {
		h.queue.flush()
	}
}
