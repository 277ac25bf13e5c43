package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

var (
	errClosed          = errors.New("snapshot: the writer is closed")
	errAppendNoSection = errors.New("snapshot: Append before Begin")
)

// Writer writes a snapshot. It is not safe for concurrent use.
//
// After an error, every call returns that error. Without a successful Close there is no end marker, so every reader
// refuses the file.
type Writer struct {
	dst io.Writer
	err error // the first error

	closed  bool
	open    bool // a section is open
	section Section
	// used says, for each section id, whether Begin was already called with that id.
	used [1 << 8]bool

	sum            uint32 // the running checksum
	blocks         uint64 // the number of blocks written
	records        uint64 // the number of records in the sections that have ended
	sectionRecords uint64 // the number of records in the current section

	targetBytes int // the payload size at which a block ends
	// block holds the current block: space for its header, followed by the payload. The method flush writes the block to dst
	// with a single call.
	block []byte
}

// NewWriter writes the file header to w. Writer writes about 256 KiB at a time, so w needs no buffer. The caller must
// flush and sync w after [Writer.Close].
func NewWriter(w io.Writer) (*Writer, error) {
	sw := &Writer{
		dst:         w,
		targetBytes: blockTargetBytes,
		block:       make([]byte, blockHeaderBytes, blockHeaderBytes+blockTargetBytes+checksumBytes),
	}
	var header [fileHeaderBytes]byte
	sw.sum = putFileHeader(header[:], FormatVersion)
	if err := sw.write(header[:]); err != nil {
		return nil, err
	}
	return sw, nil
}

// Begin ends the current section and starts a new one. Each id may occur once. A section may be empty.
func (w *Writer) Begin(id SectionID, version uint16) error {
	if err := w.usable(); err != nil {
		return err
	}
	if w.used[id] {
		return w.fail(fmt.Errorf("snapshot: section %d begun twice", id))
	}
	if err := w.endSection(); err != nil {
		return err
	}
	w.used[id] = true
	w.open = true
	w.section = Section{ID: id, Version: version}
	return w.flush(kindBegin, w.section)
}

// Append adds a record of at most [MaxRecordBytes] bytes to the current section. It copies the record, so the caller may
// reuse the slice afterwards.
func (w *Writer) Append(record []byte) error {
	if err := w.usable(); err != nil {
		return err
	}
	if !w.open {
		return w.fail(errAppendNoSection)
	}
	if len(record) > MaxRecordBytes {
		return w.fail(fmt.Errorf("snapshot: record %d of section %d has %d bytes, more than the %d allowed",
			w.sectionRecords, w.section.ID, len(record), MaxRecordBytes))
	}
	need := recordPrefixBytes + len(record)
	if w.payloadBytes() > 0 && w.payloadBytes()+need > w.targetBytes {
		if err := w.flush(kindRecords, w.section); err != nil {
			return err
		}
	}
	w.block = slices.Grow(w.block, need+checksumBytes)
	w.block = binary.LittleEndian.AppendUint32(w.block, uint32(len(record)))
	w.block = append(w.block, record...)
	w.sectionRecords++
	return nil
}

// Close ends the last section and writes the end marker. The snapshot is complete only if Close returns nil. Close does not
// close the underlying writer. A second call returns the same result as the first.
func (w *Writer) Close() error {
	if w.closed || w.err != nil {
		return w.err
	}
	if err := w.endSection(); err != nil {
		return err
	}
	w.closed = true
	w.block = binary.LittleEndian.AppendUint64(w.block, w.blocks)
	w.block = binary.LittleEndian.AppendUint64(w.block, w.records)
	return w.flush(kindFinish, Section{})
}

func (w *Writer) usable() error {
	if w.err == nil && w.closed {
		return errClosed
	}
	return w.err
}

// endSection writes the remaining records and the section's end. Without an open section it does nothing.
func (w *Writer) endSection() error {
	if !w.open {
		return nil
	}
	if w.payloadBytes() > 0 {
		if err := w.flush(kindRecords, w.section); err != nil {
			return err
		}
	}
	w.open = false
	w.block = binary.LittleEndian.AppendUint64(w.block, w.sectionRecords)
	w.records += w.sectionRecords
	w.sectionRecords = 0
	return w.flush(kindEnd, w.section)
}

func (w *Writer) payloadBytes() int { return len(w.block) - blockHeaderBytes }

// flush writes the current block, with the given kind in its header. Then it starts an empty block.
func (w *Writer) flush(kind blockKind, section Section) error {
	header := blockHeader{kind: kind, section: section, length: uint32(w.payloadBytes()), sequence: w.blocks}
	w.sum = header.put(w.block, w.sum)
	block := append(w.block, make([]byte, checksumBytes)...)
	w.sum = putChecksum(block[blockHeaderBytes:], w.sum)
	w.blocks++
	w.block = block[:blockHeaderBytes]
	return w.write(block)
}

func (w *Writer) write(p []byte) error {
	n, err := w.dst.Write(p)
	if err == nil && n != len(p) {
		err = io.ErrShortWrite
	}
	if err != nil {
		return w.fail(fmt.Errorf("snapshot: write: %w", err))
	}
	return nil
}

func (w *Writer) fail(err error) error {
	w.err = err
	return err
}
