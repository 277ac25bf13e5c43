package fsm

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/snapshot"
)

// storedBytes counts the size of locks and completed records, by tenant and by the hour in which they expire. Each counts
// until the end of that hour, even if it was removed from memory before. So the count depends on the commands alone,
// and takes one number for each hour in which records of a tenant expire.
type storedBytes struct {
	byTenant []tenantBytes // byTenant[i] is tenant i+1's
	captures uint64        // the number of snapshots
}

// tenantBytes counts one tenant's bytes. Until the hours are copied, they are shared with the newest snapshot.
type tenantBytes struct {
	hours  []hourBytes // ascending
	total  int64       // of hours, so that a claim need not add them up
	copied uint64      // the number of snapshots when the hours were copied
}

type hourBytes struct {
	hour  int64 // since 1970
	bytes int64 // 1 or more
}

// hourOf returns the hour of a time in milliseconds.
func hourOf(ms int64) int64 { return ms / hourMs }

// neverHour counts the locks that never expire. The cluster clock cannot reach it.
const neverHour = maxInstantMs/hourMs + 1

// lastHour returns the last hour in which a record counts.
func lastHour(expiresAtMs int64) int64 {
	if expiresAtMs == NeverMs {
		return neverHour
	}
	return hourOf(expiresAtMs)
}

// dropPast drops the hours before that of nowMs. It writes nothing that a copy of t shares.
func (t *tenantBytes) dropPast(nowMs int64) {
	for len(t.hours) > 0 && t.hours[0].hour < hourOf(nowMs) {
		t.total -= t.hours[0].bytes
		t.hours = t.hours[1:]
	}
}

// add adds bytes, which may be negative, for a record that expires at expiresAtMs. Removing bytes that were never
// counted has no effect.
func (s *storedBytes) add(tenant TenantID, expiresAtMs, bytes, nowMs int64) {
	for len(s.byTenant) < int(tenant) {
		s.byTenant = append(s.byTenant, tenantBytes{})
	}
	t := &s.byTenant[tenant-1]
	if t.copied != s.captures {
		t.hours, t.copied = slices.Clone(t.hours), s.captures
	}
	t.dropPast(nowMs)
	hour := lastHour(expiresAtMs)
	at, found := slices.BinarySearchFunc(t.hours, hour, func(h hourBytes, hour int64) int { return cmp.Compare(h.hour, hour) })
	if !found {
		t.hours = slices.Insert(t.hours, at, hourBytes{hour: hour})
	}
	bytes = max(bytes, -t.hours[at].bytes)
	t.total += bytes
	if t.hours[at].bytes += bytes; t.hours[at].bytes == 0 {
		t.hours = slices.Delete(t.hours, at, at+1)
	}
}

// of returns the size of a tenant's locks and completed records.
func (s *storedBytes) of(tenant TenantID, nowMs int64) int64 {
	if tenant == 0 || int(tenant) > len(s.byTenant) {
		return 0
	}
	t := s.byTenant[tenant-1] // a copy, because several calls may run at once
	t.dropPast(nowMs)
	return t.total
}

// capture returns the counts for a snapshot. A later change copies the tenant's hours first.
func (s *storedBytes) capture() []tenantBytes {
	s.captures++
	return slices.Clone(s.byTenant)
}

// countStored counts a new record (sign 1) or a deleted one (sign -1).
func (m *Machine) countStored(tenant TenantID, rec *Record, nameBytes int, sign int64) {
	headers, body := rec.Sizes()
	bytes := nameBytes + len(rec.Fingerprint) + headers + body
	m.stored.add(tenant, rec.ExpiresAtMs, sign*int64(bytes), m.clockMs)
}

// putLock saves and counts the lock of a key that has none.
func (m *Machine) putLock(key store.Key, l *store.Lock) {
	m.locks.Put(key, l, m.clockMs)
	m.stored.add(l.Tenant(), l.ExpiresAtMs(), l.Size(), m.clockMs)
}

// removeLock removes a lock, unless l is zero. An expired lock counts on: another node may have reaped it already, and
// could not subtract it.
func (m *Machine) removeLock(l *store.Lock) {
	if l.Key != nil && !l.Expired(m.clockMs) {
		m.stored.add(l.Tenant(), l.ExpiresAtMs(), -l.Size(), m.clockMs)
	}
	m.locks.Remove(l)
}

// recountLock moves a lock to the hour in which it expires with its new lease.
func (m *Machine) recountLock(c store.ExpiryChange) {
	if lastHour(c.FromMs) != lastHour(c.ToMs) {
		m.stored.add(c.Tenant, c.FromMs, -c.Size, m.clockMs)
		m.stored.add(c.Tenant, c.ToMs, c.Size, m.clockMs)
	}
}

// StoredBytes returns the size of a tenant's locks, completed records and events. A lock or record counts until a command
// removes it, or else until the end of the hour in which it expires. Several calls may run at once.
func (m *Machine) StoredBytes(tenant TenantID) int64 {
	return m.stored.of(tenant, m.clockMs) + m.events.tenants[tenant].bytes
}

// ReclaimableBytes returns the part of StoredBytes that makes room for new locks, records and events: from Level5 on, the
// settled events. Several calls may run at once.
func (m *Machine) ReclaimableBytes(tenant TenantID) int64 {
	if !m.directory.HasLevel(Level5) {
		return 0
	}
	return m.events.tenants[tenant].settledBytes
}

// fitPlan removes settled events until a tenant is within its plan's MaxStoredBytes. If there are too many for one
// command, the next goes on. From Level6 on, the rest of an entry removes none once it has removed maxEvictedPerEvent: after a plan
// was lowered, each of its commands would remove that many.
func (m *Machine) fitPlan(tenant TenantID) {
	if m.ReclaimableBytes(tenant) == 0 || m.fitted >= maxEvictedPerEvent && m.directory.HasLevel(Level6) {
		return
	}
	if limit := m.directory.PlanOf(m.directory.Tenant(tenant)).MaxStoredBytes; limit > 0 {
		m.fitted += m.evictUntil(tenant, eventTotals{}, func() bool { return m.StoredBytes(tenant) <= limit })
	}
}

// full reports whether a tenant stores as many bytes as its plan allows, without those that make room.
func (m *Machine) full(t *Tenant) (limit int64, full bool) {
	limit = m.directory.PlanOf(t).MaxStoredBytes
	return limit, limit > 0 && m.StoredBytes(t.ID)-m.ReclaimableBytes(t.ID) >= limit
}

// encodeStored encodes a tenant's hours, without past ones.
func encodeStored(tenant TenantID, t tenantBytes, nowMs int64) []byte {
	if t.dropPast(nowMs); len(t.hours) == 0 {
		return nil
	}
	b := binary.AppendUvarint(nil, uint64(tenant))
	b = binary.AppendVarint(b, int64(len(t.hours)))
	for _, h := range t.hours {
		b = binary.AppendVarint(b, h.hour)
		b = binary.AppendVarint(b, h.bytes)
	}
	return b
}

func (s *Snapshot) writeStored(w *snapshot.Writer) error {
	for i, t := range s.stored {
		if b := encodeStored(TenantID(i+1), t, s.clockMs); b != nil {
			if err := w.Append(b); err != nil {
				return err
			}
		}
	}
	return nil
}

// readStored reads a tenant's hours. Tenants must be in order.
func (s *sectionReader) readStored(d *decoder) error {
	tenant := d.tenant()
	var t tenantBytes
	last := hourOf(s.m.clockMs) - 1
	for n := d.integer(1, neverHour, "hours"); n > 0 && d.err == nil; n-- {
		h := hourBytes{d.integer(last+1, neverHour, "hour"), d.integer(1, maxCount, "bytes")}
		t.hours, last = append(t.hours, h), h.hour
		t.total += h.bytes
	}
	if err := d.finish(); err != nil {
		return err
	}
	stored := &s.m.stored
	if int(tenant) <= len(stored.byTenant) || s.m.directory.Tenant(tenant) == nil {
		return fmt.Errorf("%w: stored bytes without a tenant, or twice", ErrMalformed)
	}
	for len(stored.byTenant) < int(tenant)-1 {
		stored.byTenant = append(stored.byTenant, tenantBytes{})
	}
	stored.byTenant = append(stored.byTenant, t)
	return nil
}
