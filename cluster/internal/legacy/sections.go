package legacy

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/syllecta/syllecta/snapshot"
)

// These are the sections that the conversion changes or adds. The sections for results (6), members (7) and daily usage (9)
// are copied unchanged.
const (
	sectionState   = 1
	sectionTenants = 2
	sectionKeys    = 3
	sectionUsage   = 4
	sectionLocks   = 5
	sectionPlans   = 8
	sectionAudit   = 10
	sectionSources = 11
	sectionEvents  = 12
	sectionStored  = 13
	sectionLinks   = 14
)

// The old release (581cd29) wrote snapshots in three layouts, called forms. A form is identified by the version of its first
// section, and `forms` maps that version to the versions of all sections.
//
// The form depended on the cluster's feature level, which rose only when the leader had heard from every member. So a new cluster
// began at level 2 if one of its first nodes started late. It then wrote the shorter forms until it reached level 4.
var forms = map[uint16][]uint16{
	2: {2, 1, 1, 1, 1, 1, 1},
	3: {3, 2, 2, 1, 1, 1, 1, 1, 1, 1},
	4: {4, 3, 2, 1, 1, 1, 1, 2, 1, 1, 1, 1, 1},
}

const (
	hourMs = 3_600_000
	dayMs  = 24 * hourMs
)

// converter holds what later sections need from earlier ones.
type converter struct {
	form      uint16
	clockMs   int64
	planOf    map[uint64]string          // by tenant
	retention map[string]retention       // by plan
	stored    map[uint64]map[int64]int64 // bytes, by tenant and by the hour in which they expire
}

// retention is how long a plan keeps events and their payloads; 0 is the default.
type retention struct{ eventMs, payloadMs int64 }

func newConverter() converter {
	return converter{planOf: map[uint64]string{}, retention: map[string]retention{}, stored: map[uint64]map[int64]int64{}}
}

func (c *converter) convert(section snapshot.SectionID, r *record) {
	switch section {
	case sectionState:
		c.state(r)
	case sectionTenants:
		c.tenant(r)
	case sectionKeys:
		r.keepRest()
		if c.form < 3 {
			r.insert(0, 0, 0) // scopes, end, last use
		}
	case sectionUsage:
		r.keepRest()
		r.insert(0, 0) // day and bytes of the tenant's own audit entries
	case sectionLocks:
		c.lock(r)
	case sectionPlans:
		c.plan(r)
	case sectionAudit:
		r.numbers(3) // number, index, time
		r.texts(4)   // actor
		r.insert(0)  // no tenant
		// The rest includes the entry's hash, which must not change. Operators keep such a hash, and later pass it to
		// `syllecta audit verify --expect`.
		r.keepRest()
	case sectionSources:
		source(r)
	case sectionEvents:
		c.event(r)
	case sectionStored:
		// This section counts each tenant's stored bytes. Only collect the counts here. converter.added writes them later,
		// combined with the bytes of the locks.
		r.drop(func() {
			for tenant := r.unsigned(); len(r.rest) > 0; {
				c.count(tenant, r.signed(), r.signed())
			}
		})
	default:
		r.keepRest()
	}
}

// added returns the new records that the conversion appends to a section, after the converted records.
func (c *converter) added(section snapshot.SectionID) (records [][]byte) {
	switch {
	case section == sectionPlans && c.form < 3: // the plan that every cluster begins with
		r := record{out: []byte("\x07starter")}
		r.insert(10_000, 20, 7*dayMs, 64<<10, 0, 0, 0, 0, 0)
		records = append(records, r.out)
	case section == sectionStored:
		for _, tenant := range slices.Sorted(maps.Keys(c.stored)) {
			r := record{out: binary.AppendUvarint(nil, tenant)}
			hours := c.stored[tenant]
			r.insert(int64(len(hours)))
			for _, hour := range slices.Sorted(maps.Keys(hours)) {
				r.insert(hour, hours[hour])
			}
			records = append(records, r.out)
		}
	}
	return records
}

func (c *converter) count(tenant uint64, hour, bytes int64) {
	if c.stored[tenant] == nil {
		c.stored[tenant] = map[int64]int64{}
	}
	c.stored[tenant][hour] += bytes
}

func (c *converter) state(r *record) {
	c.clockMs = r.signed()
	r.insert(0)  // offset of the wall clocks
	r.numbers(5) // index, term, epoch, grants, digest
	r.text()     // cluster
	r.fixed(32)  // secret of the keys' hashes
	r.drop(func() {
		r.unsigned()
		r.text()
	})
	r.out = append(r.out, 1, 0) // feature level 1, and an empty string for that level's version
	r.keepRest()
	if c.form < 4 {
		r.insert(0, 0) // last source and event
	}
	r.insert(0) // deliveries are not held
}

func (c *converter) tenant(r *record) {
	id := r.unsigned()
	r.texts(3)   // public id, slug, name
	r.numbers(2) // monthly claims, creation
	if c.form < 3 {
		r.insert(0, 0) // plan, suspended
	} else {
		c.planOf[id] = string(r.text())
	}
	r.keepRest()
	if c.form < 4 {
		r.insert(0, 0) // payload policy, data key
	}
}

func (c *converter) plan(r *record) {
	name := string(r.text())
	r.numbers(4) // limits of records
	if c.form < 4 {
		r.insert(0, 0, 0, 0, 0) // limits of events and of stored bytes
		return
	}
	r.signed() // monthly events
	c.retention[name] = retention{eventMs: r.signed(), payloadMs: r.signed()}
	r.keepRest()
}

// lock converts a lock, and adds the wall-clock time at which it was granted. It also counts the lock towards the tenant's
// stored bytes, which the old release did not do.
func (c *converter) lock(r *record) {
	const (
		keyHeadBytes = 5
		fixedBytes   = 128
		// lapsedMs is the minimum time for which feature level 1 keeps a lock after its lease has expired.
		lapsedMs  = 600_000
		neverHour = 1<<53/hourMs + 1
	)
	key := r.text()
	r.fixed(16)  // token
	r.unsigned() // fence
	owner := r.text()
	fingerprint := r.text()
	r.signed() // lease
	leaseEndMs := r.signed()
	createdMs := r.signed()
	ttlMs := r.signed()
	r.insert(createdMs)
	hour := max(leaseEndMs+lapsedMs, createdMs+ttlMs) / hourMs
	switch {
	case len(key) < keyHeadBytes:
		r.bad = true
		return
	case leaseEndMs == 0:
		hour = neverHour
	case max(leaseEndMs, createdMs+ttlMs) <= c.clockMs:
		// Drop the lock, because it had already expired in the old release. Level 1 keeps a lock for lapsedMs after its
		// lease, and so could bring this one back.
		r.out = r.out[:0]
		return
	}
	tenant := uint64(binary.LittleEndian.Uint32(key))
	size := fixedBytes + len(key) - keyHeadBytes + len(owner) + len(fingerprint)
	c.count(tenant, hour, int64(size))
}

// source converts a source, and adds two times. The time at which the source was disabled is approximated by its last
// update. The time at which its signing secret was made is approximated by the source's creation.
func source(r *record) {
	r.numbers(2) // id, tenant
	r.texts(4)   // public id, provider, name, callback
	disabled := r.unsigned() != 0
	r.texts(2)      // reason, options
	r.list(func() { // secrets
		r.texts(3)
		r.signed()
	})
	r.text()                      // signing secret
	r.numbers(2)                  // raw, window
	r.list(func() { r.signed() }) // retry delays
	r.numbers(2)                  // concurrency, rate
	createdMs := r.signed()
	updatedMs := r.signed()
	r.unsigned() // revision
	if disabled {
		r.insert(updatedMs, createdMs)
	} else {
		r.insert(0, createdMs)
	}
	r.keepRest()
}

// event converts an event, and adds the new fields.
//
// The old release kept held and failed events for ever, whereas level 1 removes them after a retention period. For these
// events, that period is counted from the time of the backup.
func (c *converter) event(r *record) {
	const (
		held, failed            = 2, 3
		noPayload, wholePayload = 0, 1
		warnPercent             = 80
	)
	plan := c.retention[c.planOf[r.unsigned()]]
	r.numbers(3) // id, source
	own := string(r.text()) == "syllecta"
	r.texts(4)   // source's name, provider's id, raw type, type
	r.numbers(3) // occurred, received, synthetic
	detail := r.text()
	status := r.unsigned()
	form := r.unsigned()
	r.text()     // payload
	r.fixed(16)  // its hash
	r.unsigned() // mismatch
	endless := status == held || status == failed
	if endless {
		r.replace(0) // next attempt
	} else {
		r.signed()
	}
	r.numbers(2) // attempts, tries
	r.list(func() {
		r.numbers(3) // start, latency, status
		r.texts(2)   // error, replay
		r.insert(0)  // no answer
	})
	r.text()                        // replay
	r.numbers(2)                    // replays, duplicates
	r.list(func() { r.numbers(2) }) // kept duplicates
	if endless {
		keepMs := cmp.Or(plan.eventMs, 180*dayMs)
		if form != noPayload {
			keepMs = min(keepMs, cmp.Or(plan.payloadMs, 30*dayMs))
		}
		// If the event can still be delivered, the tenant is warned before it is removed. The first sweep only gives that
		// warning, and is due after warnPercent of the retention period.
		if !own && (form == wholePayload || len(detail) > 0) {
			keepMs = keepMs * warnPercent / 100
		}
		r.replace(c.clockMs, c.clockMs+keepMs)
	} else {
		r.numbers(2) // end, next sweep
	}
	r.insert(0) // not expiring
}
