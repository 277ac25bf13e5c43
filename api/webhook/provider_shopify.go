package webhook

// readShopify uses the delivery's id, which is the same in retries. Otherwise it uses the event's id with the topic,
// because all subscriptions share that id. X-Request-Id comes last: a proxy may set a new one each time.
func readShopify(_ Source, r Request, _ int) (Receipt, error) {
	payload, err := anyPayload(r.Body)
	if err != nil {
		return Receipt{}, err
	}
	topic := firstHeader(r, "X-Shopify-Topic", "Shopify-Topic")
	id, whole := shopifyID(r, topic)
	e := Event{
		ID:         id,
		RawType:    topic,
		OccurredAt: rfc3339.timeOrZero(firstHeader(r, "X-Shopify-Triggered-At", "Shopify-Triggered-At")),
		Payload:    payload,
	}
	if id == r.header("X-Request-Id") {
		e.kind = idGuessed
	}
	if !whole {
		e.lasting = append(appendSized(nil, firstHeader(r, "X-Shopify-Shop-Domain", "Shopify-Shop-Domain")), lastingJSON(payload)...)
	}
	o := fieldsOf(payload)
	e.Type = shopifyInquiry(shopifyTypes.normalise(topic, o.text("status")), o)
	return oneEvent(e), nil
}

// shopifyID also reports whether the id alone identifies the event. One action may change several things under one event's id.
func shopifyID(r Request, topic string) (id string, whole bool) {
	if id := firstHeader(r, "X-Shopify-Webhook-Id", "Shopify-Webhook-Id"); id != "" {
		return id, true
	}
	if id := firstHeader(r, "X-Shopify-Event-Id", "Shopify-Event-Id"); id != "" {
		return compositeID(id, topic), false
	}
	id = r.header("X-Request-Id")
	return id, id != ""
}

// firstHeader returns the first of several headers that the request has; "" if that one occurs twice.
func firstHeader(r Request, names ...string) string {
	for _, name := range names {
		if r.has(name) {
			return r.header(name)
		}
	}
	return ""
}
