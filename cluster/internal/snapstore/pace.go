package snapstore

import (
	"context"
	"io"
	"os"
	"time"
)

const (
	// pacedBytes is how much of a snapshot is written at a time.
	pacedBytes = 2 << 20
	// pacedRest is how long the writer rests after each piece, as a multiple of the time that writing took.
	// pacedRestMost is the longest rest.
	pacedRest     = 9
	pacedRestMost = 100 * time.Millisecond
)

// pacedWriter writes a snapshot slowly in the background. A node with millions of records writes gigabytes. At full
// speed that would occupy a processor and fill the page cache, and the kernel would write those pages before the next
// fsync of the log (ext4 in its ordered mode does). So the writer sends each piece to the disk at once, and then rests.
type pacedWriter struct {
	dst   io.Writer
	file  *os.File // what dst writes to; nil if that is no file
	ctx   context.Context
	hurry func() bool // reports whether others wait for the snapshot; nil if never
	begun time.Time   // when the piece at hand was begun
	piece int64       // bytes of it
	done  int64       // bytes before it
}

// Pace slows down the writing of a snapshot. The writer does not rest while Hurry returns true, and fails after Ctx has ended.
type Pace struct {
	Ctx   context.Context
	Hurry func() bool
}

// writer returns a paced writer into dst, which writes to the file at path.
func (p *Pace) writer(dst io.Writer, path string) *pacedWriter {
	w := &pacedWriter{dst: dst, ctx: p.Ctx, hurry: p.Hurry, begun: time.Now()}
	w.file, _ = os.Open(path) // without the file the kernel chooses when to write out, which is slower for others, and as right
	return w
}

// Write implements io.Writer.
func (w *pacedWriter) Write(p []byte) (int, error) {
	n, err := w.dst.Write(p)
	w.piece += int64(n)
	if err != nil || w.piece < pacedBytes {
		return n, err
	}
	return n, w.rest()
}

// rest sends the piece to the disk and pauses.
func (w *pacedWriter) rest() error {
	if w.file != nil {
		writeOut(w.file, w.done, w.piece)
	}
	w.done, w.piece = w.done+w.piece, 0
	if w.hurry != nil && w.hurry() {
		w.begun = time.Now()
		return w.ctx.Err()
	}
	pause := time.NewTimer(min(pacedRest*time.Since(w.begun), pacedRestMost))
	defer pause.Stop()
	select {
	case <-pause.C:
		w.begun = time.Now()
		return nil
	case <-w.ctx.Done():
		return w.ctx.Err()
	}
}

// close releases the writer's file and returns how much was written.
func (w *pacedWriter) close() int64 {
	if w.file != nil {
		_ = w.file.Close() // it was only read from
	}
	return w.done + w.piece
}
