package fsm

import (
	"encoding/binary"
	"math"
	"slices"
	"strconv"
)

// MaxStepItems bounds the records, and the events, of a DeletionStep.
const MaxStepItems = 256

// DeletionStep removes what the leader has found for a running deletion. The machine checks each item against the deletion, so a step
// can be repeated. The outcome is OK, and Count is the number of removed items. After a Conflict the leader must search from the
// beginning. It needs Level6.
type DeletionStep struct {
	Deletion int64
	// Epoch is that of the state in which the leader began its search. A restored backup may have the same deletion, with more items.
	Epoch   uint64
	Records []RecordPosition // results or locks
	Events  []uint64         // by their Seq
	// Last ends the deletion, and sets its KeptLocks.
	Last      bool
	KeptLocks int64
}

// DeletionID returns the public id of the deletion with that number.
func DeletionID(number int64) string { return "del_" + strconv.FormatInt(number, 10) }

func (DeletionStep) commandType() CommandType { return TypeDeletionStep }

// RequiredLevel is the feature level that the command needs.
func (DeletionStep) RequiredLevel() uint32 { return Level6 }

func (c DeletionStep) appendPayload(b []byte) []byte {
	b = binary.AppendUvarint(binary.AppendVarint(b, c.Deletion), c.Epoch)
	b = binary.AppendUvarint(b, uint64(len(c.Records)))
	for _, r := range c.Records {
		b = appendString(appendString(b, r.Scope), r.Key)
	}
	b = binary.AppendUvarint(b, uint64(len(c.Events)))
	for _, seq := range c.Events {
		b = binary.AppendUvarint(b, seq)
	}
	return binary.AppendVarint(appendBool(b, c.Last), c.KeptLocks)
}

func decodeDeletionStep(d *decoder) Command {
	c := DeletionStep{Deletion: d.integer(1, math.MaxInt64, "deletion"), Epoch: d.uvarint("epoch")}
	for range d.length(MaxStepItems, "records") {
		c.Records = append(c.Records, RecordPosition{d.string(1, MaxScopeBytes, "scope"), d.string(1, MaxKeyBytes, "key")})
	}
	for range d.length(MaxStepItems, "events") {
		c.Events = append(c.Events, d.uvarint("event"))
	}
	c.Last, c.KeptLocks = d.bool("last"), d.integer(0, maxCount, "kept locks")
	return c
}

func (c DeletionStep) apply(m *Machine) Result {
	at := m.deletions.runningAt(c.Deletion)
	if at < 0 {
		return Result{Outcome: NotFound}
	}
	if c.Epoch != m.epoch {
		return Result{Outcome: Conflict}
	}
	x := &m.deletions.running[at]
	before := x.Records + x.Locks + x.Events
	for _, r := range c.Records {
		if x.covers(r.Scope, r.Key) {
			m.deleteNamed(x, RecordID{Tenant: x.Tenant, Scope: r.Scope, Key: r.Key})
		}
	}
	if x.Whole {
		for _, seq := range c.Events {
			if e := eventAt(m.rows, x.Tenant, seq); e != nil {
				m.events.remove(e)
				x.Events++
			}
		}
		m.cleanAuditLog(auditEntriesPerStep)
	}
	r := Result{Outcome: OK, Count: x.Records + x.Locks + x.Events - before}
	switch {
	case !c.Last:
	case x.Whole && m.events.tenants[x.Tenant].count > 0:
		r.Outcome = Conflict
	default:
		x.KeptLocks = c.KeptLocks
		m.endDeletion(at)
	}
	return r
}

// deleteNamed removes the lock and the result of a record, unless they are newer than the deletion. Expired ones go as well, but do not
// count: other nodes may have removed them already.
func (m *Machine) deleteNamed(x *Deletion, id RecordID) {
	key := m.hasher.Key(appendStoreKey(nil, id))
	if l, ok := m.locks.Get(key); ok && x.takes(&l) {
		if !l.Expired(m.clockMs) {
			x.Locks++
		}
		m.removeLock(&l)
	}
	var rec Record
	if m.records.Peek(key, m.clockMs, &rec) {
		if !x.Whole && rec.DuringDeletion >= x.Number {
			return
		}
		m.countStored(id.Tenant, &rec, len(id.Scope)+len(id.Key), -1)
		if id.Scope > afterInternalScopes {
			x.Records++
		}
	}
	m.records.Purge(key)
}

// endDeletion ends the running deletion at that place.
func (m *Machine) endDeletion(at int) {
	x := m.deletions.running[at]
	x.Scope, x.Prefix, x.EndedAtMs = "", "", max(1, m.wallMs())
	m.deletions = deletions{slices.Delete(m.deletions.running, at, at+1), appendNewest(m.deletions.ended, x, maxEndedDeletions)}
	t := *m.directory.Tenant(x.Tenant)
	if !x.Whole {
		m.audit.append(AuditEntry{Index: m.index, AtMs: m.wallMs(), By: clusterActor, Tenant: t.PublicID, Action: "records.deleted",
			Target: DeletionID(x.Number), Changes: compare(nil, []field{
				{"records", strconv.FormatInt(x.Records, 10)}, {"locks", strconv.FormatInt(x.Locks, 10)}})})
		return
	}
	m.records.DropTenant(t.ID)
	if int(t.ID) <= len(m.stored.byTenant) { // what has expired in this hour still counts
		m.stored.byTenant[t.ID-1] = tenantBytes{}
	}
	delete(m.events.openBlocks, t.ID)
	m.replaceAuditLog(t.PublicID)
	d := m.directory.clone()
	delete(d.byName, t.Slug)
	t.Slug = "#" + strconv.FormatUint(uint64(t.ID), 10) // a snapshot wants a unique one, and no client can choose this
	d.setTenant(&t)
	m.directory = d
}
