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

// pacedWriter writes a snapshot slowly in the background. A node with millions of records writes gigabytes. At full speed,
// that would occupy a CPU and fill the page cache. The next fsync of the Raft log could then have to wait until the kernel
// has written all those pages, as it does on ext4 in ordered mode. So the writer sends each piece to the disk at once, and
// then pauses.
type pacedWriter struct {
	dst   io.Writer
	file  *os.File // the file behind dst; may be nil
	ctx   context.Context
	hurry func() bool // reports whether to skip the pause, because the snapshot is awaited; may be nil
	begun time.Time   // when the current piece began
	piece int64       // the bytes of the current piece
	done  int64       // the bytes of all earlier pieces
}

// Pace slows down the writing of a snapshot by pausing after each piece. The writer skips the pauses while Hurry returns
// true, and fails after Ctx has ended.
type Pace struct {
	Ctx   context.Context
	Hurry func() bool
}

// writer returns a pacedWriter that writes to dst. The parameter path names the file in which the bytes written to dst end
// up.
func (p *Pace) writer(dst io.Writer, path string) *pacedWriter {
	w := &pacedWriter{dst: dst, ctx: p.Ctx, hurry: p.Hurry, begun: time.Now()}
	// Ignore the error. Without the open file, the writer cannot send each piece to the disk, and the kernel chooses when to
	// write the pages. The snapshot is still correct, but writes to the Raft log may be delayed.
	w.file, _ = os.Open(path)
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
	w.done += w.piece
	w.piece = 0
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
