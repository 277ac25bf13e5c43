package fsm

import "encoding/binary"

// Bounds of a RecordUsage.
const (
	MaxUsageCounts = 1_024
	MaxKeyUses     = 1_024
)

// RecordUsage is the command that adds to the tenants' usage. The leader answers some requests without writing to the log.
// It counts their usage itself, and proposes those counts later with this command.
type RecordUsage struct {
	Counts []TenantCount // at most MaxUsageCounts
	Uses   []KeyUse      // at most MaxKeyUses
}

// TenantCount is an amount to add to one meter of a tenant.
type TenantCount struct {
	Tenant TenantID
	Meter  Meter
	Count  int64 // 1 or more
}

// KeyUse is when an API key was last used.
type KeyUse struct {
	Tenant   TenantID
	PublicID string
	AtMs     int64
}

func (RecordUsage) commandType() CommandType { return TypeRecordUsage }

func (c RecordUsage) appendPayload(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(c.Counts)))
	for _, n := range c.Counts {
		b = binary.AppendUvarint(b, uint64(n.Tenant))
		b = append(b, byte(n.Meter))
		b = binary.AppendVarint(b, n.Count)
	}
	b = binary.AppendUvarint(b, uint64(len(c.Uses)))
	for _, u := range c.Uses {
		b = binary.AppendUvarint(b, uint64(u.Tenant))
		b = appendString(b, u.PublicID)
		b = binary.AppendVarint(b, u.AtMs)
	}
	return b
}

// maxUsageCount is the largest count in a RecordUsage.
const maxUsageCount = 1 << 32

func decodeRecordUsage(d *decoder) Command {
	var c RecordUsage
	for range d.length(MaxUsageCounts, "counts") {
		c.Counts = append(c.Counts, TenantCount{
			Tenant: d.tenant(),
			Meter:  Meter(d.small(1, byte(meterEnd), "meter")),
			Count:  d.integer(1, maxUsageCount, "count"),
		})
	}
	for range d.length(MaxKeyUses, "uses") {
		c.Uses = append(c.Uses, KeyUse{
			Tenant:   d.tenant(),
			PublicID: d.string(1, MaxNameBytes, "key id"),
			AtMs:     d.integer(0, MaxTimestampMs, "used"),
		})
	}
	return c
}

func (c RecordUsage) apply(m *Machine) Result {
	for _, n := range c.Counts {
		m.count(n.Tenant, n.Meter, n.Count)
	}

	d := m.directory
	for _, u := range c.Uses {
		hour := u.AtMs - u.AtMs%hourMs
		old := d.key(u.Tenant, u.PublicID)
		if old == nil {
			continue
		}
		// A stored time that lies in the future came from a wrong wall clock, so an earlier time may replace it.
		upToDate := old.LastUsedMs >= hour && old.LastUsedMs <= m.wallMs()
		if upToDate {
			continue
		}

		if d == m.directory {
			d = d.clone()
		}
		k := *old
		k.LastUsedMs = hour
		d.setKey(&k)
	}
	m.directory = d
	return Result{Outcome: OK}
}
