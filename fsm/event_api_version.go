package fsm

import "strings"

// A provider may send one event in two API versions, if two webhook endpoints with the same URL are configured there. The
// second webhook is then dropped as a duplicate, although its version may be the only one that the destination understands.
// From Level8 on, the machine records this, so that the API can show a warning for the source.

// MaxAPIVersionBytes limits AcceptEvent.APIVersion.
const MaxAPIVersionBytes = 32

// mixedVersionsMs is how long a source remembers that a duplicate had another API version.
const mixedVersionsMs = dayMs

// ValidAPIVersion reports whether a text can be an AcceptEvent.APIVersion. Such a text needs no escaping in JSON or in a
// terminal.
func ValidAPIVersion(version string) bool {
	const allowed = "0123456789abcdefghijklmnopqrstuvwxyz.-_"
	return version != "" && len(version) <= MaxAPIVersionBytes && strings.Trim(version, allowed) == ""
}

// versionHeaders encodes an event's API version as JSON. The JSON is stored in the field Headers of the event's dedupe
// record, which is the record by which the machine recognizes duplicates of the event.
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

// noteVersions compares the API version of a duplicate with that of the original event. If they differ, it stores both
// versions, so that MixedVersions can return them.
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

// MixedVersions describes a source's latest duplicate whose API version differed from that of the original event. It returns
// the original's version and then the duplicate's. It returns nil if there was no such duplicate within the last day.
// Several calls may run at once.
func (m *Machine) MixedVersions(source *Source) []string {
	v := m.View(mixedVersionsID(source))
	if v.State != StateCompleted {
		return nil
	}
	return strings.Fields(strings.Trim(string(v.Record.Body), `"`))
}
