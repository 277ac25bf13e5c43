package fsm

import "fmt"

// From feature level 6 on, a warning about undelivered events names the destination of those events. The rate of such
// warnings is limited separately for each destination.

// rewarnOfFailureMs is the minimum time between two warnings of the same kind about one destination. It applies to two
// kinds: that the destination has dead letters, and that it has responded with status 410 (Gone).
const rewarnOfFailureMs = hourMs

// warnOfFailure warns a tenant that a delivery attempt has turned an event into a dead letter, or has caused a destination
// to be disabled.
func (m *Machine) warnOfFailure(e *Event, kind string, a *Attempt) {
	d := m.directory
	s := d.SourceByID(e.Source)
	if d.HasLevel(Level6) && s != nil && d.warnsOfFailures(e) {
		m.notifyOfDestination(s, kind, rewarnOfFailureMs, failureFields(e, a))
	}
}

// warnsOfFailures reports whether a failed attempt to deliver the event e may cause a warning. Warnings are themselves
// delivered as events, through a source of OwnProvider. There is no warning in three cases:
//
//   - e belongs to a temporary destination.
//   - e is itself a warning. The delivery of a further warning would fail, too.
//   - The tenant has no such source. Its lists of events already show the failure.
func (d *Directory) warnsOfFailures(e *Event) bool {
	return !e.Temporary() && e.Provider != OwnProvider && d.SourceNamed(e.Tenant, OwnProvider, DefaultSourceName) != nil
}

func failureFields(e *Event, a *Attempt) string {
	return fmt.Sprintf(`"eventId":%q,"attempts":%d,"statusCode":%d`, e.ID, e.Attempts, a.StatusCode)
}

// OutageMs is how long all attempts to a destination must have failed before its tenant is warned.
const OutageMs = 5 * 60_000

// outageKind is the type of the warning that all attempts to a destination fail.
const outageKind = "destination.failing"

// outageOf returns the destination of an event, and the id of the record that tracks the destination's outage. s is nil if
// the event cannot cause a warning about an outage.
func (m *Machine) outageOf(e *Event) (s *Source, id RecordID) {
	d := m.directory
	s = d.SourceByID(e.Source)
	if !d.HasLevel(Level7) || s == nil || !d.warnsOfFailures(e) {
		return nil, id
	}
	return s, dedupeID(e.Tenant, 0, outageKind+"/"+s.PublicID)
}

// warnOfOutage is called after each delivery attempt, and warns once for each outage of a destination. An internal record
// tracks the outage from the first failed attempt until the next successful one. That record is replicated, so a change of
// leader neither delays nor repeats the warning.
func (m *Machine) warnOfOutage(e *Event, a *Attempt) {
	s, id := m.outageOf(e)
	if s == nil {
		return
	}
	var outage Record
	key := m.dedupeKey(id)
	known := m.records.Get(key, m.clockMs, &outage)
	delivered := e.Status == EventProcessed
	// The record expires rewarnMs after the outage began, which gives the start on the cluster clock. startedMs is valid only
	// if the record was found.
	startedMs := outage.ExpiresAtMs - rewarnMs
	switch {
	case !known && !delivered: // an outage begins
		m.remember(id, key, e, "", rewarnMs)
	case known && delivered: // the outage ends
		m.countStored(e.Tenant, &outage, len(id.Scope)+len(id.Key), -1)
		m.records.Remove(key)
	case known && m.clockMs >= startedMs+OutageMs:
		topic := fmt.Sprintf("%s.%d", id.Key, outage.CreatedAtMs)
		fields := fmt.Sprintf(`%s,"failingSince":%q`, failureFields(e, a), instantText(outage.CreatedAtMs))
		m.notifyEvery(m.directory.Tenant(e.Tenant), outageKind, topic, rewarnMs, aboutDestination(s, fields))
	}
}

// notifyOfDestination sends the tenant a warning about the destination s, unless s has caused a warning of that kind within
// the last everyMs milliseconds. The parameter fields is the text of a JSON object without its braces.
func (m *Machine) notifyOfDestination(s *Source, kind string, everyMs int64, fields string) {
	m.notifyEvery(m.directory.Tenant(s.Tenant), kind, kind+"/"+s.PublicID, everyMs, aboutDestination(s, fields))
}

func aboutDestination(s *Source, fields string) string {
	return fmt.Sprintf(`{%s,"provider":%q,"source":%q,"destination":%q}`, fields, s.Provider, s.Name, s.DestinationName())
}

// maxWarningsBeyondLimits is how many undelivered warnings a tenant may have even if its other events have used up the
// tenant's limits.
const maxWarningsBeyondLimits = 100

// admitsWarning reports whether the undelivered warning e may be stored. No dead letters are evicted to make space for a
// warning, because the warning may be about those dead letters.
func (m *Machine) admitsWarning(e *Event, limits EventLimits) bool {
	if m.events.waiting(e.Source) < maxWarningsBeyondLimits {
		return true
	}
	count, bytes := m.events.tenants[e.Tenant].unsettled()
	return count < limits.Events && bytes+e.size() <= limits.Bytes
}
