package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

// FormatVersion is the version that Writer writes, and the newest one that Reader reads.
const FormatVersion = 1

// MaxRecordBytes limits the size of a record. Writer refuses a larger record, and Reader refuses one before it allocates
// memory.
const MaxRecordBytes = 8 << 20

// Sizes of the format. The package comment describes it.
const (
	magic              = "\x89SYL\r\n\x1a\n"
	fileHeaderBytes    = 16
	blockHeaderBytes   = 20
	checksumBytes      = 4
	recordPrefixBytes  = 4
	endPayloadBytes    = 8
	finishPayloadBytes = 16
	maxPayloadBytes    = recordPrefixBytes + MaxRecordBytes

	// blockTargetBytes is the payload size at which Writer ends a block. It is large enough that the overhead of block
	// headers and write calls is small, and small enough that a block fits into a processor's cache.
	blockTargetBytes = 256 << 10
)

// The reasons for refusing a snapshot. A returned error wraps one of them, and adds what exactly is wrong, and at which byte
// offset.
var (
	// ErrCorrupt means that the bytes were changed after they were written, or are not a snapshot at all.
	ErrCorrupt = errors.New("snapshot is corrupt")
	// ErrTruncated means that the input ends before the snapshot does.
	ErrTruncated = errors.New("snapshot is truncated")
	// ErrNewerFormat means that the file header is intact, but a later release wrote it in a newer format.
	ErrNewerFormat = errors.New("snapshot format is newer than this release supports")
)

// SectionID identifies a section. The caller chooses the values and their meaning.
type SectionID uint8

// Section is the header of a section. Version is the version of the records' encoding, which the caller defines.
type Section struct {
	ID      SectionID
	Version uint16
}

type blockKind uint8

const (
	kindBegin blockKind = iota + 1
	kindRecords
	kindEnd
	kindFinish
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// blockHeader holds the fields of a block's header, except for the header's checksum.
type blockHeader struct {
	kind     blockKind
	section  Section
	length   uint32
	sequence uint64
}

// put encodes h and the running checksum into b[:blockHeaderBytes], and returns that checksum.
func (h blockHeader) put(b []byte, sum uint32) uint32 {
	b[0] = byte(h.kind)
	b[1] = byte(h.section.ID)
	binary.LittleEndian.PutUint16(b[2:], h.section.Version)
	binary.LittleEndian.PutUint32(b[4:], h.length)
	binary.LittleEndian.PutUint64(b[8:], h.sequence)
	return putChecksum(b[:blockHeaderBytes], sum)
}

func parseBlockHeader(b []byte) blockHeader {
	return blockHeader{
		kind:     blockKind(b[0]),
		section:  Section{ID: SectionID(b[1]), Version: binary.LittleEndian.Uint16(b[2:])},
		length:   binary.LittleEndian.Uint32(b[4:]),
		sequence: binary.LittleEndian.Uint64(b[8:]),
	}
}

// validLength reports whether a block of this kind may have this length. It is false for unknown kinds.
func (h blockHeader) validLength() bool {
	switch h.kind {
	case kindBegin:
		return h.length == 0
	case kindRecords:
		return h.length >= recordPrefixBytes && h.length <= maxPayloadBytes
	case kindEnd:
		return h.length == endPayloadBytes
	case kindFinish:
		return h.length == finishPayloadBytes
	default:
		return false
	}
}

// putFileHeader encodes the file header into b[:fileHeaderBytes] and returns the running checksum after it.
func putFileHeader(b []byte, version uint16) uint32 {
	copy(b, magic)
	binary.LittleEndian.PutUint16(b[8:], version)
	binary.LittleEndian.PutUint16(b[10:], 0)
	return putChecksum(b[:fileHeaderBytes], 0)
}

// putChecksum updates the running checksum `sum` with all but the last four bytes of b. It writes the new checksum into
// those four bytes, and also returns it.
func putChecksum(b []byte, sum uint32) uint32 {
	covered := len(b) - checksumBytes
	sum = crc32.Update(sum, castagnoli, b[:covered])
	binary.LittleEndian.PutUint32(b[covered:], sum)
	return sum
}

// checkChecksum is the inverse of putChecksum. ok is false if the last four bytes are not the checksum.
func checkChecksum(b []byte, sum uint32) (next uint32, ok bool) {
	covered := len(b) - checksumBytes
	sum = crc32.Update(sum, castagnoli, b[:covered])
	return sum, sum == binary.LittleEndian.Uint32(b[covered:])
}

func corrupt(offset int64, format string, args ...any) error {
	return fmt.Errorf("%w at byte %d: %s", ErrCorrupt, offset, fmt.Sprintf(format, args...))
}
