package webhook

import "crypto/sha256"

var zendeskScheme = &scheme{
	header: "X-Zendesk-Webhook-Signature", hash: sha256.New, encoding: base64Text, key: rawKey,
	signed: "{timestamp}{body}", atHeader: "X-Zendesk-Webhook-Signature-Timestamp", atFormat: rfc3339,
}

// readZendesk reads a webhook from Zendesk, which sends two kinds. The body of a Zendesk event is an object with the fields
// id, type and time. The body that a Zendesk trigger sends is whatever the trigger's author wrote. For both kinds,
// readZendesk takes Event.ID from the header with the invocation id, although Zendesk gives no guarantees about that id.
func readZendesk(_ Source, r Request, _ int) (Receipt, error) {
	payload, err := anyPayload(r.Body)
	if err != nil {
		return Receipt{}, err
	}
	e := Event{ID: r.header("X-Zendesk-Webhook-Invocation-Id"), Payload: payload}
	if o, err := parseObject(r.Body); err == nil {
		e.RawType = o.text("type")
		e.OccurredAt = o.time("time", rfc3339)
		if id := o.text("id"); id != "" && o["zendesk_event_version"] != nil {
			e.better = &betterID{id: id, kind: idReused}
		}
	}
	return oneEvent(e), nil
}
