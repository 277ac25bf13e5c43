package webhook

import (
	"cmp"
	"time"
)

var postmarkToken = &Token{Basic: true}

// readPostmark does not use MessageID as the id, because all events of a message share it, even those for different
// recipients.
func readPostmark(_ Source, r Request, _ int) (Receipt, error) {
	o, payload, err := parseBody(r.Body)
	if err != nil {
		return Receipt{}, err
	}
	var at time.Time
	for _, name := range []string{"DeliveredAt", "BouncedAt", "ReceivedAt", "ChangedAt"} {
		at = cmp.Or(at, o.time(name, rfc3339))
	}
	return oneEvent(Event{
		ID: r.header("X-PM-Webhook-Trace-Id"), RawType: cmp.Or(o.text("RecordType"), "Inbound"), OccurredAt: at, Payload: payload,
		lasting: lastingJSON(payload),
	}), nil
}
