package fsm

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/syllecta/syllecta/snapshot"
)

// usageHours is how many hours of usage are shown, including the current one.
const usageHours = 24

// HourUsage holds a tenant's counts for one hour.
type HourUsage struct {
	StartMs int64
	counts  [meterEnd - 1]int64
}

// Count returns the count of a meter.
func (u *HourUsage) Count(x Meter) int64 { return u.counts[x-1] }

// hourCounter counts a tenant's usage by hour, from feature level 5 on. The slice in the field `others` is shared with
// snapshots, so it is never changed in place.
type hourCounter struct {
	// others holds the hours that have counts, except the one in the field `current`, in chronological order. Each is less
	// than usageHours hours away from the hour in which usage was last counted. Some lie in the future if a wall clock was
	// set back.
	others  []HourUsage
	current HourUsage // empty after a restore
}

func (c *hourCounter) counting() bool { return c.current.counts != [meterEnd - 1]int64{} }

// add adds n to the meter x in the hour that contains dateMs, a wall-clock time in Unix milliseconds. n is at most
// maxUsageCount.
func (c *hourCounter) add(dateMs int64, x Meter, n int64) {
	startMs := dateMs - dateMs%hourMs
	if startMs != c.current.StartMs || !c.counting() {
		c.turn(startMs)
	}
	count := &c.current.counts[x-1]
	*count = min(*count+n, maxCount)
}

// turn makes the hour that begins at startMs the current one, and drops the hours that are too far from it.
func (c *hourCounter) turn(startMs int64) {
	all := c.all()
	*c = hourCounter{others: all[:0], current: HourUsage{StartMs: startMs}}
	for _, u := range all {
		distanceMs := max(u.StartMs-startMs, startMs-u.StartMs)
		if distanceMs == 0 {
			c.current = u
		} else if distanceMs < usageHours*hourMs {
			c.others = append(c.others, u)
		}
	}
}

// all returns a copy of the hours that have counts, in order.
func (c *hourCounter) all() []HourUsage {
	if !c.counting() {
		return slices.Clone(c.others)
	}
	all := slices.Concat(c.others, []HourUsage{c.current})
	slices.SortFunc(all, func(a, b HourUsage) int { return cmp.Compare(a.StartMs, b.StartMs) })
	return all
}

// hoursOf returns a tenant's hourly counts, which the caller may change.
func (u *usageTable) hoursOf(tenant TenantID) *hourCounter {
	for len(u.hours) < int(tenant) {
		u.hours = append(u.hours, hourCounter{})
	}
	return &u.hours[tenant-1]
}

// UsageHours returns a tenant's usage for each of 24 consecutive hours, including the hours without usage. The last hour is
// the one that contains the wall-clock time dateMs. Below feature level 5, UsageHours returns nil. Several calls may run at
// once.
func (m *Machine) UsageHours(tenant TenantID, dateMs int64) []HourUsage {
	if !m.directory.HasLevel(Level5) {
		return nil
	}
	hours := make([]HourUsage, usageHours)
	firstMs := dateMs - dateMs%hourMs - (usageHours-1)*hourMs
	for i := range hours {
		hours[i].StartMs = firstMs + int64(i)*hourMs
	}
	if tenant == 0 || int(tenant) > len(m.usage.hours) {
		return hours
	}
	for _, u := range m.usage.hours[tenant-1].all() {
		if i := (u.StartMs - firstMs) / hourMs; i >= 0 && i < usageHours {
			hours[i] = u
		}
	}
	return hours
}

func (s *Snapshot) writeUsageHours(w *snapshot.Writer) error {
	for i := range s.hours {
		for _, u := range s.hours[i].all() {
			b := binary.AppendVarint(binary.AppendUvarint(nil, uint64(i+1)), u.StartMs/hourMs)
			for _, n := range u.counts {
				b = binary.AppendVarint(b, n)
			}
			if err := w.Append(b); err != nil {
				return err
			}
		}
	}
	return nil
}

// readHour reads a tenant's usage in one hour. Hours must be in order.
func (s *sectionReader) readHour(f *codec) error {
	d := &f.in
	tenant := d.tenant()
	u := HourUsage{StartMs: d.integer(0, maxInstantMs/hourMs, "hour") * hourMs}
	for i := range u.counts {
		u.counts[i] = d.integer(0, maxCount, "count")
	}
	if d.err != nil || s.m.directory.Tenant(tenant) == nil {
		d.fail("hour without a tenant")
		return d.finish()
	}
	c := s.m.usage.hoursOf(tenant)
	n := len(c.others)
	outOfOrder := n > 0 && c.others[n-1].StartMs >= u.StartMs
	if n >= 2*usageHours || outOfOrder {
		d.fail("number or order of hours")
	}
	c.others = append(c.others, u)
	return d.finish()
}
