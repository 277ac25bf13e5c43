package fsm

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
)

// A Raft log entry carries the commands of one group commit, with one timestamp:
//
//	version u8 · reserved u8 · command count u32 · timestamp i64 (ms) · batch id [16] · CRC-32C of all before u32 · commands
//
// Every version keeps this header, so that an older build can distinguish a newer entry from a damaged one.
const (
	entryVersion     = 1
	entryHeaderBytes = 1 + 1 + 4 + 8 + 16
	entryPrefixBytes = entryHeaderBytes + 4

	// MaxEntryCommands bounds the commands of one entry.
	MaxEntryCommands = 4_096
	// MaxTimestampMs bounds timestamps, and so the cluster clock: it is the end of the year 9999. No time computed from
	// it overflows.
	MaxTimestampMs = 253_402_300_799_999
)

// BatchID lets the node that proposed an entry recognise that entry when it is applied. This works even if the node has
// stepped down in the meantime.
type BatchID [16]byte

// Entry is a decoded log entry.
type Entry struct {
	TimestampMs int64
	BatchID     BatchID
	Commands    []Command // nil after Machine.Apply; Decode sets them

	count  int
	frames []byte // the framed commands, one after another
}

// EncodeEntry joins framed commands into an entry.
func EncodeEntry(timestampMs int64, id BatchID, frames ...[]byte) []byte {
	size := entryPrefixBytes
	for _, f := range frames {
		size += len(f)
	}
	b := make([]byte, 0, size)
	b = append(b, entryVersion, 0)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(frames)))
	b = binary.LittleEndian.AppendUint64(b, uint64(timestampMs))
	b = append(b, id[:]...)
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	for _, f := range frames {
		b = append(b, f...)
	}
	return b
}

// DecodeEntry decodes an entry and its commands. Their byte slices alias b.
func DecodeEntry(b []byte) (Entry, error) {
	e, err := readEntry(b, nil)
	if err == nil {
		err = e.Decode()
	}
	if err != nil {
		return Entry{}, err
	}
	return e, nil
}

// VerifyEntry checks an entry's checksums without decoding its commands.
func VerifyEntry(b []byte) error {
	_, err := readEntry(b, nil)
	return err
}

// Decode sets Commands.
func (e *Entry) Decode() error {
	e.Commands = make([]Command, 0, e.count)
	return e.eachFrame(func(frame []byte) error {
		cmd, err := decodeFrame(frame)
		e.Commands = append(e.Commands, cmd)
		return err
	})
}

// readEntry reads an entry to its end and verifies its checksums. If the function `check` is not nil, readEntry calls it for
// every command.
func readEntry(b []byte, check func(frame []byte) error) (Entry, error) {
	e, err := decodeEntryHeader(b)
	if err != nil {
		return Entry{}, err
	}
	rest := e.frames
	for i := range e.count {
		var frame []byte
		frame, rest, err = cutFrame(rest)
		if err == nil && check != nil {
			err = check(frame)
		}
		if err != nil {
			return Entry{}, e.errorAt(i, err)
		}
	}
	if len(rest) != 0 {
		return Entry{}, fmt.Errorf("%w: trailing bytes after an entry", ErrMalformed)
	}
	return e, nil
}

func (e *Entry) errorAt(i int, err error) error {
	return fmt.Errorf("command %d of %d: %w", i+1, e.count, err)
}

// eachFrame calls visit for every command. The entry's checksums must have been verified.
func (e *Entry) eachFrame(visit func(frame []byte) error) error {
	rest := e.frames
	for i := range e.count {
		var frame []byte
		frame, rest = splitFrame(rest)
		if err := visit(frame); err != nil {
			return e.errorAt(i, err)
		}
	}
	return nil
}

func decodeEntryHeader(b []byte) (e Entry, err error) {
	if len(b) < entryPrefixBytes {
		return e, fmt.Errorf("%w: truncated entry", ErrMalformed)
	}
	if crc32.Checksum(b[:entryHeaderBytes], castagnoli) != binary.LittleEndian.Uint32(b[entryHeaderBytes:]) {
		return e, fmt.Errorf("%w: entry checksum does not match", ErrMalformed)
	}
	if b[0] != entryVersion || b[1] != 0 {
		return e, fmt.Errorf("%w: version %d of a log entry", ErrUnsupported, b[0])
	}
	n := binary.LittleEndian.Uint32(b[2:])
	if n > MaxEntryCommands {
		return e, fmt.Errorf("%w: entry of %d commands", ErrMalformed, n)
	}
	e.TimestampMs = int64(binary.LittleEndian.Uint64(b[6:]))
	if e.TimestampMs > MaxTimestampMs {
		return e, fmt.Errorf("%w: timestamp %d", ErrMalformed, e.TimestampMs)
	}
	e.BatchID = BatchID(b[14:30])
	e.count = int(n)
	e.frames = b[entryPrefixBytes:]
	return e, nil
}
