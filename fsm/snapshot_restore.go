package fsm

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/snapshot"
)

// Restore reads a machine from a portable snapshot, which is one file with the whole state. It returns the machine only
// after the whole snapshot is verified, so a bad snapshot never replaces anything.
//
// If Restore fails, its error wraps ErrMalformed, ErrUnsupported, or an error of package snapshot. One cause of
// ErrUnsupported is a snapshot whose feature level is higher than this build supports.
func Restore(cfg Config, r *snapshot.Reader) (_ *Machine, err error) {
	defer store.Catch(&err)
	m := New(cfg)
	s := sectionReader{m: m, takeLock: m.takeLock, takeRecord: func(b []byte) error {
		if !m.records.Import(b, m.clockMs) {
			return errRecordTwice
		}
		return nil
	}}
	if err := s.readAll(r); err != nil {
		return nil, fmt.Errorf("restore: %w", err)
	}
	m.rows.Commit()
	return m, nil
}

// importedBytes is how many bytes of rows Restore commits at a time.
const importedBytes = 256 << 10

var errRecordTwice = fmt.Errorf("%w: duplicate record", ErrMalformed)

// sectionReader decodes the sections of a snapshot. The sections for the state, tenants, keys, usage and members have a
// limited size, and are stored in the field m. There may be any number of locks and records, so they are passed to takeLock
// and takeRecord.
type sectionReader struct {
	m          *Machine
	takeLock   func(*store.Lock) error
	takeRecord func(b []byte) error
	verifyOnly bool // do not keep the usage of past days, the audit log or the events

	// A checkpoint is a snapshot that does not contain the rows of the store, because they are in separate files.
	checkpoint bool // the reader accepts a checkpoint
	rowsApart  bool // the snapshot that is being read is marked as a checkpoint

	lastEvent *Event

	states int                // the number of records read in the state section
	last   snapshot.SectionID // the current section
	record decoder            // the current record; reused, because a new decoder for each record would be allocated on the heap
}

// readAll reads a snapshot to its verified end.
func (s *sectionReader) readAll(r *snapshot.Reader) error {
	return s.eachSection(r, func(section snapshot.Section) error {
		return eachRecord(r, func(b []byte) error { return s.read(section, b) })
	})
}

// eachSection calls visit for every section of the state machine, and skips the sections numbered SectionForeign or higher.
// It returns an error if a required section is missing, or if the sections are out of order.
func (s *sectionReader) eachSection(r *snapshot.Reader, visit func(snapshot.Section) error) error {
	for {
		section, err := r.Next()
		if errors.Is(err, io.EOF) {
			return s.complete()
		}
		if err != nil {
			return err
		}
		if section.ID >= SectionForeign {
			continue
		}
		if err := s.begin(section); err != nil {
			return err
		}
		if err := visit(section); err != nil {
			return fmt.Errorf("section %d: %w", section.ID, err)
		}
	}
}

func eachRecord(r *snapshot.Reader, visit func(b []byte) error) error {
	for {
		b, err := r.Record()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := visit(b); err != nil {
			return err
		}
	}
}

func (s *sectionReader) begin(section snapshot.Section) error {
	switch {
	case section.ID < sectionState || section.ID > lastSection:
		return fmt.Errorf("%w: section %d", ErrUnsupported, section.ID)
	case !slices.Contains(sections[section.ID].versions, section.Version):
		return fmt.Errorf("%w: version %d of section %d", ErrUnsupported, section.Version, section.ID)
	case section.ID <= s.last, s.last < lastRequiredSection && section.ID != s.last+1:
		return fmt.Errorf("%w: section %d after section %d", ErrMalformed, section.ID, s.last)
	case section.ID != sectionState && !s.m.directory.HasLevel(uint32(section.Version)):
		return fmt.Errorf("%w: version %d of section %d is above the feature level", ErrMalformed, section.Version, section.ID)
	}
	if section.ID == sectionPlans {
		// Drop the built-in plans of the new machine, because the snapshot includes them too.
		s.m.directory.plans = nil
	}
	s.last = section.ID
	return nil
}

func (s *sectionReader) complete() error {
	if s.states != 1 || s.last < lastRequiredSection {
		return fmt.Errorf("%w: ends after section %d", ErrMalformed, s.last)
	}
	for _, t := range s.m.directory.tenants {
		if !s.m.directory.hasPlan(t.Plan) {
			return fmt.Errorf("%w: tenant with an unknown plan", ErrMalformed)
		}
	}
	return nil
}

// read decodes one record of a section.
func (s *sectionReader) read(section snapshot.Section, b []byte) error {
	if s.m.rows.PendingBytes() >= importedBytes {
		s.m.rows.Commit()
	}
	s.record = decoder{b: b, version: section.Version}
	return sections[section.ID].read(s, &s.record)
}
