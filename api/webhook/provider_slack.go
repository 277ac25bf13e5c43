package webhook

import (
	"bytes"
	"cmp"
	"fmt"
	"net/http"
)

// readSlack reads events (JSON), slash commands (a form) and interactions (a form whose field payload is JSON).
func readSlack(_ Source, r Request, _ int) (Receipt, error) {
	if isSlackJSON(r.Body) {
		return readSlackEvent(r.Body)
	}
	f, err := parseForm(string(r.Body))
	if err != nil {
		return Receipt{}, fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	if interaction := f.get("payload"); interaction != "" {
		return readSlackInteraction([]byte(interaction))
	}
	payload, err := f.payload()
	if err != nil {
		return Receipt{}, err
	}
	return oneEvent(Event{ID: f.get("trigger_id"), RawType: "slash_command", Payload: payload, lasting: lastingJSON(payload)}), nil
}

func isSlackJSON(body []byte) bool { return bytes.HasPrefix(bytes.TrimSpace(body), []byte("{")) }

func readSlackEvent(body []byte) (Receipt, error) {
	o, payload, err := parseBody(body)
	if err != nil {
		return Receipt{}, err
	}
	kind := o.text("type")
	if kind == "url_verification" {
		return Receipt{Handshake: true, Response: plainResponse(o.text("challenge"))}, nil
	}
	// Slack sends an event with the same id to every app that gets it, so the app's id is needed to tell these events apart.
	var app []byte
	if id := o.text("api_app_id"); id != "" {
		app = []byte(id)
	}
	return oneEvent(Event{
		ID: o.text("event_id"), scope: app, RawType: cmp.Or(o.text("event.type"), kind), Payload: payload,
		OccurredAt: o.firstTime("event_time", "event.event_ts", "minute_rate_limited"),
	}), nil
}

func readSlackInteraction(body []byte) (Receipt, error) {
	o, payload, err := parseBody(body)
	if err != nil {
		return Receipt{}, err
	}
	return oneEvent(Event{
		ID: o.text("trigger_id"), RawType: o.text("type"), OccurredAt: o.firstTime("action_ts", "actions.0.action_ts"), Payload: payload,
		lasting: lastingJSON(payload),
	}), nil
}

func plainResponse(text string) Response {
	return Response{Status: http.StatusOK, ContentType: "text/plain; charset=utf-8", Body: []byte(text)}
}
