package webhook

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

var metaScheme = &scheme{
	header: "X-Hub-Signature-256", prefix: "sha256=", hash: sha256.New, encoding: hexText, key: metaKey, signed: "{body}",
}

// metaKey returns the app secret of "app secret|verify token". The verify token travels in URLs, so it must never sign.
func metaKey(secret string) ([]byte, error) {
	app, token, _ := strings.Cut(secret, "|")
	if app == "" || token == "" || app == token || strings.TrimSpace(app) != app || strings.TrimSpace(token) != token {
		return nil, errors.New("is not the app secret, then |, then a verify token that differs from it")
	}
	return []byte(app), nil
}

// challengeMeta responds to the GET with which Meta tests a URL, if that has a verify token of the source.
func challengeMeta(s Source, r Request) (Receipt, bool) {
	sent := (&Token{Query: "hub.verify_token"}).sent(r)
	known := s.match(func(secret string) bool {
		_, token, _ := strings.Cut(secret, "|")
		return token != "" && slices.ContainsFunc(sent, func(text string) bool { return sameSecret(text, token) })
	})
	if r.Method != http.MethodGet || known == noSecret || !slices.Equal(r.queryValues("hub.mode"), []string{"subscribe"}) {
		return Receipt{}, false
	}
	return echoParameter(r, "hub.challenge")
}

// metaUpdates are the arrays in which an entry has its updates.
var metaUpdates = []string{"changes", "messaging", "standby"}

// readMeta makes an event of each update, because a retry may batch them differently. A payload is the body as Meta would have
// sent it with that update alone.
func readMeta(s Source, r Request, _ int) (Receipt, error) {
	receipt, err := splitMeta(r, whatsappUpdates)
	if err == nil && !s.BelowLevel7 {
		receipt.Events = splitEchoes(r, receipt.Events)
	}
	return receipt, err
}

// splitMeta also splits each change, by the elements of the named arrays in its value.
func splitMeta(r Request, arrays []string) (Receipt, error) {
	root, payload, err := parseBody(toUTF8(r.Body))
	if err != nil {
		return Receipt{}, err
	}
	entries, err := root.parts("entry")
	if err != nil {
		return Receipt{}, err
	}
	var all batch
	for _, entry := range entries {
		err := metaEntry(entry.value, arrays, r.ReceivedAt, func(e Event) error {
			e.RawType = strings.TrimSuffix(root.text("object")+"."+e.RawType, ".")
			e.Payload = root.narrowed(part{entry.array, e.Payload}, "entry")
			return all.add(r.context(), e)
		})
		if err != nil {
			return Receipt{}, err
		}
	}
	if len(all.events) == 1 {
		e := &all.events[0]
		e.Payload = payload
		if topic := root.text("topic"); topic != "" && e.RawType == "" { // Threads
			e.identify() // without the type, as earlier releases did
			e.RawType = strings.TrimSuffix(topic+"."+cmp.Or(root.text("values.field"), root.text("values.0.field")), ".")
		}
	}
	return Receipt{Events: all.events}, nil
}

// metaEntry adds the events of an entry. The payload of each is the entry with one update.
func metaEntry(value []byte, arrays []string, receivedAt time.Time, add func(Event) error) error {
	entry := fieldsOf(value)
	if entry == nil {
		return add(Event{Payload: value})
	}
	updates, err := entry.parts(metaUpdates...)
	if err != nil {
		return err
	}
	at := entry.time("time", unixSeconds)
	for _, update := range updates {
		inEntry := func(e Event) error {
			e.Payload = entry.narrowed(part{update.array, e.Payload}, metaUpdates...)
			return add(e)
		}
		switch o := fieldsOf(update.value); update.array {
		case "": // Instagram's comments have their field in the entry itself
			err = inEntry(Event{RawType: entry.text("field"), OccurredAt: at})
		case "changes":
			err = metaChange(update.value, arrays, at, receivedAt, inEntry)
		default: // the entry's time says when it was sent, so it does not tell updates apart
			err = inEntry(Event{
				ID: o.text("message.mid"), RawType: update.array, OccurredAt: o.time("timestamp", unixMillis), Payload: update.value,
				lasting: lastingJSON(update.value, "message.attachments.payload.url"), // the link expires, so a retry may have a new one
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// metaChangeIDs says where those changes have their id that happen only once to a thing.
var metaChangeIDs = map[string]string{"leadgen": "leadgen_id", "comments": "id", "live_comments": "id"}

// metaChange adds the events of a change: one for each message and status of WhatsApp, or else one without an id.
func metaChange(value []byte, arrays []string, at, receivedAt time.Time, add func(Event) error) error {
	change := fieldsOf(value)
	inner := fieldsOf(change["value"])
	items, err := inner.parts(arrays...)
	if err != nil {
		return err
	}
	if items[0].array != "" {
		return whatsappEvents(change, items, at, add)
	}
	e := Event{RawType: change.text("field"), OccurredAt: at, Payload: value}
	if id := inner.scalar(metaChangeIDs[e.RawType]); id != "" && metaChangeIDs[e.RawType] != "" { // a retry may have another time in its entry
		e.better = &betterID{id: compositeID(e.RawType, id), lasting: lastingJSON(value)}
	}
	if e.RawType == "messages" && inner["errors"] != nil {
		// WhatsApp's errors have neither an id nor a time. A retry must pass, or later errors would be lost.
		e.lasting = strconv.AppendInt(lastingJSON(value), receivedAt.UnixNano(), 10)
	}
	return add(e)
}
