package fsm

import "encoding/binary"

// EvictPayloads frees disk space in one bounded step. The leader decides when to propose it, because the state machine does
// not know how full the disks are.
type EvictPayloads struct {
	Tenant TenantID
	Bytes  int64 // how many bytes to free, 1 or more
}

func (EvictPayloads) commandType() CommandType { return TypeEvictPayloads }

// RequiredLevel is the feature level that the command needs.
func (EvictPayloads) RequiredLevel() uint32 { return Level7 }

func (c EvictPayloads) appendPayload(b []byte) []byte {
	return binary.AppendVarint(binary.AppendUvarint(b, uint64(c.Tenant)), c.Bytes)
}

func decodeEvictPayloads(d *decoder) Command {
	return EvictPayloads{Tenant: d.tenant(), Bytes: d.integer(1, maxCount, "bytes")}
}

// apply first evicts settled (delivered or ignored) events while the tenant exceeds its limits. Then it removes the oldest
// payloads of the remaining settled events. It changes at most MaxStepItems events. Result.Count is the number of bytes that
// it has freed.
func (c EvictPayloads) apply(m *Machine) Result {
	t := m.directory.Tenant(c.Tenant)
	if t == nil {
		return Result{Outcome: NotFound}
	}
	r := Result{Outcome: OK}
	before := m.events.tenants[t.ID].bytes
	for steps := 0; steps < MaxStepItems && r.Count < c.Bytes && m.hasCache(t); steps++ {
		switch {
		case !m.trimsForDisk(t):
			m.removePayload(m.events.oldestIn(t.ID, kindSettled, kindCached))
		case m.directory.HasLevel(Level8):
			m.evict(m.nextOfHistory(t.ID, eventTotals{}, true))
		default:
			m.evict(m.nextEviction(t.ID, eventTotals{}))
		}
		r.Count = before - m.events.tenants[t.ID].bytes
	}
	return r
}

// trimsForDisk reports whether a tenant exceeds its limits and has events that EvictPayloads may evict.
//
// Some events were ignored on arrival, but still have their payload so that they can be replayed for the first time (see
// [Event.Awaiting]). From Level8 on, EvictPayloads does not evict those events.
func (m *Machine) trimsForDisk(t *Tenant) bool {
	if !m.needsTrim(t) {
		return false
	}
	return !m.directory.HasLevel(Level8) || m.events.oldestIn(t.ID, kindSettled, kindCached, kindBare) != nil
}

// hasCache reports whether an EvictPayloads would change an event of the tenant.
func (m *Machine) hasCache(t *Tenant) bool {
	if !m.directory.HasLevel(Level7) {
		return false
	}
	return m.trimsForDisk(t) || m.needsSorting(t) || m.events.queues.first(queueOf(kindCached, t.ID)) != nil
}

// LargestCache returns the tenant for the next EvictPayloads. Among the tenants that have something to evict, it chooses the
// one whose settled events take the most bytes. It returns 0 if no tenant has anything to evict. Several calls may run at
// once.
func (m *Machine) LargestCache() (largest TenantID) {
	for _, t := range m.directory.tenants {
		if m.events.tenants[t.ID].settledBytes > m.events.tenants[largest].settledBytes && m.hasCache(t) {
			largest = t.ID
		}
	}
	return largest
}
