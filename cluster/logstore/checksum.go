package logstore

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"

	"github.com/hashicorp/raft"
)

// checksumBytes is the size of the CRC-32C that is stored with each log entry. The checksum covers the entry's index, term,
// type, data and extensions.
//
// The underlying store has no such checksum. The commands in an entry's data have checksums of their own, but those do not
// cover the index, the term and the type. These fields need protection, too: if the type were damaged, for example, raft would
// skip the entry's commands.
//
// The checksum is appended to Extensions, a field that raft leaves to layers like this one. It is removed when the entry is
// read, so raft never sees it.
const checksumBytes = 4

var (
	castagnoli  = crc32.MakeTable(crc32.Castagnoli)
	errChecksum = errors.New("its checksum does not match: the entry is damaged")
)

// withChecksum returns a copy of an entry with its checksum. It makes a copy because the original may be in use elsewhere.
func withChecksum(log *raft.Log) *raft.Log { return withChecksums([]*raft.Log{log})[0] }

// withChecksums returns copies of entries with their checksums.
func withChecksums(logs []*raft.Log) []*raft.Log {
	copies := make([]raft.Log, len(logs))
	pointers := make([]*raft.Log, len(logs))
	size := 0
	for _, log := range logs {
		size += len(log.Extensions) + checksumBytes
	}

	extensions := make([]byte, 0, size) // one allocation for all entries
	for i, log := range logs {
		from := len(extensions)
		extensions = append(extensions, log.Extensions...)
		extensions = binary.LittleEndian.AppendUint32(extensions, checksum(log))
		copies[i] = *log
		copies[i].Extensions = slices.Clip(extensions[from:])
		pointers[i] = &copies[i]
	}
	return pointers
}

// verifyChecksum verifies the entry that was read at index, and removes its checksum.
func verifyChecksum(index uint64, log *raft.Log) error {
	cut := len(log.Extensions) - checksumBytes
	if cut < 0 || log.Index != index {
		return errChecksum
	}
	stored := binary.LittleEndian.Uint32(log.Extensions[cut:])
	log.Extensions = log.Extensions[:cut:cut]
	if cut == 0 {
		log.Extensions = nil
	}
	if stored != checksum(log) {
		return errChecksum
	}
	return nil
}

func checksum(log *raft.Log) uint32 {
	b := make([]byte, 0, 24)
	b = binary.LittleEndian.AppendUint64(b, log.Index)
	b = binary.LittleEndian.AppendUint64(b, log.Term)
	b = append(b, byte(log.Type))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(log.Data)))
	sum := crc32.Checksum(b, castagnoli)
	sum = crc32.Update(sum, castagnoli, log.Data)
	return crc32.Update(sum, castagnoli, log.Extensions)
}
