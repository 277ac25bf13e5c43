package pipeline

import "sync"

const (
	bufferBytes    = 1 << 10
	maxBufferBytes = 64 << 10 // larger buffers are not reused
)

// buffer holds the body of a response while it is built.
type buffer struct{ b []byte }

var buffers = sync.Pool{New: func() any { return &buffer{b: make([]byte, 0, bufferBytes)} }}

func getBuffer() *buffer { return buffers.Get().(*buffer) }

func (b *buffer) free() {
	if cap(b.b) <= maxBufferBytes {
		b.b = b.b[:0]
		buffers.Put(b)
	}
}
