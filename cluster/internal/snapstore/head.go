package snapstore

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"os"
	"path/filepath"
	"reflect"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/snapshot"
)

const (
	// SectionRaft is the first section of a snapshot's state.bin, and holds a copy of raft's metadata. The copy is needed
	// because raft stores the metadata in meta.json without a checksum, so a damaged index or configuration would go
	// unnoticed.
	SectionRaft = fsm.SectionForeign
	// sectionFiles follows SectionRaft in a checkpoint, which is a snapshot that keeps results and events in separate files.
	// Each record of the section describes one of those files in JSON. Its number skips SectionForeign + 1, which backups
	// use.
	sectionFiles   = fsm.SectionForeign + 2
	sectionVersion = 1
)

// Meta is the content of SectionRaft.
type Meta struct {
	Index, Term        uint64
	Configuration      raft.Configuration
	ConfigurationIndex uint64
	// Restored says that the state comes from an operator's backup and not from the log.
	Restored bool `json:",omitempty"`
}

// head holds the sections of a state.bin that come before the state.
type head struct {
	Meta
	files listing // nil in a portable snapshot, which has the whole state in state.bin
}

func (h head) write(dst io.Writer) (*snapshot.Writer, error) {
	w, err := snapshot.NewWriter(dst)
	if err == nil {
		err = writeSection(w, SectionRaft, h.Meta)
	}
	if err == nil && h.files != nil {
		err = writeSection(w, sectionFiles, h.files...)
	}
	return w, err
}

func writeSection[T any](w *snapshot.Writer, id snapshot.SectionID, records ...T) error {
	if err := w.Begin(id, sectionVersion); err != nil {
		return err
	}
	for _, record := range records {
		b, err := json.Marshal(record)
		if err != nil {
			return err
		}
		if err := w.Append(b); err != nil {
			return err
		}
	}
	return nil
}

// readHead reads the head of a state.bin, and returns the reader of the rest.
func readHead(src io.Reader) (h head, r *snapshot.Reader, err error) {
	if r, err = snapshot.NewReader(src); err != nil {
		return h, nil, err
	}
	section, err := r.Next()
	if err != nil {
		return h, nil, err
	}
	if section.ID != SectionRaft || section.Version != sectionVersion {
		return h, nil, fmt.Errorf("%w: found section %d version %d instead of the raft section",
			snapshot.ErrCorrupt, section.ID, section.Version)
	}
	b, err := r.Record()
	if err != nil {
		return h, nil, err
	}
	if err := json.Unmarshal(b, &h.Meta); err != nil {
		return h, nil, fmt.Errorf("raft section: %w", err)
	}
	section, err = r.Next()
	switch {
	case errors.Is(err, io.EOF), err == nil && section.ID != sectionFiles:
		return h, r, nil
	case err != nil:
		return h, nil, err
	case section.Version != sectionVersion:
		return h, nil, fmt.Errorf("%w: version %d of section %d", fsm.ErrUnsupported, section.Version, section.ID)
	}
	h.files, err = readListing(r)
	return h, r, err
}

// verifyState verifies a state.bin to its end, and returns its head.
func verifyState(src io.Reader) (head, error) {
	h, r, err := readHead(src)
	if err != nil {
		return h, err
	}
	for err == nil {
		_, err = r.Next()
	}
	if !errors.Is(err, io.EOF) {
		return h, err
	}
	return h, nil
}

// peek reads only the head of the snapshot in a directory, and the size of its state.bin.
func peek(path string) (h head, size int64, err error) {
	f, err := os.Open(filepath.Join(path, StateFile))
	if err != nil {
		return h, 0, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return h, 0, err
	}
	h, _, err = readHead(f)
	return h, info.Size(), err
}

// outerMeta is the content of meta.json.
type outerMeta struct {
	raft.SnapshotMeta
	CRC []byte
}

func readOuterMeta(path string) (m outerMeta, err error) {
	raw, err := os.ReadFile(filepath.Join(path, metaFile))
	if err != nil {
		return m, err
	}
	if err := json.Unmarshal(raw, &m); err != nil {
		return m, fmt.Errorf("%s: %w", metaFile, err)
	}
	return m, nil
}

// check verifies a snapshot, and compares the metadata in its state.bin with raft's meta.json. It does not verify the
// content of the table files of a checkpoint.
func (s *Store) check(path string) (inside head, err error) {
	outside, err := readOuterMeta(path)
	if err != nil {
		return inside, err
	}
	f, err := os.Open(filepath.Join(path, StateFile))
	if err != nil {
		return inside, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return inside, err
	}

	crc := crc64.New(crc64.MakeTable(crc64.ECMA)) // the checksum that raft.FileSnapshotStore uses
	ahead := readAhead(io.TeeReader(f, crc))
	metered := s.meter("verifying a snapshot", ahead, info.Size())
	defer metered.end()
	inside, err = verifyState(metered)
	if err := errors.Join(err, ahead.Close()); err != nil {
		return inside, err
	}

	want := Meta{outside.Index, outside.Term, outside.Configuration, outside.ConfigurationIndex, inside.Restored}
	sameMeta := reflect.DeepEqual(inside.Meta, want) && outside.ID == filepath.Base(path) && outside.Version == 1
	sameBytes := outside.Size == info.Size() && bytes.Equal(outside.CRC, crc.Sum(nil))
	if !sameMeta || !sameBytes {
		return inside, errors.New("meta.json does not match state.bin")
	}
	return inside, inside.files.check(filepath.Join(path, rowsDir))
}
