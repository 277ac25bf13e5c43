package backoffice

import (
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestTimelineIsInOrder(t *testing.T) {
	t.Parallel()
	noon := time.Date(2026, time.November, 20, 12, 0, 0, 0, time.UTC)
	at := func(second int) types.Time { return types.Time{Time: noon.Add(time.Duration(second) * time.Second)} }
	attempts := func(seconds ...int) (log []types.EventAttempt) {
		for i, second := range seconds {
			log = append(log, types.EventAttempt{Number: int64(i + 1), Attempt: types.Attempt{At: at(second)}})
		}
		return log
	}
	duplicates := func(newestFirst ...int) (list []types.Duplicate) {
		for _, second := range newestFirst {
			list = append(list, types.Duplicate{At: at(second)})
		}
		return list
	}

	// Each step is written as its first word and the seconds of its time. All events arrive at second 10.
	for name, c := range map[string]struct {
		event types.Event
		want  string
	}{
		"duplicates around the delivery": {
			types.Event{Status: "processed", AttemptLog: attempts(11, 20), SettledAt: at(21), Duplicates: duplicates(40, 30, 15)},
			"Received 10, Attempt 11, Duplicate 15, Attempt 20, Delivered 21, Duplicate 30, Duplicate 40",
		},
		"duplicate of a dead letter": {
			types.Event{Status: "delivery_failed", AttemptLog: attempts(11), SettledAt: at(12), Duplicates: duplicates(30)},
			"Received 10, Attempt 11, Failed 12, Duplicate 30",
		},
		"duplicate of an erased event": {
			types.Event{Status: "ignored", Erased: true, SettledAt: at(20), Duplicates: duplicates(30)},
			"Received 10, Ignored 20, Duplicate 30",
		},
		"duplicate of an event over the plan's limit": {
			types.Event{Status: "held", SettledAt: at(10), Duplicates: duplicates(30)},
			"Received 10, Held 10, Duplicate 30",
		},
		"held by a suspension": {
			types.Event{Status: "held", AttemptLog: attempts(11), Duplicates: duplicates(30)},
			"Received 10, Attempt 11, Duplicate 30, Held",
		},
		"all at the same time": {
			types.Event{Status: "processed", AttemptLog: attempts(10, 10), SettledAt: at(10), Duplicates: duplicates(10)},
			"Received 10, Attempt 10, Attempt 10, Delivered 10, Duplicate 10",
		},
		"the clock was set back": {
			types.Event{Status: "processed", AttemptLog: attempts(12, 5), SettledAt: at(6)},
			"Received 10, Attempt 12, Attempt 05, Delivered 06",
		},
		"due since before the last attempt": {
			types.Event{Status: "queued", AttemptLog: attempts(11, 20), NextAttemptAt: at(10)},
			"Received 10, Attempt 11, Attempt 20, Attempt",
		},
		"replayed after a resend was allowed": {
			types.Event{Status: "queued", AttemptLog: attempts(11), NextAttemptAt: at(50), Forgotten: true},
			"Received 10, Attempt 11, One, Attempt 50",
		},
	} {
		v := &visit{b: &Backoffice{cfg: Config{Now: func() time.Time { return noon }}}, Zone: time.UTC}
		c.event.ReceivedAt = at(10)
		var steps []string
		for _, s := range v.storyOf(&c.event) {
			word := strings.Trim(strings.Fields(s.Text)[0], ",:")
			steps = append(steps, strings.TrimSpace(word+" "+strings.TrimPrefix(s.Time, "12:00:")))
		}
		assert.Equal(t, name, strings.Join(steps, ", "), c.want)
	}
}
