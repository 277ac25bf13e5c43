package fsm

// The marks are boolean flags of an event. They are stored in the upper bits of one byte, whose lower bits hold the event's
// [eventPast] (what happened to the event earlier). The marks are part of the snapshot format. They are used from feature
// level 6 on, unless a mark's comment names a later level.
const (
	markSharesDuplicates = 1 << (3 + iota) // from Level8 on
	markByAge                              // from Level7 on
	markKeptOnArrival
	markForgotten
	markResent
)

// pastAndMarks returns the byte that stores e.past and the event's marks.
func (e *Event) pastAndMarks() byte {
	b := byte(e.past)
	if e.sharesDuplicates {
		b |= markSharesDuplicates
	}
	if e.byAge {
		b |= markByAge
	}
	if e.keptOnArrival {
		b |= markKeptOnArrival
	}
	if e.Forgotten {
		b |= markForgotten
	}
	if e.Resent {
		b |= markResent
	}
	return b
}

// pastAndMarks decodes the byte that stores e.past and the event's marks, and sets those fields of e. The parameter `marked`
// says whether the format allows marks, and whether it allows the value pastErased.
func (d *decoder) pastAndMarks(e *Event, marked bool) {
	var b byte
	if read := d.take(1, "past"); len(read) == 1 {
		b = read[0]
	}
	if marked {
		e.keptOnArrival = b&markKeptOnArrival != 0
		e.Forgotten = b&markForgotten != 0
		e.Resent = b&markResent != 0
		e.byAge = b&markByAge != 0
		e.sharesDuplicates = b&markSharesDuplicates != 0
		b &^= markSharesDuplicates | markByAge | markKeptOnArrival | markForgotten | markResent
	}
	e.past = eventPast(b)
	erasedTooEarly := e.Erased() && !marked
	if e.past >= eventPastEnd || erasedTooEarly {
		d.fail("past")
	}
}
