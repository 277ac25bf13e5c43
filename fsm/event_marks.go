package fsm

// The marks of an event share one byte with its eventPast. They are set from Level6 on, and are part of the snapshot format.
const (
	markSharesDuplicates = 1 << (3 + iota) // from Level8 on
	markByAge                              // from Level7 on
	markKeptOnArrival
	markForgotten
	markResent
)

// pastAndMarks returns the byte that stores an event's past and its marks.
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

// pastAndMarks reads that byte. marked says whether the format allows marks.
func (d *decoder) pastAndMarks(e *Event, marked bool) {
	var b byte
	if read := d.take(1, "past"); len(read) == 1 {
		b = read[0]
	}
	if marked {
		e.keptOnArrival, e.Forgotten, e.Resent = b&markKeptOnArrival != 0, b&markForgotten != 0, b&markResent != 0
		e.byAge = b&markByAge != 0
		e.sharesDuplicates = b&markSharesDuplicates != 0
		b &^= markSharesDuplicates | markByAge | markKeptOnArrival | markForgotten | markResent
	}
	if e.past = eventPast(b); e.past >= eventPastEnd || e.Erased() && !marked {
		d.fail("past")
	}
}
