package autobackup

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
)

// smallUploadBytes is the amount of memory that an upload may always use, so that a node that is short of memory still makes
// backups.
const smallUploadBytes = 16 << 20

// ErrYields means that a backup was aborted, because the node needs the memory or the disk space for claims.
var ErrYields = errors.New("the backup was aborted to leave memory or disk space for requests")

// write sends the output of writePlain to w. If so configured, it compresses and encrypts on the way, so that no unencrypted
// byte reaches the directory or bucket.
func (s *Series) write(ctx context.Context, w io.Writer, writePlain func(io.Writer) error) error {
	w, err := s.yielding(w)
	if err != nil {
		return err
	}
	return writeThrough(ContextWriter(ctx, w), s.cfg.Encrypt, func(w io.Writer) error {
		if !s.cfg.Compress {
			return writePlain(w)
		}
		return writeThrough(w, compressBackup, writePlain)
	})
}

// writeThrough wraps w with the function `layer`, passes the wrapper to the function `write`, and then closes the wrapper.
// If `layer` is nil, `write` gets w itself.
func writeThrough(w io.Writer, layer func(io.Writer) (io.WriteCloser, error), write func(io.Writer) error) error {
	if layer == nil {
		return write(w)
	}
	inner, err := layer(w)
	if err != nil {
		return err
	}
	if err := write(inner); err != nil {
		return err
	}
	return inner.Close()
}

// compressBackup returns a zstd writer that starts no goroutine and has a small window. That leaves the other cores and the
// memory free for requests. The option WithAllLitEntropyCompression also shrinks text that has no repetitions, such as
// base64.
func compressBackup(w io.Writer) (io.WriteCloser, error) {
	return zstd.NewWriter(w, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20), zstd.WithAllLitEntropyCompression(true))
}

// yielding wraps w in a writer that fails when the node needs the backup's memory or disk space for claims.
func (s *Series) yielding(w io.Writer) (io.Writer, error) {
	if upload, ok := w.(BackupUpload); ok {
		need := upload.Expect(s.node.EstimateBackupBytes(), s.reportWait)
		if need > smallUploadBytes {
			if err := s.node.CheckMemory(need); err != nil {
				return nil, fmt.Errorf("%w: %v", ErrYields, err)
			}
		}
	}

	onDataDisk := !s.uploads && s.node.OnDataDisk(s.cfg.Dir)
	before, _ := s.node.Shortage()
	// A backup is normally aborted when the node runs short of memory or disk space. But if the last backup was aborted for
	// that reason, this one may finish despite a shortage. Otherwise a cluster whose free disk space is near the minimum
	// would never get a backup.
	mayYield := !s.yielded
	s.yielded = false

	checkSpace := func(bytes int64) error {
		// A backup reads a view of the state from the moment when it began. As long as that view is open, the node cannot
		// free the data that was deleted since then. So a shortage that began or got worse during the backup may be the
		// backup's fault, and aborts it. A shortage that existed before has another cause.
		if now, cause := s.node.Shortage(); now > before && mayYield {
			s.yielded = true
			return fmt.Errorf("%w: %w", ErrYields, cause)
		}
		if onDataDisk {
			return s.node.CheckDataDisk(bytes)
		}
		return nil
	}
	return &spaceCheckedWriter{w: w, checkSpace: checkSpace}, nil
}

// ContextWriter wraps w in a writer that fails after ctx has ended.
func ContextWriter(ctx context.Context, w io.Writer) io.Writer { return &contextWriter{ctx, w} }

type contextWriter struct {
	ctx context.Context
	w   io.Writer
}

func (c *contextWriter) Write(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.w.Write(p)
}

// ContextReader wraps r in a reader that fails after ctx has ended.
func ContextReader(ctx context.Context, r io.Reader) io.Reader { return &contextReader{ctx, r} }

type contextReader struct {
	ctx context.Context
	r   io.Reader
}

func (c *contextReader) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.r.Read(p)
}
