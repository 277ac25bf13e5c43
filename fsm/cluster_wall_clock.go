package fsm

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/syllecta/syllecta/snapshot"
)

// The cluster clock only moves forward, and only while a leader proposes entries. Leases, TTLs, retentions and attempts end
// by it. It is no calendar, because it stands still while the cluster is down.
//
// Dates are the cluster clock plus an offset, which follows the leaders' wall clocks and may move either way. The date of
// a past event is stored. A future time is stored on the cluster clock, and converted to a date when it is shown.
// Once it has passed, it is converted by the offset of its time.

// WallMs converts a time on the cluster clock, now or later, to a date in Unix milliseconds. NeverMs stays NeverMs.
func (d *Directory) WallMs(clockMs int64) int64 {
	if clockMs == NeverMs {
		return NeverMs
	}
	return min(max(clockMs+d.WallOffsetMs, 0), maxInstantMs)
}

// wallMs is the date of the last entry applied.
func (m *Machine) wallMs() int64 { return m.directory.WallMs(m.clockMs) }

// pastOffset is an offset of the wall clocks that held up to and including a time on the cluster clock.
type pastOffset struct{ untilMs, offsetMs int64 }

// maxPastOffsets is how many replaced offsets are kept, the newest. Each full outage and each step of the clocks adds one.
const maxPastOffsets = 1_024

// DateMs is like WallMs for a time that may have passed. From Level5 on, a later outage does not move its date.
func (d *Directory) DateMs(clockMs int64) int64 {
	i, _ := slices.BinarySearchFunc(d.pastOffsets, clockMs, func(p pastOffset, ms int64) int { return cmp.Compare(p.untilMs, ms) })
	if clockMs == NeverMs || i == len(d.pastOffsets) {
		return d.WallMs(clockMs)
	}
	return min(max(clockMs+d.pastOffsets[i].offsetMs, 0), maxInstantMs)
}

// EndedDateMs returns the date of an ended event's EndedAtMs.
func (d *Directory) EndedDateMs(e *Event) int64 {
	// The millisecond in which the offset changes has two dates, and the event may be of the later one.
	return max(d.DateMs(e.EndedAtMs), e.ReceivedAtMs)
}

// setWallOffset replaces the offset of a cloned directory at a time on the cluster clock.
func (d *Directory) setWallOffset(offsetMs, clockMs int64) {
	if d.HasLevel(Level5) && offsetMs != d.WallOffsetMs && d.afterPastOffsets(clockMs) {
		d.pastOffsets = appendNewest(d.pastOffsets, pastOffset{clockMs, d.WallOffsetMs}, maxPastOffsets)
	}
	d.WallOffsetMs = offsetMs
}

func (d *Directory) afterPastOffsets(clockMs int64) bool {
	return len(d.pastOffsets) == 0 || d.pastOffsets[len(d.pastOffsets)-1].untilMs < clockMs
}

func (s *Snapshot) writePastOffsets(w *snapshot.Writer) error {
	for _, p := range s.directory.pastOffsets {
		if err := w.Append(binary.AppendVarint(binary.AppendVarint(nil, p.untilMs), p.offsetMs)); err != nil {
			return err
		}
	}
	return nil
}

func (s *sectionReader) readPastOffset(d *decoder) error {
	dir := s.m.directory
	p := pastOffset{d.integer(0, s.m.clockMs, "end of an offset"), d.integer(-MaxTimestampMs, MaxTimestampMs, "past offset")}
	if len(dir.pastOffsets) == maxPastOffsets || !dir.afterPastOffsets(p.untilMs) {
		d.fail("number or order of past offsets")
	}
	dir.pastOffsets = append(dir.pastOffsets, p)
	return d.finish()
}
