package fsm

import "fmt"

// From Level6 on, a warning about undelivered events names their destination, and is limited for each destination.

// rewarnOfFailureMs is the least time between two warnings about a destination's dead letters, or about its response 410.
const rewarnOfFailureMs = hourMs

// warnOfFailure warns a tenant of an attempt that has made a dead letter, or disabled a destination. A failed warning causes no further
// one, which would fail, too. A tenant without a source for warnings gets no event, because its lists show the failure already.
func (m *Machine) warnOfFailure(e *Event, kind string, a *Attempt) {
	d := m.directory
	s := d.SourceByID(e.Source)
	if !d.HasLevel(Level6) || s == nil || e.Provider == OwnProvider || d.SourceNamed(e.Tenant, OwnProvider, DefaultSourceName) == nil {
		return
	}
	m.notifyOfDestination(s, kind, rewarnOfFailureMs, failureFields(e, a))
}

func failureFields(e *Event, a *Attempt) string {
	return fmt.Sprintf(`"eventId":%q,"attempts":%d,"statusCode":%d`, e.ID, e.Attempts, a.StatusCode)
}

// OutageMs is how long all attempts to a destination must have failed before its tenant is warned.
const OutageMs = 5 * 60_000

// outageKind is the type of the warning that all attempts to a destination fail.
const outageKind = "destination.failing"

// outageOf returns the destination of an event, and the id of the record of its outage. s is nil if its tenant gets no such warning.
func (m *Machine) outageOf(e *Event) (s *Source, id RecordID) {
	d := m.directory
	s = d.SourceByID(e.Source)
	if !d.HasLevel(Level7) || s == nil || e.Provider == OwnProvider || d.SourceNamed(e.Tenant, OwnProvider, DefaultSourceName) == nil {
		return nil, id
	}
	return s, dedupeID(e.Tenant, 0, outageKind+"/"+s.PublicID)
}

// warnOfOutage follows each attempt, and warns once for each outage of a destination. A record lasts from the first failure to the next
// delivery, so a new leader neither delays nor repeats the warning. It is sent to the same tenants as that of warnOfFailure.
func (m *Machine) warnOfOutage(e *Event, a *Attempt) {
	s, id := m.outageOf(e)
	if s == nil {
		return
	}
	var outage Record
	key := m.dedupeKey(id)
	switch known, delivered := m.records.Get(key, m.clockMs, &outage), e.Status == EventProcessed; {
	case !known && !delivered:
		m.remember(id, key, e, "", rewarnMs)
	case known && delivered:
		m.countStored(e.Tenant, &outage, len(id.Scope)+len(id.Key), -1)
		m.records.Remove(key)
	case known && m.clockMs >= outage.ExpiresAtMs-rewarnMs+OutageMs:
		m.notifyEvery(m.directory.Tenant(e.Tenant), outageKind, fmt.Sprintf("%s.%d", id.Key, outage.CreatedAtMs), rewarnMs,
			aboutDestination(s, fmt.Sprintf(`%s,"failingSince":%q`, failureFields(e, a), instantText(outage.CreatedAtMs))))
	}
}

// notifyOfDestination calls notify, unless the destination has caused an event of that kind within everyMs. fields are those of a JSON
// object, without its braces.
func (m *Machine) notifyOfDestination(s *Source, kind string, everyMs int64, fields string) {
	m.notifyEvery(m.directory.Tenant(s.Tenant), kind, kind+"/"+s.PublicID, everyMs, aboutDestination(s, fields))
}

func aboutDestination(s *Source, fields string) string {
	return fmt.Sprintf(`{%s,"provider":%q,"source":%q,"destination":%q}`, fields, s.Provider, s.Name, s.DestinationName())
}

// maxWarningsBeyondLimits is how many undelivered warnings a tenant may have although its other events have used up its limits.
const maxWarningsBeyondLimits = 100

// admitsWarning reports whether an undelivered warning may be stored. It never evicts the dead letters that it may be about.
func (m *Machine) admitsWarning(e *Event, limits EventLimits) bool {
	count, bytes := m.events.tenants[e.Tenant].unsettled()
	return m.events.waiting(e.Source) < maxWarningsBeyondLimits || count < limits.Events && bytes+e.size() <= limits.Bytes
}
