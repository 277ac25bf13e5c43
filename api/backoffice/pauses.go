package backoffice

import (
	"cmp"
	"context"

	"github.com/syllecta/syllecta/api/types"
)

// recentDeliveries is how many events the page of a destination shows.
const recentDeliveries = 10

// pauseCauses completes "The destination is paused, because".
var pauseCauses = map[string]string{
	"failures":    "its last attempt has failed",
	"retry_after": "it has asked for that with Retry-After",
	"missing_key": "the leader lacks the key that decrypts the payloads",
}

// sayPauseCause also has words for a cause of a later release.
func sayPauseCause(by string) string {
	if cause, ok := pauseCauses[by]; ok {
		return cause
	}
	return "of " + by
}

// sayProgress returns an event's last response and its next attempt, for a row of a list.
func (v *visit) sayProgress(e *types.Event) (last, next string) {
	if e.LastAttempt != nil {
		last = sayResponse(e.LastAttempt)
	}
	switch {
	case e.NextAttemptAt.IsZero():
	case e.NextAttemptAt.After(v.b.cfg.Now()):
		next = "next " + v.clock(e.NextAttemptAt)
	default:
		next = "due now"
	}
	return last, next
}

// addRecent adds a destination's latest events. An error leaves them out, because the page is of use without them.
func (s *openSource) addRecent(ctx context.Context, v *visit) {
	found, err := v.api.Events(ctx, types.EventQuery{EventFilter: s.eventFilter(), Limit: recentDeliveries, Counts: new(false)})
	if err != nil {
		return
	}
	for i := range found.Events {
		row := v.eventRow(&found.Events[i])
		row.Path = v.Path("events", row.ID)
		s.Recent = append(s.Recent, row)
	}
}

// eventFilter selects the events of a destination. Those that no destination took belong to none.
func (s *openSource) eventFilter() types.EventFilter {
	return types.EventFilter{Provider: s.filter.Get("provider"), Source: s.filter.Get("source"), Destination: cmp.Or(s.Destination, firstDestination)}
}

// retryNow starts the next attempts of a destination's queued events, and so ends its pause.
func retryNow(ctx context.Context, v *visit) (page, error) {
	s, err := v.sourceInPath(ctx, types.SourceQuery{})
	if err != nil {
		return nil, err
	}
	if _, err := v.replayPages(ctx, types.EventReplay{EventFilter: s.eventFilter(), Status: "queued"}); err != nil {
		return nil, err
	}
	return redirect(s.Path), nil
}
