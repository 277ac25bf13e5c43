package redact

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

// marked finds the values that a test expects to be replaced: «"a string"» or «12.5» in JSON, and ‹text› within a string.
var marked = regexp.MustCompile(`«[^»]*»|‹[^›]*›`)

// beforeAndAfter returns a text without its marks, and the same text with its marked values replaced.
func beforeAndAfter(text string) (before, after string) {
	before = strings.NewReplacer("«", "", "»", "", "‹", "", "›", "").Replace(text)
	after = marked.ReplaceAllStringFunc(text, func(value string) string {
		if strings.HasPrefix(value, "«") {
			return string(quotedRedacted)
		}
		return Redacted
	})
	return before, after
}

// wantMarkedReplaced checks that exactly the marked values of each payload are replaced.
func wantMarkedReplaced(t *testing.T, payloads map[string]string) {
	t.Helper()
	for name, payload := range payloads {
		before, after := beforeAndAfter(payload)
		assert.Equal(t, name, redacted(t, before), after)
	}
}

func TestWhatsAppThroughMeta(t *testing.T) {
	t.Parallel()
	changes := map[string]string{
		"message": `"contacts":[{"profile":{"name":"Ann"},"wa_id":«"4915550123"»,"user_id":"DE.1349"}],
			"messages":[{"from":«"4915550123"»,"from_user_id":"DE.1349","id":"wamid.A","timestamp":"1700000000","text":{"body":"Hi"}}]`,
		"reply":  `"messages":[{"context":{"from":«"4915550999"»,"id":"wamid.B"}}]`,
		"status": `"statuses":[{"id":"wamid.A","status":"read","recipient_id":«"4915550123"»,"conversation":{"id":"c1"}}]`,
		"status in a group": `"statuses":[{"recipient_type":"group","recipient_participant_id":«"4915550123"»},
			{"participant_recipient_id":«"4915550123"»}]`,
		"shared contact": `"messages":[{"contacts":[{"vcard":«"QkVHSU46"»,"phones":[{"wa_id":«"4915550124"»}]}]}]`,
		"changed number": `"messages":[{"system":{"body":«"User Ann changed from 4915550123 to 4915550124"»,
			"customer":«"4915550123"»,"wa_id":«"4915550124"»,"new_wa_id":«4915550124»,"type":"user_changed_number"}}]`,
		"echo":        `"message_echoes":[{"from":«"4915550999"»,"to":«"4915550123"»,"id":"wamid.C"}]`,
		"nested echo": `"standby":{"message_echoes":[{"id":"wamid.C","message":{"to":«"4915550123"»}}]}`,
		"call":        `"calls":[{"id":"wacid.A","from":«"4915550123"»,"to":«"4915550999"»,"event":"connect"}]`,
		"history":     `"history":[{"threads":[{"id":«"4915550123"»,"messages":[{"to":«"4915550123"»,"id":"wamid.D"}]}]}]`,
		"group":       `"groups":[{"group_id":"g1","added_participants":[{"input":«"4915550123"»,"wa_id":«"4915550123"»}]}]`,
		"preferences": `"user_preferences":[{"wa_id":«"4915550123"»,"value":"stop"}]`,
		"location":    `"messages":[{"location":{"address":«"1 Main St"»,"latitude":52.52,"longitude":13.4,"name":"Cafe"}}]`,
		"form reply":  `"messages":[{"interactive":{"nfm_reply":{"response_json":"{\"from\":\"Berlin\",\"to\":\"Rome\"}"}}}]`,
	}
	for name, change := range changes {
		// The field that names the product comes last, because the order of fields must not matter.
		changes[name] = `{"entry":[{"id":"1022901293","changes":[{"value":{` + change + `}}]}],"object":"whatsapp_business_account"}`
	}
	changes["only the change"] = `{"messaging_product":"whatsapp","messages":[{"from":«"4915550123"»}]}`
	wantMarkedReplaced(t, changes)
}

func TestWhatsAppThroughTwilio(t *testing.T) {
	t.Parallel()
	wantMarkedReplaced(t, map[string]string{
		"message": `{"From":«"whatsapp:+4915550123"»,"To":«"whatsapp:+4915550999"»,"WaId":«"4915550123"»,"ProfileName":"Ann","Body":"Hi",
			"ChannelMetadata":"{\"type\":\"whatsapp\",\"data\":{\"context\":{\"ProfileName\":\"Ann\",\"WaId\":\"‹4915550123›\"}}}"}`,
		"without a plus sign": `{"To":«"whatsapp:4915550123"»,"ChannelPrefix":"whatsapp","ExternalUserId":"whatsapp:DE.1349"}`,
		"location":            `{"Latitude":"52.52","Longitude":"13.4","Address":«"1 Main St"»,"Label":"Cafe"}`,
	})

	// Twilio can send its fields in the URL's query, which is stored as a header.
	query, want := beforeAndAfter("From=‹whatsapp%3A%2B4915550123›&WaId=‹4915550123›&Body=Hi+there&n=4915550123&" +
		"ChannelMetadata=‹%7B%22WaId%22%3A%224915550123%22%7D›")
	assert.Equal(t, "query", Header(http.Header{"Query": {query}}).Get("Query"), want)
}

func TestOtherSendersAndRecipientsStay(t *testing.T) {
	t.Parallel()
	wantMarkedReplaced(t, map[string]string{
		"chat":      `{"messages":[{"from":"agent","to":"12345678"}],"threads":[{"id":"98765432101"}],"system":{"body":"joined"}}`,
		"period":    `{"channel":"whatsapp","context":{"from":"1700000000","to":"1700003600"},"customer":"cus_1","input":"x"}`,
		"Messenger": `{"object":"page","entry":[{"messaging":[{"sender":{"id":"6543210987"},"recipient":{"id":"1234567890"}}]}]}`,
		"other ids": `{"ottawa_id":"7","recipient_id":"8","ref":"order:4915550123"}`,
	})
}

func TestCoordinates(t *testing.T) {
	t.Parallel()
	wantMarkedReplaced(t, map[string]string{
		"order": `{"billing_address":{"latitude":«45.41»,"longitude":«-75.68»,"zip":"K2P"},"shipping_address":{"latitude":«"45.41"»},
			"customer":{"default_address":{"latitude":«45.41»,"longitude":null},"addresses":[{"longitude":«-75.68»}]}}`,
		"GraphQL": `{"shippingAddress":{"latitude":«45.41»,"coordinatesValidated":true},
			"addressesV2":{"edges":[{"node":{"latitude":«45.41»}}],"nodes":[{"longitude":«-75.68»,"city":"Ottawa"}]}}`,
		"nested":          `{"address":{"geo":{"lat":«1.5»,"lng":«2.5»},"location":{"type":"Point","coordinates":[«2.5»,«1.5»]}}}`,
		"flat":            `{"shipping_address_latitude":«1.5»,"billingAddress.lon":«2.5»}`,
		"after address":   `{"address":{"city":"Ottawa","flat":"x","name_long":"y"},"latitude":1.5}`,
		"store":           `{"name":"Shop","address1":«"1 Main St"»,"latitude":45.41,"location":{"lat":1.5,"lng":2.5}}`,
		"parcel position": `{"status":"in_transit","address1":null,"latitude":45.41,"longitude":-75.68}`,
	})
}
