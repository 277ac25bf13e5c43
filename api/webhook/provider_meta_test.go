package webhook

import (
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
)

// whatsappBody has one change, for the business's number 100.
func whatsappBody(value string) string {
	return `{"entry":[{"changes":[{"field":"messages","value":{"metadata":{"phone_number_id":"100"},` + value + `}}]}],"object":"wa"}`
}

func TestWhatsAppPartsHaveTheirOwnContact(t *testing.T) {
	t.Parallel()
	const (
		ann = `{"wa_id":"1","user_id":"US.a"}`
		bob = `{"user_id":"US.b","parent_user_id":"US.ENT.b"}`
		eve = `{"wa_id":"3"}`
	)
	for name, c := range map[string]struct {
		contacts, items string
		want            []string
	}{
		"senders": {
			ann + "," + bob + "," + eve, `"messages":[{"from":"3"},{"from_user_id":"US.b"},{"from":"+1"},{"from":"3"}]`,
			[]string{eve, bob, ann, eve},
		},
		"recipients": {
			ann + "," + bob + "," + eve, `"statuses":[{"recipient_id":"3"},{"recipient_user_id":"US.ENT.b"},{"recipient_user_id":"US.a"}]`,
			[]string{eve, bob, ann},
		},
		"members of a group": {
			bob + "," + eve,
			`"statuses":[{"recipient_id":"g","recipient_participant_id":"3"},{"recipient_id":"g","recipient_participant_user_id":"US.b"}]`,
			[]string{eve, bob},
		},
		"one without a contact":     {ann, `"messages":[{"from":"9","type":"system"},{"from":"1"}]`, []string{"", ann}},
		"a number that is no wa_id": {ann + "," + eve, `"messages":[{"from":"03"},{"from":"1"}]`, []string{eve, ann}},
	} {
		events := eventsOf(t, signed(t, "meta", whatsappBody(`"contacts":[`+c.contacts+`],`+c.items)))
		if len(events) != len(c.want) {
			t.Fatalf("%s: %d events", name, len(events))
		}
		for i, want := range c.want {
			if want != "" {
				want = "[" + want + "]"
			}
			if got := fieldsOf(events[i].Payload).value("entry.0.changes.0.value.contacts"); string(got) != want {
				t.Errorf("%s: event %d has %s, want %s", name, i, got, want)
			}
		}
	}
}

func TestMetaDuplicates(t *testing.T) {
	t.Parallel()
	var (
		image = whatsappBody(`"messages":[{"id":"wamid.1","image":{"id":"7","url":"https://a.example/?ext=1"},` +
			`"referral":{"image_url":"https://b.example/?ext=1"}}]`)
		read   = whatsappBody(`"statuses":[{"id":"wamid.1","status":"read","recipient_participant_id":"1"}]`)
		failed = whatsappBody(`"errors":[{"code":130429}]`)
		direct = `{"object":"instagram","entry":[{"messaging":[{"message":{"mid":"m","attachments":[{"payload":{"url":"?ext=1"}}]}}]}]}`
	)
	for name, c := range map[string]struct {
		body, old, with string
		duplicate       bool
	}{
		"a renewed link of WhatsApp":  {image, "ext=1", "ext=2", true},
		"a renewed link of Instagram": {direct, "ext=1", "ext=2", true},
		"another image":               {image, `"7"`, `"8"`, false},
		"to another number":           {image, `"100"`, `"200"`, false},
		"in another field":            {image, `"field":"messages"`, `"field":"history"`, false},
		"read by another member":      {read, `_id":"1"`, `_id":"2"`, false},
		"the message is deleted":      {direct, `"mid"`, `"is_deleted":true,"mid"`, false},
		"the same error later":        {failed, "", "", false},
	} {
		later := signed(t, "meta", strings.ReplaceAll(c.body, c.old, c.with))
		later.request.ReceivedAt = later.request.ReceivedAt.Add(time.Minute)
		if sameEvent(eventsOf(t, signed(t, "meta", c.body))[0], eventsOf(t, later)[0]) != c.duplicate {
			t.Errorf("%s: a duplicate? Want %v", name, c.duplicate)
		}
	}
}

func TestInstagramCommentsHaveTheirType(t *testing.T) {
	t.Parallel()
	const body = `{"object":"instagram","entry":[{"id":"1","time":1700000000,"field":"comments","value":{"id":"c1"}}]}`
	if e := eventsOf(t, signed(t, "meta", body))[0]; e.Type != "instagram.comments" || string(e.Payload) != body {
		t.Errorf("got %s: %s", e.Type, e.Payload)
	}
}

func TestThreadsHasATypeAndKeepsItsID(t *testing.T) {
	t.Parallel()
	for _, values := range []string{`{"field":"replies"}`, `[{"field":"replies"}]`} {
		body := `{"topic":"moderate","values":` + values + `}`
		untyped := Event{Payload: []byte(body)}
		untyped.identify()
		e := eventsOf(t, signed(t, "meta", body))[0]
		assert.Equal(t, body+": type", e.Type, "moderate.replies")
		assert.Equal(t, body+": id", e.ID, untyped.ID)
		assert.Equal(t, "payload", string(e.Payload), body)
	}
}
