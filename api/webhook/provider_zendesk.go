package webhook

// readZendesk uses the invocation's id, about which Zendesk promises nothing. Events are objects with id, type and time. Triggers
// send whatever their author wrote.
func readZendesk(_ Source, r Request, _ int) (Receipt, error) {
	payload, err := anyPayload(r.Body)
	if err != nil {
		return Receipt{}, err
	}
	e := Event{ID: r.header("X-Zendesk-Webhook-Invocation-Id"), Payload: payload}
	if o, err := parseObject(r.Body); err == nil {
		e.RawType, e.OccurredAt = o.text("type"), o.time("time", rfc3339)
		if id := o.text("id"); id != "" && o["zendesk_event_version"] != nil {
			e.better = &betterID{id: id, kind: idReused}
		}
	}
	return oneEvent(e), nil
}
