package fsm

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/snapshot"
)

// storedBytes counts the size of locks and completed records, by tenant and by the hour in which they expire. It needs just
// one number for each hour in which some of a tenant's records expire.
//
// Nodes remove expired locks and records at different times, but the counts must be the same on all nodes. So an expired
// lock or record counts until the end of the hour in which it expired, even if this node has already removed it. The counts
// then depend only on the commands.
type storedBytes struct {
	byTenant []tenantBytes // byTenant[i] is tenant i+1's
	captures uint64        // the number of snapshots captured so far
}

// tenantBytes counts one tenant's bytes. The slice `hours` is copied on write. If the field `copied` differs from
// storedBytes.captures, a snapshot may share that slice, and it must be copied before it is changed.
type tenantBytes struct {
	hours  []hourBytes // ascending
	total  int64       // the sum of the bytes in `hours`, so that a claim need not add them up
	copied uint64      // the value of storedBytes.captures when hours was last copied
}

type hourBytes struct {
	hour  int64 // since 1970
	bytes int64 // 1 or more
}

// hourOf returns the hour of a time in milliseconds.
func hourOf(ms int64) int64 { return ms / hourMs }

// neverHour is the hour under which the locks that never expire are counted. The cluster clock cannot reach that hour.
const neverHour = maxInstantMs/hourMs + 1

// lastHour returns the last hour in which a lock or record with that expiry time is counted as stored.
func lastHour(expiresAtMs int64) int64 {
	if expiresAtMs == NeverMs {
		return neverHour
	}
	return hourOf(expiresAtMs)
}

// dropPast drops the hours that had ended by nowMs. It only reslices t.hours and changes no element, so it is safe to call
// on a copy of t.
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
		t.hours = slices.Clone(t.hours)
		t.copied = s.captures
	}
	t.dropPast(nowMs)

	hour := lastHour(expiresAtMs)
	at, found := slices.BinarySearchFunc(t.hours, hour, func(h hourBytes, hour int64) int { return cmp.Compare(h.hour, hour) })
	if !found {
		t.hours = slices.Insert(t.hours, at, hourBytes{hour: hour})
	}
	bytes = max(bytes, -t.hours[at].bytes)
	t.total += bytes
	t.hours[at].bytes += bytes
	if t.hours[at].bytes == 0 {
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

// capture returns the counts for a snapshot. The result shares each tenant's slice of hours with s, so a later change copies
// that slice first.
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

// putLock stores a lock, and adds its size to the stored bytes. The key must not have a lock yet.
func (m *Machine) putLock(key store.Key, l *store.Lock) {
	m.locks.Put(key, l, m.clockMs)
	m.stored.add(l.Tenant(), l.ExpiresAtMs(), l.Size(), m.clockMs)
}

// removeLock removes a lock, unless l is the zero Lock. If the lock has expired, removeLock does not subtract its size from
// the stored bytes. Nodes drop expired locks at different times, so another node may no longer have this lock. That node
// could not subtract the size, and the counts of the two nodes would differ.
func (m *Machine) removeLock(l *store.Lock) {
	if l.Key != nil && !l.Expired(m.clockMs) {
		m.stored.add(l.Tenant(), l.ExpiresAtMs(), -l.Size(), m.clockMs)
	}
	m.locks.Remove(l)
}

// dropFingerprint removes a lock's fingerprint, and subtracts its size from the stored bytes.
func (m *Machine) dropFingerprint(l *store.Lock) {
	m.stored.add(l.Tenant(), l.ExpiresAtMs(), -int64(len(l.Fingerprint)), m.clockMs)
	m.locks.DropFingerprint(l)
}

// recountLock updates the counts after a lock got a new lease. It moves the lock's size from the hour of its old expiry to
// the hour of its new one.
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

// ReclaimableBytes returns the part of StoredBytes that can be evicted to make space for new locks, records and events. From
// feature level 5 on, that is the size of the settled events, which are those that were delivered or ignored. Below that
// level, it is 0. Several calls may run at once.
func (m *Machine) ReclaimableBytes(tenant TenantID) int64 {
	if !m.directory.HasLevel(Level5) {
		return 0
	}
	return m.events.tenants[tenant].settledBytes
}

// fitPlan evicts settled events until a tenant is within its plan's MaxStoredBytes. If there are too many events to evict in
// one command, the next command continues.
//
// From feature level 6 on, there is also a limit for each log entry: once the commands of an entry have evicted
// maxEvictedPerEvent events, its remaining commands evict nothing. Without that limit, every command of an entry could evict
// that many events after a plan's limit was lowered.
func (m *Machine) fitPlan(tenant TenantID) {
	if m.ReclaimableBytes(tenant) == 0 {
		return
	}
	if m.fitted >= maxEvictedPerEvent && m.directory.HasLevel(Level6) {
		return
	}
	if limit := m.directory.PlanOf(m.directory.Tenant(tenant)).MaxStoredBytes; limit > 0 {
		m.fitted += m.evictUntil(tenant, eventTotals{}, func() bool { return m.StoredBytes(tenant) <= limit })
	}
}

// full reports whether a tenant stores as many bytes as its plan allows, not counting ReclaimableBytes.
func (m *Machine) full(t *Tenant) (limit int64, full bool) {
	limit = m.directory.PlanOf(t).MaxStoredBytes
	return limit, limit > 0 && m.StoredBytes(t.ID)-m.ReclaimableBytes(t.ID) >= limit
}

// encodeStored encodes a tenant's hours, without past ones.
func encodeStored(tenant TenantID, t tenantBytes, nowMs int64) []byte {
	t.dropPast(nowMs)
	if len(t.hours) == 0 {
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
func (s *sectionReader) readStored(f *codec) error {
	d := &f.in
	tenant := d.tenant()
	var t tenantBytes
	last := hourOf(s.m.clockMs) - 1
	for n := d.integer(1, neverHour, "hours"); n > 0 && d.err == nil; n-- {
		h := hourBytes{d.integer(last+1, neverHour, "hour"), d.integer(1, maxCount, "bytes")}
		t.hours = append(t.hours, h)
		last = h.hour
		t.total += h.bytes
	}
	if err := d.finish(); err != nil {
		return err
	}

	stored := &s.m.stored
	if int(tenant) <= len(stored.byTenant) || s.m.directory.Tenant(tenant) == nil {
		return fmt.Errorf("%w: duplicate stored bytes, or stored bytes without a tenant", ErrMalformed)
	}
	for len(stored.byTenant) < int(tenant)-1 {
		stored.byTenant = append(stored.byTenant, tenantBytes{})
	}
	stored.byTenant = append(stored.byTenant, t)
	return nil
}
