package redis

import (
	"context"
	"time"
)

const (
	// A connection's buffer starts at readBytes, and doubles up to pipelineBytes whenever a read fills it. It grows to largeBytes
	// only for a single command that does not fit.
	readBytes     = 2 << 10
	pipelineBytes = 16 << 10
	// largeBytes is enough for any command. The commands of lock libraries fit in pipelineBytes, so few large buffers are needed.
	largeBytes      = (maxArguments + 1) * maxArgumentBytes
	maxLargeBuffers = 128
)

// largeBufferSlots is a semaphore that limits how many large buffers the connections of one listener have in total. A
// connection takes a slot by sending to the channel.
type largeBufferSlots chan struct{}

// input holds the bytes that a connection has read and not served yet. Only the connection's goroutine uses it. An input
// holds a slot for a large buffer if and only if cap(b) is largeBytes.
type input struct {
	b     []byte
	slots largeBufferSlots
}

func (in *input) large() bool { return cap(in.b) == largeBytes }

// resize moves the bytes to a new buffer, and frees the slot if the old buffer was large. Before resizing to largeBytes, the
// caller must take a slot.
func (in *input) resize(size int) {
	if in.large() {
		<-in.slots
	}
	in.b = append(make([]byte, 0, size), in.b...)
}

// keep drops all bytes except those in the parameter `rest`, and sizes the buffer for the next read. It returns false if it
// needs a large buffer but gets no slot before the deadline passes or ctx ends.
func (in *input) keep(ctx context.Context, rest []byte, deadline time.Time) bool {
	filled := len(in.b) == cap(in.b)
	in.b = in.b[:copy(in.b, rest)]
	switch {
	case in.large():
		if len(in.b) < pipelineBytes {
			in.resize(pipelineBytes)
		}
	case len(in.b) == pipelineBytes:
		select {
		case in.slots <- struct{}{}:
			in.resize(largeBytes)
		case <-time.After(time.Until(deadline)):
			return false
		case <-ctx.Done():
			return false
		}
	case filled && cap(in.b) < pipelineBytes:
		in.resize(2 * cap(in.b))
	}
	return true
}

// close drops the buffer, and frees its slot if it has one.
func (in *input) close() {
	in.b = in.b[:0]
	in.resize(0)
}
