// Package wrapper packs a backup so that `snapshot save` of releases 55f02ef and 0.5.0 keeps it.
//
// Those commands decode each record of a backup, and discard a backup of a later feature level. They only verify the checksums of
// a section that does not belong to the state machine. So a wrapper is a snapshot file with these sections:
//
//   - the description of the backup;
//   - the whole backup, cut into records;
//   - a placeholder state of feature level 1, from which the commands take the figures that they print.
//
// The placeholder has no cluster id, so nodes of those releases refuse to restore it.
package wrapper

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/snapshot"
)

// section has the backup. It is the second section of a wrapper.
var section = snapshot.Section{ID: fsm.SectionForeign + 3, Version: 1}

const (
	// chunkBytes bounds a record of that section.
	chunkBytes = 256 << 10
	// maxHeadBytes bounds what Open reads to recognise a wrapper. Only a short description comes first.
	maxHeadBytes = 1 << 20
)

// Write adds a backup and its placeholder to w, which has the description. backup writes the backup, and returns its summary.
// Write does not close w.
func Write(w *snapshot.Writer, backup func(io.Writer) (fsm.Summary, error)) error {
	if err := w.Begin(section.ID, section.Version); err != nil {
		return err
	}
	summary, err := backup(chunkWriter{w})
	if err != nil {
		return err
	}
	return writePlaceholder(w, summary)
}

type chunkWriter struct{ w *snapshot.Writer }

func (c chunkWriter) Write(p []byte) (n int, err error) {
	for n < len(p) {
		end := min(n+chunkBytes, len(p))
		if err := c.w.Append(p[n:end]); err != nil {
			return n, err
		}
		n = end
	}
	return n, nil
}

// Open returns the backup in a wrapper. Any other input passes unchanged. The backup ends with io.EOF only after the whole wrapper
// was verified. Errors are those of r and of the package snapshot.
func Open(r io.Reader) (io.Reader, error) {
	head := &recorder{r: r}
	wrapped := seekBackup(io.LimitReader(head, maxHeadBytes)) != nil
	if head.err != nil {
		return nil, head.err
	}
	r = io.MultiReader(&head.read, r)
	if !wrapped {
		return r, nil
	}
	return &reader{from: seekBackup(r)}, nil // the same bytes give the same result
}

// seekBackup returns a reader that stands at the backup, or nil if r does not begin like a wrapper.
func seekBackup(r io.Reader) *snapshot.Reader {
	sr, err := snapshot.NewReader(r)
	if err != nil {
		return nil
	}
	if _, err := sr.Next(); err != nil {
		return nil
	}
	if second, err := sr.Next(); err != nil || second != section {
		return nil
	}
	return sr
}

// recorder keeps what was read from r, and the error of r.
type recorder struct {
	r    io.Reader
	read bytes.Buffer
	err  error
}

func (h *recorder) Read(p []byte) (int, error) {
	n, err := h.r.Read(p)
	h.read.Write(p[:n])
	if err != nil && !errors.Is(err, io.EOF) {
		h.err = fmt.Errorf("read a snapshot: %w", err)
	}
	return n, err
}

type reader struct {
	from    *snapshot.Reader
	pending []byte
	err     error // follows the bytes in pending
}

func (r *reader) Read(p []byte) (int, error) {
	for len(r.pending) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		if r.pending, r.err = r.from.Record(); errors.Is(r.err, io.EOF) {
			for r.err = nil; r.err == nil; {
				_, r.err = r.from.Next()
			}
		}
	}
	n := copy(p, r.pending)
	r.pending = r.pending[n:]
	return n, nil
}
