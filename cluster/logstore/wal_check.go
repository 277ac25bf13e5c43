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

// walCheck verifies and repairs a log before raft-wal opens it. Nothing else uses the log yet, so walCheck reads the fields
// of walMeta without the lock.
//
// raft-wal treats the first unreadable data in the last segment as the end of the log, and ignores whatever follows. That is
// right if a crash interrupted the last write. But if the data is unreadable because of damage, raft-wal would lose
// acknowledged entries.
//
// So walCheck uses the checksums to find where the intact data ends. The bytes after that point must look like one interrupted
// write; otherwise walCheck rejects the log. walCheck overwrites an interrupted write with zeros, so that the remains of that
// write cannot mix with later writes.
//
// A crash may also come after the last write to a segment, but before the metadata records that the next segment has begun.
// raft-wal 0.4.1 cannot append to such a log, so walCheck updates the metadata.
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
			check = c.sealedWithoutIndex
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

// sealed checks that the file of a full segment is long enough to contain the segment's index, which is the table of its
// entries' offsets. The entries themselves are verified later, when they are read.
func (c *walCheck) sealed(info *types.SegmentInfo) error {
	stat, err := os.Stat(c.file(info))
	if err != nil {
		return err
	}

	const offsetBytes = 4 // the index has one offset for each entry
	entries := info.MaxIndex - info.BaseIndex + 1
	if stat.Size() < int64(info.IndexStart+entries*offsetBytes) {
		return fmt.Errorf("it is truncated at %d bytes", stat.Size())
	}
	return nil
}

// sealedWithoutIndex checks a segment that was closed before it was full, without an index. Releases up to 0.6.0 wrote such
// segments. The whole segment was on disk when it was closed, so a missing entry means that the file is damaged.
func (c *walCheck) sealedWithoutIndex(info *types.SegmentInfo) error {
	s, _, err := c.scan(info)
	if err != nil {
		return err
	}
	if info.BaseIndex+s.entries <= info.MaxIndex {
		return fmt.Errorf("the data is damaged after byte %d, entry %d", s.end, info.BaseIndex+s.entries)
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
	reached := c.meta.record.Reached
	if reached.SegmentID == info.ID && last < reached.Index {
		return fmt.Errorf("the data is damaged after byte %d: it ends with entry %d, but previously contained entry %d",
			s.end, last, reached.Index)
	}

	knownDurable := reached == walMark{info.ID, last}
	interrupted := s.written > s.end
	if !knownDurable || interrupted {
		if err := c.rewriteLastBatch(info, s, data); err != nil {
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
	return c.meta.recordReached(last)
}

func (c *walCheck) scan(info *types.SegmentInfo) (s segmentScan, data []byte, err error) {
	data, err = os.ReadFile(c.file(info))
	if err == nil && len(data) < int(info.SizeLimit) {
		err = fmt.Errorf("it is truncated at %d bytes", len(data))
	}
	if err != nil {
		return s, nil, err
	}
	return scanSegment(data), data, nil
}

// rewriteLastBatch writes the last intact batch to disk again, and overwrites the bytes after it with zeros. The process
// that wrote the batch may have ended before the batch was on disk. Then the file system's cache still returns the batch,
// but a power failure would lose it.
func (c *walCheck) rewriteLastBatch(info *types.SegmentInfo, s segmentScan, data []byte) error {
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
	full.SealTime = time.Now()
	full.MaxIndex = last
	full.IndexStart = uint64(index)

	next := c.meta.record.PersistentState
	tail := types.SegmentInfo{
		ID:         next.NextSegmentID,
		BaseIndex:  last + 1,
		MinIndex:   last + 1,
		SizeLimit:  full.SizeLimit,
		Codec:      wal.CodecBinaryV1,
		CreateTime: full.SealTime,
	}
	earlier := len(next.Segments) - 1
	next.Segments = append(next.Segments[:earlier:earlier], full, tail) // the capacity forces a copy
	next.NextSegmentID++
	return c.meta.CommitState(next)
}

// The format of raft-wal's segments. A segment is a header followed by frames. Each frame has its own header, which begins
// with the frame's type. In a commit frame, the type is followed by the checksum of a batch. In other frames, it is followed
// by the length of the frame's content. A batch consists of the frames of one write, and ends with a commit frame.
const (
	segmentHeaderBytes = 32
	frameHeaderBytes   = 8

	frameEntry  = 1
	frameIndex  = 2
	frameCommit = 3
	// frameBeyond is not one of raft-wal's frame types. frameAt returns it for a frame that extends beyond the end of the
	// file.
	frameBeyond = 0xff
)

// sectorBytes is the smallest unit that a disk writes completely or not at all.
const sectorBytes = 512

// segmentScan describes the content of a segment that is, or once was, the log's last segment. A batch counts as intact if
// its own checksum and the checksums of all earlier batches are correct.
type segmentScan struct {
	begin   int64  // the offset at which the last intact batch begins
	end     int64  // the offset at which that batch ends; 0 if no batch is intact
	entries uint64 // the number of entries in the intact batches
	index   int64  // the offset of the index, which only a sealed segment has; otherwise 0
	written int64  // the offset after the last non-zero byte, rounded up to the alignment of frames
}

// frame is the decoded header of a frame.
type frame struct {
	kind byte
	next int64  // the offset of the next frame
	crc  uint32 // the checksum of the batch; only in a frameCommit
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
		f.next += alignToFrame(int64(word))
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

// alignToFrame rounds n up to a multiple of frameHeaderBytes. Every frame begins at such an offset.
func alignToFrame(n int64) int64 {
	return (n + frameHeaderBytes - 1) / frameHeaderBytes * frameHeaderBytes
}

// trimZeros removes the zeros at the end. Most of a segment may be zeros, and bytes.TrimRight alone reads them one by one.
func trimZeros(data []byte) []byte {
	var block [4096]byte
	for bytes.HasSuffix(data, block[:]) {
		data = data[:len(data)-len(block)]
	}
	return bytes.TrimRight(data, "\x00")
}

// scanSegment reads the frames of a segment up to the first invalid frame or checksum.
func scanSegment(data []byte) (s segmentScan) {
	written := int64(len(trimZeros(data)))
	s.written = min(alignToFrame(written), int64(len(data)))

	// The variables entries and index also cover the batch that is being read. They are copied to s only when that batch's
	// checksum turns out to be correct.
	var entries uint64
	var index int64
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
			s.begin = s.end
			s.end = f.next
			s.entries = entries
			s.index = index
		}
		at = f.next
	}
}

// refuseDamage returns an error if the data after the last intact batch is damage rather than an interrupted write.
//
// An interrupted write looks like this: some of its sectors never reached the disk, and contain only zeros. Everything after
// that write is zeros too, because raft-wal writes a batch only when the previous batch is on disk.
func (s *segmentScan) refuseDamage(data []byte) error {
	if s.written <= s.end {
		return nil
	}
	damaged := fmt.Errorf("the data is damaged after byte %d", s.end)
	if s.hasLaterBatch(data) || s.fullyWritten(data) {
		return damaged
	}
	return nil
}

// maxBatchSearch limits how many frames hasLaterBatch visits.
const maxBatchSearch = 1 << 26

// hasLaterBatch reports whether a batch with a matching checksum follows the damaged data.
func (s *segmentScan) hasLaterBatch(data []byte) bool {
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

// fullyWritten reports whether the write after the last intact batch reached the disk with all its sectors. If so, no crash
// interrupted that write, and the damage came later.
func (s *segmentScan) fullyWritten(data []byte) bool {
	at := max(s.end, segmentHeaderBytes)
	for at < s.written {
		f, ok := frameAt(data, at)
		if !ok && f.kind != frameBeyond {
			// A crash explains an invalid frame header only if its whole sector is missing.
			sector := at / sectorBytes * sectorBytes
			from := max(sector, s.end)
			to := min(sector+sectorBytes, int64(len(data)))
			return !blank(data[from:to])
		}

		// The first byte of a frame's content is never zero: an entry frame begins with the entry's log index, and an index
		// frame begins with the offset of the first entry. If that byte is in the same sector as the frame's header, the
		// sector did reach the disk. A zero in that byte is then damage, and not the result of a missing sector.
		content := at + frameHeaderBytes
		sameSector := content%sectorBytes != 0
		if f.kind != frameCommit && sameSector && data[content] == 0 {
			return true
		}

		at = f.next
		if f.kind == frameCommit {
			break
		}
	}
	if at < s.written {
		// More data follows the batch. raft-wal writes more data only when the batch is on disk, so the batch was fully
		// written.
		return true
	}

	last, ok := frameAt(data, s.written-frameHeaderBytes)
	return ok && last.kind == frameCommit && !missesSector(data, s.end, s.written)
}

// missesSector splits data[from:to] at the sector boundaries, and reports whether any of the pieces contains only zeros.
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
