package fsm

// An event's type has several names (Type, RawType and FineType), and a query's Type may match any of them.
//
// To speed up queries, consecutive events form blocks. Within a block, similar events form a group, and the block counts the
// events of each group (see eventBlock and groupTally).
//
// For an event that is stored at Level6 or later, the group records all three names. So the counts are enough to answer a
// query by type. For an older event, the group keeps the format of earlier releases, which records only the name Type. If
// that name does not match the query, a search reads the RawType from the stored event itself.

// matchesType reports whether the query's pattern matches one of the names of an event's type. The rules are the same as for
// a destination's type patterns.
func (q *EventQuery) matchesType(e *Event) bool { return q.Type == "" || e.Kind().Matches(q.Type) }

// storedRawType returns the RawType of an event that appendStoredEvent has encoded. It is several times faster than
// storedEvent.
func storedRawType(stored []byte) string {
	d := decoder{b: stored}
	d.tenant()
	d.eventID()
	d.sourceID()
	d.bytes(1, MaxSlugBytes, "provider")
	d.bytes(1, MaxSlugBytes, "source name")
	d.bytes(1, MaxKeyBytes, "event id")
	rawType := d.string(0, MaxEventTypeBytes, "raw type")
	failOn(d.err)
	return rawType
}
