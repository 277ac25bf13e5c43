package legacy

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/snapshot"
)

// Reader converts a snapshot or a backup that the old release (see Release) has written. It converts while it reads, one
// block at a time. Any other input passes unchanged. A converted file gets its end marker only after the whole input was
// verified.
type Reader struct {
	input   io.Reader
	started bool
	err     error // Read returns it when the buffer `pending` is empty

	from    *snapshot.Reader // nil unless the input is converted
	to      *snapshot.Writer // writes to the buffer `pending`
	pending bytes.Buffer
	section snapshot.SectionID // the section that is being read; 0 between sections
	last    snapshot.SectionID // the latest section begun, among those that belong to the state machine
	record  record
	state   converter
}

// NewReader returns a Reader of r. Its errors are those of r and of the package snapshot, or wrap fsm.ErrMalformed.
func NewReader(r io.Reader) *Reader { return &Reader{input: &stickyReader{r: r}} }

// Converted reports whether the input comes from the old release. It is valid after the first Read.
func (r *Reader) Converted() bool { return r.from != nil }

// Read implements io.Reader.
func (r *Reader) Read(p []byte) (int, error) {
	if !r.started {
		r.started = true
		r.err = r.start()
	}
	if !r.Converted() && r.err == nil {
		return r.input.Read(p)
	}
	for r.pending.Len() == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.err = r.step()
	}
	return r.pending.Read(p)
}

func (r *Reader) start() (err error) {
	var head bytes.Buffer
	old := IsSnapshot(io.TeeReader(r.input, &head))
	r.input = io.MultiReader(&head, r.input)
	if !old {
		return nil
	}
	r.state = newConverter()
	if r.from, err = snapshot.NewReader(r.input); err != nil {
		return err
	}
	r.to, err = snapshot.NewWriter(&r.pending)
	return err
}

// step converts a record or begins a section. It returns io.EOF when the output is complete.
func (r *Reader) step() error {
	if r.section == 0 {
		return r.nextSection()
	}
	b, err := r.from.Record()
	if errors.Is(err, io.EOF) {
		return r.endSection()
	}
	if err != nil {
		return err
	}
	r.record = record{rest: b, out: r.record.out[:0]}
	r.state.convert(r.section, &r.record)
	switch {
	case len(b) == 0 || r.record.bad || len(r.record.rest) > 0 || len(r.record.out) > snapshot.MaxRecordBytes:
		return malformed("a record of section %d", r.section)
	case len(r.record.out) == 0:
		return nil
	}
	return r.to.Append(r.record.out)
}

func (r *Reader) nextSection() error {
	s, err := r.from.Next()
	if errors.Is(err, io.EOF) {
		return r.finish()
	}
	if err != nil {
		return err
	}
	r.section = s.ID
	if s.ID >= fsm.SectionForeign {
		return r.to.Begin(s.ID, s.Version)
	}
	if s.ID == sectionState {
		r.state.form = s.Version
	}
	versions := forms[r.state.form]
	isNext := s.ID == r.last+1 && int(s.ID) <= len(versions)
	if !isNext || s.Version != versions[r.last] {
		return malformed("version %d of section %d after section %d", s.Version, s.ID, r.last)
	}
	r.last = s.ID
	return r.to.Begin(s.ID, 1)
}

func (r *Reader) endSection() error {
	for _, b := range r.state.added(r.section) {
		if err := r.to.Append(b); err != nil {
			return err
		}
	}
	r.section = 0
	return nil
}

// finish adds the sections that the old format does not have.
func (r *Reader) finish() error {
	if int(r.last) != len(forms[r.state.form]) {
		return malformed("it ends after section %d", r.last)
	}
	for id := r.last + 1; id <= sectionLinks; id++ {
		r.section = id
		if err := errors.Join(r.to.Begin(id, 1), r.endSection()); err != nil {
			return err
		}
	}
	if err := r.to.Close(); err != nil {
		return err
	}
	return io.EOF
}

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: snapshot of release %s: %s", fsm.ErrMalformed, Release, fmt.Sprintf(format, args...))
}

// stickyReader returns its first error again on every later Read. Reader first passes its input to IsSnapshot, which ignores
// read errors. Without stickyReader, the caller of Reader.Read could miss an error that occurred during IsSnapshot.
type stickyReader struct {
	r   io.Reader
	err error
}

func (s *stickyReader) Read(p []byte) (n int, _ error) {
	if s.err == nil {
		n, s.err = s.r.Read(p)
	}
	return n, s.err
}
