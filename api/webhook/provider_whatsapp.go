package webhook

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"
)

// whatsappUpdates are the arrays in which a change of WhatsApp has its updates.
var whatsappUpdates = []string{"messages", "statuses"}

// whatsappLinks expire, so a retry may have new ones.
var whatsappLinks = []string{
	"audio.url", "document.url", "image.url", "sticker.url", "video.url",
	"referral.image_url", "referral.thumbnail_url", "referral.video_url",
}

// whatsappUsers are the fields in which a message or status names its user. A phone number may be missing, or differ from the
// contact's wa_id, so the user ids come first.
var whatsappUsers = []string{
	"from_user_id", "recipient_participant_user_id", "recipient_user_id", "from", "recipient_participant_id", "recipient_id", "to_user_id", "to",
}

// whatsappEvents adds an event for each of the items, which are the messages and statuses of the change.
func whatsappEvents(change object, items []part, at time.Time, add func(Event) error) error {
	field, inner := change.text("field"), fieldsOf(change["value"])
	// One source may serve several numbers, and Meta does not say that an id is unique across them.
	scope := appendSized(appendSized(nil, field), inner.scalar("metadata.phone_number_id"))
	contacts := contactsOf(items, inner["contacts"])
	for i, item := range items {
		if inner["contacts"] = contacts[i]; contacts[i] == nil {
			delete(inner, "contacts")
		}
		change["value"] = inner.narrowed(item, whatsappUpdates...)
		o := fieldsOf(item.value)
		e := Event{
			ID: o.text("id"), RawType: field, OccurredAt: cmp.Or(o.time("timestamp", unixSeconds), at), Payload: change.encode(),
			lasting: slices.Concat(scope, lastingJSON(item.value, whatsappLinks...)),
		}
		if item.array == "statuses" { // which have the id of their message
			if e.RawType = "statuses." + o.text("status"); e.ID != "" {
				e.ID = compositeID(e.ID, o.text("status"))
			}
		}
		if err := add(e); err != nil {
			return err
		}
	}
	return nil
}

// splitEchoes makes an event of each echo, which is a message that the business has sent. An echo's former id is that of its whole
// change, so a retry from below feature level 7 stays a duplicate. Echoes that would exceed the limits of a batch stay together.
func splitEchoes(r Request, events []Event) []Event {
	const echoes = "message_echoes"
	var all batch
	for _, whole := range events {
		parts := []Event{whole}
		if whole.ID == "" && whole.lasting == nil && descend(whole.Payload, pointerNames(metaChangeValue+"/"+echoes+"/0/id")) != nil {
			r.Body = whole.Payload
			split, err := splitMeta(r, []string{echoes})
			if err != nil {
				return events
			}
			whole.identify()
			parts = split.Events
			for i := range parts {
				parts[i].Former.ID = whole.ID
			}
		}
		for _, e := range parts {
			if all.add(r.context(), e) != nil {
				return events
			}
		}
	}
	return all.events
}

// contactsOf returns the array of contacts for each item, or nil for none. A destination takes the first contact for the item's
// user, so an item gets only its own. If no contact fits it, it gets those that fit no other item.
func contactsOf(items []part, all jsontext.Value) []jsontext.Value {
	contacts, _ := parseArray(all)
	if len(contacts) == 0 {
		return slices.Repeat([]jsontext.Value{all}, len(items))
	}
	byUser := map[string]int{}
	for i, contact := range contacts {
		o := fieldsOf(contact)
		for _, name := range []string{"wa_id", "user_id", "parent_user_id"} {
			byUser[o.scalar(name)] = i
		}
	}
	delete(byUser, "")
	arrays, own := make([]jsontext.Value, len(items)), make([]jsontext.Value, len(contacts))
	for i, item := range items {
		o := fieldsOf(item.value)
		for _, name := range whatsappUsers {
			if c, ok := byUser[strings.TrimPrefix(o.scalar(name), "+")]; ok {
				if own[c] == nil { // items share it, so that copies count only against the batch's limit
					own[c] = arrayOf(contacts[c])
				}
				arrays[i] = own[c]
				break
			}
		}
	}
	var left [][]byte
	for c, contact := range contacts {
		if own[c] == nil {
			left = append(left, contact)
		}
	}
	if left != nil {
		others := arrayOf(bytes.Join(left, []byte(",")))
		for i := range arrays {
			if arrays[i] == nil {
				arrays[i] = others
			}
		}
	}
	return arrays
}
