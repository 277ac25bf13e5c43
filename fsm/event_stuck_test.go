package fsm

import "testing"

func TestWhichEventsAreStuck(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		event Event
		last  Attempt
		want  bool
	}{
		"two failures":                  {Event{Attempts: 2, ScheduleAttempts: 2}, Attempt{}, false},
		"three failures":                {Event{Attempts: 3, ScheduleAttempts: 3}, Attempt{}, true},
		"retried by hand, or excused":   {Event{Attempts: 3}, Attempt{}, true},
		"a dead letter, just replayed":  {Event{Attempts: 10, Replays: 1, Replay: "r"}, Attempt{}, false},
		"a dead letter that fails anew": {Event{Attempts: 11, ScheduleAttempts: 1, Replays: 1, Replay: "r"}, Attempt{Replay: "r"}, true},
		"delivered thrice, failed once": {Event{Attempts: 4, ScheduleAttempts: 1, Replays: 3, Replay: "r"}, Attempt{Replay: "r"}, false},
		"held, replayed, failed thrice": {Event{Attempts: 3, ScheduleAttempts: 3, Replays: 1, Replay: "r"}, Attempt{Replay: "r"}, true},
		"for a temporary destination":   {Event{Attempts: 3, Destination: TemporaryPrefix + "a"}, Attempt{}, false},
	} {
		c.event.Status = EventQueued
		c.event.Kept = []Attempt{c.last}
		if got := c.event.Stuck(); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
