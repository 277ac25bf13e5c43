package logstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// walCheck verifies and repairs a log before raft-wal opens it.
//
// raft-wal treats the first unreadable data in the last segment as the end of the log, whatever follows. That is right
// for a write that a crash interrupted. After any other damage it loses acknowledged entries. walCheck determines the
// end by the checksums. What follows must look like one interrupted write; otherwise it rejects the log. It overwrites
// the interrupted write with zeros, so that nothing of it can mix with later writes.
//
// A crash may also come between the last write to a segment and the note that the next segment has begun. raft-wal
// 0.4.1 cannot append to such a log, so walCheck adds the note.
type walCheck struct {
	path  string
	meta  *walMeta
	files *walFiles
	log   hclog.Logger
}

func (c *walCheck) run() error {
	segments := c.meta.record.Segments
	for i := range segments {
		info := &segments[i]
		check := c.sealed
		switch {
		case info.SealTime.IsZero():
			check = c.tail
		case info.IndexStart == 0:
			check = c.overruled
		}
		if err := check(info); err != nil {
			return ofSegment(*info, err)
		}
	}
	return nil
}

func (c *walCheck) file(info *types.SegmentInfo) string {
	return filepath.Join(c.path, segment.FileName(*info))
}

// sealed checks that a full segment has its index. Its entries are verified when they are read.
func (c *walCheck) sealed(info *types.SegmentInfo) error {
	stat, err := os.Stat(c.file(info))
	if err != nil {
		return err
	}
	const offsetBytes = 4
	if entries := info.MaxIndex - info.BaseIndex + 1; stat.Size() < int64(info.IndexStart+entries*offsetBytes) {
		return fmt.Errorf("it is cut off at %d bytes", stat.Size())
	}
	return nil
}

// overruled checks a segment that a release up to 0.6.0 closed early, without an index. All of it was on disk then.
func (c *walCheck) overruled(info *types.SegmentInfo) error {
	s, _, err := c.scan(info)
	if err != nil {
		return err
	}
	if info.BaseIndex+s.entries <= info.MaxIndex {
		return fmt.Errorf("the data is damaged behind byte %d, entry %d", s.end, info.BaseIndex+s.entries)
	}
	c.files.ends[c.file(info)] = s.end
	return nil
}

// tail checks and repairs the last segment.
func (c *walCheck) tail(info *types.SegmentInfo) error {
	s, data, err := c.scan(info)
	if err != nil {
		return err
	}
	if err := s.refuseDamage(data); err != nil {
		return err
	}
	last := info.BaseIndex + s.entries - 1
	if mark := c.meta.record.Reached; mark.SegmentID == info.ID && last < mark.Index {
		return fmt.Errorf("the data is damaged behind byte %d: it ends with entry %d, and has had entry %d before",
			s.end, last, mark.Index)
	}
	if mark := (walMark{info.ID, last}); mark != c.meta.record.Reached || s.written > s.end {
		if err := c.settle(info, s, data); err != nil {
			return err
		}
	}
	c.files.ends[c.file(info)] = s.end
	if s.entries == 0 {
		return nil
	}
	if s.index > 0 {
		return c.seal(*info, last, s.index)
	}
	return c.meta.reached(last)
}

func (c *walCheck) scan(info *types.SegmentInfo) (s segmentScan, data []byte, err error) {
	data, err = os.ReadFile(c.file(info))
	if err == nil && len(data) < int(info.SizeLimit) {
		err = fmt.Errorf("it is cut off at %d bytes", len(data))
	}
	if err != nil {
		return s, nil, err
	}
	return scanSegment(data), data, nil
}

// settle writes the last batch to disk again and clears what follows. The process that wrote the batch may have ended
// before the batch was on disk. Then the file system's cache still returns it, but a power failure would lose it.
func (c *walCheck) settle(info *types.SegmentInfo, s segmentScan, data []byte) error {
	if s.written > s.end {
		c.log.Warn("dropped an incomplete write at the end of the log",
			"segment", segment.FileName(*info), "fromByte", s.end, "toByte", s.written)
	}
	if c.files.readOnly {
		return nil
	}
	clear(data[s.end:])
	f, err := os.OpenFile(c.file(info), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data[s.begin:max(s.end, s.written)], s.begin)
	return errors.Join(err, f.Sync(), f.Close())
}

// seal records that a segment is full and that the next one has begun.
func (c *walCheck) seal(full types.SegmentInfo, last uint64, index int64) error {
	next := c.meta.record.PersistentState
	full.SealTime, full.MaxIndex, full.IndexStart = time.Now(), last, uint64(index)
	next.Segments = append(next.Segments[:len(next.Segments)-1:len(next.Segments)-1], full, types.SegmentInfo{
		ID: next.NextSegmentID, BaseIndex: last + 1, MinIndex: last + 1, SizeLimit: full.SizeLimit,
		Codec: wal.CodecBinaryV1, CreateTime: full.SealTime,
	})
	next.NextSegmentID++
	return c.meta.CommitState(next)
}

// The format of raft-wal's segments: a header, and frames that begin with a type and a length, or the checksum of a batch.
const (
	segmentHeaderBytes = 32
	frameHeaderBytes   = 8

	frameEntry  = 1
	frameIndex  = 2
	frameCommit = 3
	frameBeyond = 0xff // not one of raft-wal's: a frame that does not end in the file
)

// sectorBytes is the smallest unit that a disk writes completely or not at all.
const sectorBytes = 512

// segmentScan describes the content of a segment that is, or was, the last one.
type segmentScan struct {
	begin   int64  // of the last batch of which, as of all before it, the checksum matches
	end     int64  // of that batch
	entries uint64 // in those batches
	index   int64  // where the index of a full segment is; 0 without
	written int64  // the end of what is not blank, rounded up to a frame's beginning
}

// frame is the frame at an offset.
type frame struct {
	kind byte
	next int64  // the offset of the next one
	crc  uint32 // of a frameCommit
}

// frameAt returns the frame at an offset. ok is false if there is none.
func frameAt(data []byte, at int64) (f frame, ok bool) {
	if at+frameHeaderBytes > int64(len(data)) || data[at+1]|data[at+2]|data[at+3] != 0 {
		return f, false
	}
	f.kind = data[at]
	word := binary.LittleEndian.Uint32(data[at+4:])
	f.next = at + frameHeaderBytes
	switch f.kind {
	case frameEntry, frameIndex:
		f.next += (int64(word) + frameHeaderBytes - 1) / frameHeaderBytes * frameHeaderBytes
	case frameCommit:
		f.crc = word
	default:
		return f, false
	}
	if f.next > int64(len(data)) {
		return frame{kind: frameBeyond, next: f.next}, false
	}
	return f, true
}

// trimZeros removes the zeros at the end. Most of a segment may be zeros, and bytes.TrimRight alone reads them one by one.
func trimZeros(data []byte) []byte {
	var block [4096]byte
	for bytes.HasSuffix(data, block[:]) {
		data = data[:len(data)-len(block)]
	}
	return bytes.TrimRight(data, "\x00")
}

func scanSegment(data []byte) (s segmentScan) {
	written := int64(len(trimZeros(data)))
	s.written = min((written+frameHeaderBytes-1)/frameHeaderBytes*frameHeaderBytes, int64(len(data)))
	entries, index := uint64(0), int64(0)
	for at := int64(segmentHeaderBytes); ; {
		f, ok := frameAt(data, at)
		if !ok {
			return s
		}
		switch f.kind {
		case frameEntry:
			entries++
		case frameIndex:
			index = at + frameHeaderBytes
		case frameCommit:
			if crc32.Checksum(data[s.end:at], castagnoli) != f.crc {
				return s
			}
			s.begin, s.end, s.entries, s.index = s.end, f.next, entries, index
		}
		at = f.next
	}
}

// refuseDamage returns an error if the data after the last intact batch is damage and not an interrupted write. After a
// power failure some sectors of the last write may be missing. They contain zeros, as does everything after the write,
// because raft-wal writes a batch only when the one before it is on disk.
func (s *segmentScan) refuseDamage(data []byte) error {
	if s.written <= s.end {
		return nil
	}
	damaged := fmt.Errorf("the data is damaged behind byte %d", s.end)
	if s.laterBatch(data) || s.complete(data) {
		return damaged
	}
	return nil
}

// maxBatchSearch bounds how many frames are searched for a batch after damage.
const maxBatchSearch = 1 << 26

// laterBatch reports whether an intact batch follows the damaged data.
func (s *segmentScan) laterBatch(data []byte) bool {
	looked := 0
	for at := s.end + frameHeaderBytes; at < s.written; at += frameHeaderBytes {
		// A batch begins where another one ends.
		if before, ok := frameAt(data, at-frameHeaderBytes); !ok || before.kind != frameCommit {
			continue
		}
		for f, ok := frameAt(data, at); ok && looked < maxBatchSearch; f, ok = frameAt(data, f.next) {
			looked++
			if f.kind != frameCommit {
				continue
			}
			if end := f.next - frameHeaderBytes; end > at && crc32.Checksum(data[at:end], castagnoli) == f.crc {
				return true
			}
			break
		}
	}
	return false
}

// complete reports whether the data after the last intact batch has all its sectors. Then it was written completely,
// and the damage came later.
func (s *segmentScan) complete(data []byte) bool {
	at := max(s.end, segmentHeaderBytes)
	for at < s.written {
		f, ok := frameAt(data, at)
		if !ok && f.kind != frameBeyond {
			// A frame begins as it was written, or its sector is missing.
			sector := at / sectorBytes * sectorBytes
			return !blank(data[max(sector, s.end):min(sector+sectorBytes, int64(len(data)))])
		}
		if content := at + frameHeaderBytes; f.kind != frameCommit && content%sectorBytes != 0 && data[content] == 0 {
			return true // no index begins with a zero, of an entry or of offsets, and this is its frame's sector
		}
		if at = f.next; f.kind == frameCommit {
			break
		}
	}
	if at < s.written {
		return true // nothing is written behind a batch that is not on disk
	}
	last, ok := frameAt(data, s.written-frameHeaderBytes)
	return ok && last.kind == frameCommit && !missesSector(data, s.end, s.written)
}

func missesSector(data []byte, from, to int64) bool {
	for from < to {
		next := min((from/sectorBytes+1)*sectorBytes, to)
		if blank(data[from:next]) {
			return true
		}
		from = next
	}
	return false
}

func blank(data []byte) bool { return len(bytes.TrimLeft(data, "\x00")) == 0 }
