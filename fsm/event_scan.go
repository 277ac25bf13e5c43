package fsm

// One Scan reads the rows of at most maxScannedEvents events, and ends once it has read or decoded maxScannedBytes of payloads.
const (
	maxScannedEvents = 128
	maxScannedBytes  = 256 << 10
)

// EventVisitor gets an event with its payload. It returns how many bytes it has decoded, and whether it wants another event.
type EventVisitor func(e *Event) (decodedBytes int, more bool)

// Scan calls visit for the selected events, newest first. It ignores the query's Name, NamePrefix and Limit. Each call does
// bounded work, so it may return without visiting any event even though more events follow. To continue, pass the return
// value `next` as the query's Before. `next` is 0 when the scan is complete.
func (l EventLog) Scan(q EventQuery, visit EventVisitor) (next uint64) {
	q.Name = ""
	q.NamePrefix = ""
	rows := 0
	bytes := 0
	more := true
	s := eventSearch{EventLog: l, EventQuery: q, mayRead: func(seq uint64) bool {
		rows++
		if !more || rows > maxScannedEvents || bytes >= maxScannedBytes {
			next = seq + 1
		}
		return next == 0
	}}
	s.run(func(_ groupTally, _ int64, stored []byte) bool {
		e := storedEvent(stored)
		readPayload(l.rows, e)
		var decoded int
		decoded, more = visit(e)
		bytes += max(decoded, len(e.Payload))
		return true
	})
	return next
}
