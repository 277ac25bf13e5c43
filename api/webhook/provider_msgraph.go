package webhook

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
)

// unversionedEtag matches a missing etag, and Outlook's short one, which is the same for all versions of an item.
var unversionedEtag = regexp.MustCompile(`^(W/"..AAAA==")?$`)

// challengeGraph responds to the POST with which Microsoft Graph tests a URL. That has no secret.
func challengeGraph(_ Source, r Request) (Receipt, bool) { return echoParameter(r, "validationToken") }

// verifyGraph wants a secret of the source as the clientState of every notification. They may belong to several subscriptions.
func verifyGraph(s Source, r Request) (int, error) {
	match := func(state string) int { return s.match(func(secret string) bool { return sameSecret(state, secret) }) }
	if match(r.peek("/value/0", "clientState")("clientState")) == noSecret {
		return checkMatch(noSecret)
	}
	root, _ := parseObject(toUTF8(r.Body))
	items, _ := root.parts("value")
	matched := noSecret
	for _, item := range items {
		if matched = match(fieldsOf(item.value).text("clientState")); matched == noSecret {
			break
		}
	}
	return checkMatch(matched)
}

// readGraph makes an event of each notification. A payload is the body with that notification alone and without its clientState.
// It keeps the validationTokens, which the destination needs for encrypted content.
func readGraph(s Source, r Request, _ int) (Receipt, error) {
	root := fieldsOf(toUTF8(r.Body))
	items, _ := root.parts("value") // verifyGraph has read them
	var all batch
	for _, item := range items {
		o := fieldsOf(item.value)
		delete(o, "clientState")
		item.value = o.encode()
		e := Event{
			RawType: cmp.Or(o.text("lifecycleEvent"), o.text("changeType")), Payload: root.narrowed(item, "value"),
			lasting: lastingJSON(item.value, "subscriptionExpirationDateTime"),
		}
		switch {
		case o.text("id") != "":
			e.ID = compositeID(o.text("subscriptionId"), o.text("id"))
		case !s.BelowLevel7 && e.RawType == "created" && o.text("resourceData.id") != "" &&
			strings.EqualFold(textOf(o.member("resourceData", "@odata.type")), "#Microsoft.Graph.chatMessage"):
			// A chat message is created only once. Other resources, such as a member, can come back with the same id.
			former := e
			former.identify()
			e.Former.ID, e.lasting = former.ID, lastingJSON(item.value, "subscriptionExpirationDateTime", "encryptedContent")
		case unversionedEtag.MatchString(textOf(o.member("resourceData", "@odata.etag"))) && o.text("encryptedContent.dataKey") == "":
			// OneDrive sends the same bytes for every change. A retry must pass, or later changes would be lost.
			e.lasting = strconv.AppendInt(e.lasting, r.ReceivedAt.UnixNano(), 10)
		}
		if err := all.add(r.context(), e); err != nil {
			return Receipt{}, err
		}
	}
	return Receipt{Events: all.events, Body: all.events[0].Payload}, nil
}

func signGraphTest(r *Request, secret, _ string) error {
	item := fieldsOf(r.Body)
	item["clientState"] = quote(secret)
	r.Body = object{}.narrowed(part{"value", item.encode()})
	return nil
}
