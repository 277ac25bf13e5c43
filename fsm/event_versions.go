package fsm

import "strings"

// A provider may send one event in two API versions, to two endpoints with the same URL. The later webhook is a duplicate, although
// the destination may understand only that one. From Level8 on, the machine notices this, so that the source can warn of it.

// MaxAPIVersionBytes limits AcceptEvent.APIVersion.
const MaxAPIVersionBytes = 32

// mixedVersionsMs is how long a source remembers that a duplicate had another API version.
const mixedVersionsMs = dayMs

// ValidAPIVersion reports whether a text can be an AcceptEvent.APIVersion. Such a text needs no escaping in JSON or in a terminal.
func ValidAPIVersion(version string) bool {
	const allowed = "0123456789abcdefghijklmnopqrstuvwxyz.-_"
	return version != "" && len(version) <= MaxAPIVersionBytes && strings.Trim(version, allowed) == ""
}

// versionHeaders returns the Headers of the record that remembers an event of that API version.
func versionHeaders(version string) []byte {
	if version == "" {
		return []byte("{}")
	}
	return []byte(`{"v":"` + version + `"}`)
}

// rememberedVersion returns the API version that versionHeaders has stored, or "".
func rememberedVersion(remembered *Record) string {
	rest, _ := strings.CutPrefix(string(remembered.Headers), `{"v":"`)
	if version, ok := strings.CutSuffix(rest, `"}`); ok {
		return version
	}
	return ""
}

func mixedVersionsID(source *Source) RecordID {
	return dedupeID(source.Tenant, 0, "versions/"+source.OriginID())
}

// noteVersions remembers it if a duplicate has another API version than the first webhook had.
func (m *Machine) noteVersions(duplicate *AcceptEvent, remembered *Record) {
	first := rememberedVersion(remembered)
	source := m.directory.SourceByID(duplicate.Source)
	if first == "" || duplicate.APIVersion == "" || first == duplicate.APIVersion || source == nil {
		return
	}
	id := mixedVersionsID(source)
	key := m.dedupeKey(id)
	var earlier Record
	if m.records.Get(key, m.clockMs, &earlier) {
		m.countStored(id.Tenant, &earlier, len(id.Scope)+len(id.Key), -1)
		m.records.Remove(key)
	}
	m.keepRecord(id, key, &Record{
		Status: statusRemembered, Headers: versionHeaders(""), Body: quoted(first + " " + duplicate.APIVersion),
		CreatedAtMs: m.wallMs(), ExpiresAtMs: m.clockMs + mixedVersionsMs,
	})
}

// MixedVersions returns the API versions of a source's latest duplicate that had another version than its event, the event's first.
// It returns nil if there was none for a day. Several calls may run at once.
func (m *Machine) MixedVersions(source *Source) []string {
	v := m.View(mixedVersionsID(source))
	if v.State != StateCompleted {
		return nil
	}
	return strings.Fields(strings.Trim(string(v.Record.Body), `"`))
}
