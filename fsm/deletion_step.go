package fsm

import (
	"encoding/binary"
	"math"
	"slices"
	"strconv"
)

// MaxStepItems limits the number of records in one DeletionStep. The same limit applies separately to its events.
const MaxStepItems = 256

// DeletionStep is one step of a running [Deletion]. It removes a batch of records and events that the leader has found by
// searching its state. The machine checks that the deletion covers each item, so it is safe to repeat a step.
//
// The outcome is normally OK, and Result.Count is the number of removed items. If the outcome is Conflict, the leader must
// search again from the beginning. The command needs Level6.
type DeletionStep struct {
	Deletion int64
	// Epoch is the machine's epoch when the leader began its search. The epoch rises with each restore or recovery. A restored
	// backup may contain the same deletion at an earlier stage, and so bring back items that the search has already passed.
	// A step from another epoch therefore has the outcome Conflict.
	Epoch   uint64
	Records []RecordPosition // results or locks
	Events  []uint64         // by their Seq
	// Last marks the final step, which ends the deletion and copies KeptLocks to Deletion.KeptLocks.
	Last      bool
	KeptLocks int64
}

// DeletionID returns the public id of the deletion with that number.
func DeletionID(number int64) string { return "del_" + strconv.FormatInt(number, 10) }

func (DeletionStep) commandType() CommandType { return TypeDeletionStep }

// RequiredLevel is the feature level that the command needs.
func (DeletionStep) RequiredLevel() uint32 { return Level6 }

func (c DeletionStep) appendPayload(b []byte) []byte {
	b = binary.AppendVarint(b, c.Deletion)
	b = binary.AppendUvarint(b, c.Epoch)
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
	c.Last = d.bool("last")
	c.KeptLocks = d.integer(0, maxCount, "kept locks")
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

// deleteNamed removes the lock and the saved result of a record, unless they are newer than the deletion. It also removes an
// expired lock or result, but does not count it as deleted. Each node drops expired items at its own pace, so counting them
// would give the nodes different counts.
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

// endDeletion ends the deletion with that index in the list of running ones.
func (m *Machine) endDeletion(at int) {
	x := m.deletions.running[at]
	x.Scope = ""
	x.Prefix = ""
	x.EndedAtMs = max(1, m.wallMs()) // 0 means running
	m.deletions.running = slices.Delete(m.deletions.running, at, at+1)
	m.deletions.ended = appendNewest(m.deletions.ended, x, maxEndedDeletions)

	t := *m.directory.Tenant(x.Tenant)
	if !x.Whole {
		counts := []field{{"records", strconv.FormatInt(x.Records, 10)}, {"locks", strconv.FormatInt(x.Locks, 10)}}
		m.audit.append(AuditEntry{
			Index: m.index, AtMs: m.wallMs(), By: clusterActor, Tenant: t.PublicID, Action: "records.deleted",
			Target: DeletionID(x.Number), Changes: compare(nil, counts),
		})
		return
	}

	m.records.DropTenant(t.ID)
	// Reset the tenant's count of stored bytes. An expired record stays in that count until the end of the hour in which it
	// expired, and deleteNamed does not subtract it.
	if int(t.ID) <= len(m.stored.byTenant) {
		m.stored.byTenant[t.ID-1] = tenantBytes{}
	}
	delete(m.events.openBlocks, t.ID)
	m.replaceAuditLog(t.PublicID)

	// Free the slug for reuse. A snapshot needs a unique slug for each tenant, so the deleted tenant gets a placeholder. No
	// client can choose the placeholder, because it contains "#".
	d := m.directory.clone()
	delete(d.byName, t.Slug)
	t.Slug = "#" + strconv.FormatUint(uint64(t.ID), 10)
	d.setTenant(&t)
	m.directory = d
}
