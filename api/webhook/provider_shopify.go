package webhook

// readShopify reads a Shopify webhook. It takes the event's id from the first of these that the request has:
//
//   - The id of the delivery, which stays the same in retries.
//   - The value of X-Shopify-Event-Id together with the topic. The topic is needed because Shopify sends the same value to
//     all subscriptions that one action triggers.
//   - X-Request-Id. It comes last, because a proxy may set a new value for each retry.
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
		shop := firstHeader(r, "X-Shopify-Shop-Domain", "Shopify-Shop-Domain")
		e.lasting = append(appendSized(nil, shop), lastingJSON(payload)...)
	}
	o := fieldsOf(payload)
	e.Type = shopifyInquiry(shopifyTypes.normalise(topic, o.text("status")), o)
	return oneEvent(e), nil
}

// shopifyID returns the event's id, and reports whether that id alone identifies the event. An id from X-Shopify-Event-Id is
// not enough, because one action may change several objects under the same id.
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

// firstHeader goes through the names in order, and returns the value of the first header that the request has. It returns ""
// if the request has none of the headers, or if the header that it finds occurs twice.
func firstHeader(r Request, names ...string) string {
	for _, name := range names {
		if r.has(name) {
			return r.header(name)
		}
	}
	return ""
}
