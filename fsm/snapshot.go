package fsm

import (
	"encoding/binary"
	"fmt"
	"iter"
	"slices"

	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/snapshot"
)

// Snapshot is the state at one log index. It shares the machine's memory, so capturing it only copies a list of pages. Its
// method Write may run concurrently with the machine's Apply.
type Snapshot struct {
	progress
	directory *Directory
	usage     []usage
	days      []dayCounter
	hours     []hourCounter
	audit     [][]byte
	locks     iter.Seq[*store.Lock]
	lockCount int
	rows      *store.View // nil in a checkpoint
	stored    []tenantBytes
	deletions []Deletion

	recordsWritten int
}

// Snapshot captures the whole state. It must not run concurrently with any other call. The caller must close the snapshot.
func (m *Machine) Snapshot() *Snapshot {
	s := m.capture()
	s.rows = m.rows.Freeze()
	return s
}

// Close releases the snapshot's view of the rows.
func (s *Snapshot) Close() { s.rows.Close() }

// capture captures all but the rows.
func (m *Machine) capture() *Snapshot {
	return &Snapshot{
		progress:  m.progress,
		directory: m.directory,
		usage:     slices.Clone(m.usage.byTenant),
		days:      slices.Clone(m.usage.days),
		hours:     slices.Clone(m.usage.hours),
		audit:     m.audit.entries,
		locks:     m.locks.Snapshot(),
		lockCount: m.locks.Len(),
		stored:    m.stored.capture(),
		deletions: m.deletions.all(),
	}
}

// Index is the log index of the last entry in the snapshot.
func (s *Snapshot) Index() uint64 { return s.index }

// Summary describes the snapshot. Records and RecordBytes are 0, because it does not read the rows.
func (s *Snapshot) Summary() Summary {
	sum := summarize(s.progress, s.directory)
	sum.Locks = s.lockCount
	return sum
}

// RecordsWritten is the number of completed records that the latest Write wrote.
func (s *Snapshot) RecordsWritten() int { return s.recordsWritten }

// Write writes the snapshot's sections to w. It uses the formats of the cluster's feature level, so every release that
// supports the level can read them. It does not close w.
func (s *Snapshot) Write(w *snapshot.Writer) (err error) {
	defer store.Catch(&err)
	for i, section := range sections[sectionState:] {
		id := sectionState + snapshot.SectionID(i)
		version := section.versions.at(s.directory.FeatureLevel)
		if version == 0 {
			continue
		}
		if err := w.Begin(id, version); err != nil {
			return fmt.Errorf("begin section %d: %w", id, err)
		}
		if err := section.write(s, w); err != nil {
			return fmt.Errorf("write section %d: %w", id, err)
		}
	}
	return nil
}

// The sections of a snapshot, in their order. Section numbers are never reused. The numbers from SectionForeign on are
// reserved for the code that uses the machine.
const (
	sectionState snapshot.SectionID = iota + 1
	sectionTenants
	sectionKeys
	sectionUsage
	sectionLocks
	sectionRecords
	sectionMembers
	sectionPlans
	sectionUsageDays
	sectionAudit
	sectionSources
	sectionEvents
	sectionStored
	sectionLinks
	sectionPastOffsets
	sectionRowsApart
	sectionSessions
	sectionUsageHours
	sectionDeletedTenants
	sectionDeletions

	// SectionForeign is the first section number that Restore skips.
	SectionForeign snapshot.SectionID = 64
)

// sections has the functions that write and read each section. They are defined in the file of the type that the section
// stores. A section refers only to earlier sections. The exception is that tenants name their plans before those are read,
// so sectionReader.complete checks these names.
var sections = [...]struct {
	write func(*Snapshot, *snapshot.Writer) error
	read  func(*sectionReader, *decoder) error // reads one record of the section
	// versions lists the section's formats. A section that was added after level 1 may be missing from a snapshot of any
	// level, because Rebase does not add such sections to an older backup.
	versions versions
}{
	sectionState:     {(*Snapshot).writeState, (*sectionReader).readState, versions{1}},
	sectionTenants:   {(*Snapshot).writeTenants, (*sectionReader).readTenant, versions{1, Level6}},
	sectionKeys:      {(*Snapshot).writeKeys, (*sectionReader).readKey, versions{1}},
	sectionUsage:     {(*Snapshot).writeUsage, (*sectionReader).readUsage, versions{1}},
	sectionLocks:     {(*Snapshot).writeLocks, (*sectionReader).readLock, versions{1, Level5, Level6, Level7}},
	sectionRecords:   {(*Snapshot).writeRecords, (*sectionReader).readRecord, versions{1, Level5, Level6}},
	sectionMembers:   {(*Snapshot).writeMembers, (*sectionReader).readMember, versions{1}},
	sectionPlans:     {(*Snapshot).writePlans, (*sectionReader).readPlan, versions{1, Level5}},
	sectionUsageDays: {(*Snapshot).writeUsageDays, (*sectionReader).readDay, versions{1}},
	sectionAudit:     {(*Snapshot).writeAudit, (*sectionReader).readAuditEntry, versions{1}},
	sectionSources:   {(*Snapshot).writeSources, (*sectionReader).readSource, versions{1, Level5, Level6, Level7, Level9, Level10}},
	sectionEvents:    {(*Snapshot).writeEvents, (*sectionReader).readEvent, versions{1, Level5, Level6, Level7, Level8}},
	sectionStored:    {(*Snapshot).writeStored, (*sectionReader).readStored, versions{1}},
	sectionLinks:     {(*Snapshot).writeLinks, (*sectionReader).readLink, versions{1}},

	sectionPastOffsets: {(*Snapshot).writePastOffsets, (*sectionReader).readPastOffset, versions{Level5}},
	sectionRowsApart:   {(*Snapshot).writeRowsApart, (*sectionReader).readRowsApart, versions{Level5}},
	sectionSessions:    {(*Snapshot).writeSessions, (*sectionReader).readSession, versions{Level5}},
	sectionUsageHours:  {(*Snapshot).writeUsageHours, (*sectionReader).readHour, versions{Level5}},

	sectionDeletedTenants: {(*Snapshot).writeDeletedTenants, (*sectionReader).readDeletedTenant, versions{Level6}},
	sectionDeletions:      {(*Snapshot).writeDeletions, (*sectionReader).readDeletion, versions{Level6}},
}

const lastSection = snapshot.SectionID(len(sections) - 1)

// lastRequiredSection is the last section of feature level 1. Every snapshot must have all sections up to it.
const lastRequiredSection = sectionLinks

func encodeState(p progress, d *Directory) []byte {
	b := binary.AppendVarint(nil, p.clockMs)
	b = binary.AppendVarint(b, d.WallOffsetMs)
	for _, v := range []uint64{p.index, p.term, p.epoch, p.grants, p.digest} {
		b = binary.AppendUvarint(b, v)
	}
	b = appendString(b, d.ClusterID)
	b = append(b, d.KeyHashSecret[:]...)
	b = binary.AppendUvarint(b, uint64(d.FeatureLevel))
	b = appendString(b, d.FeatureVersion)
	b = binary.AppendUvarint(b, uint64(d.lastSource))
	b = binary.AppendUvarint(b, p.acceptedEvents)
	return appendBool(b, d.DeliveriesHeld)
}

func (s *Snapshot) writeState(w *snapshot.Writer) error {
	return w.Append(encodeState(s.progress, s.directory))
}

func (s *sectionReader) readState(d *decoder) error {
	m := s.m
	s.states++
	if s.states > 1 {
		return fmt.Errorf("%w: duplicate state", ErrMalformed)
	}
	m.clockMs = d.integer(0, MaxTimestampMs, "clock")
	m.directory.WallOffsetMs = d.integer(-MaxTimestampMs, MaxTimestampMs, "offset of the wall clocks")
	for _, v := range []*uint64{&m.index, &m.term, &m.epoch, &m.grants, &m.digest} {
		*v = d.uvarint("state")
	}
	if m.epoch < 1 || m.epoch > maxEpoch || m.grants >= 1<<grantBits {
		d.fail("epoch or grants")
	}
	m.directory.ClusterID = d.string(0, MaxNameBytes, "cluster id")
	m.directory.KeyHashSecret = d.hash()
	m.directory.FeatureLevel = d.featureLevel()
	m.directory.FeatureVersion = d.string(0, MaxNameBytes, "feature version")
	m.directory.lastSource = d.sourceID()
	m.acceptedEvents = d.uvarint("events")
	m.directory.DeliveriesHeld = d.bool("deliveries held")
	if m.directory.FeatureLevel == 1 && m.directory.FeatureVersion != "" {
		d.fail("feature version")
	}
	if err := d.finish(); err != nil {
		return err
	}
	return m.checkFeatureLevel(m.directory.FeatureLevel, m.directory.FeatureVersion)
}
