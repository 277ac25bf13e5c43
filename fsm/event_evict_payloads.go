package fsm

import "encoding/binary"

// EvictPayloads takes one step to give disk space back. The leader proposes it, because the machine knows no disk.
type EvictPayloads struct {
	Tenant TenantID
	Bytes  int64 // that are wanted, 1 or more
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

// apply evicts what exceeds the tenant's limits, and then the oldest payloads of delivered and ignored events. It changes at most
// MaxStepItems events. The result's Count is the number of bytes that it has freed.
func (c EvictPayloads) apply(m *Machine) Result {
	t := m.directory.Tenant(c.Tenant)
	if t == nil {
		return Result{Outcome: NotFound}
	}
	r, before := Result{Outcome: OK}, m.events.tenants[t.ID].bytes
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

// trimsForDisk reports whether a tenant is beyond its limits with events that a low disk may evict. From Level8 on, those that await
// a destination are spared.
func (m *Machine) trimsForDisk(t *Tenant) bool {
	if !m.needsTrim(t) {
		return false
	}
	return !m.directory.HasLevel(Level8) || m.events.oldestIn(t.ID, kindSettled, kindCached, kindBare) != nil
}

// hasCache reports whether an EvictPayloads would change an event of the tenant.
func (m *Machine) hasCache(t *Tenant) bool {
	return m.directory.HasLevel(Level7) && (m.trimsForDisk(t) || m.needsSorting(t) || m.events.queues.first(queueOf(kindCached, t.ID)) != nil)
}

// LargestCache returns the tenant for the next EvictPayloads, or 0 if no tenant has anything to evict. Several calls may run at once.
func (m *Machine) LargestCache() (largest TenantID) {
	for _, t := range m.directory.tenants {
		if m.events.tenants[t.ID].settledBytes > m.events.tenants[largest].settledBytes && m.hasCache(t) {
			largest = t.ID
		}
	}
	return largest
}
