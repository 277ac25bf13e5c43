package webhook

import (
	"net/http"
	"strings"
)

// Demands401 reports whether a provider wants status 401 for this request if its signature is wrong. Discord and Shopify
// test that with wrong signatures of their own, and reject an app that responds otherwise.
func Demands401(provider string, r Request) bool {
	switch provider {
	case "discord":
		return true
	case "shopify":
		topic := firstHeader(r, "X-Shopify-Topic", "Shopify-Topic")
		return topic == "customers/data_request" || topic == "customers/redact" || topic == "shop/redact"
	default:
		return false
	}
}

// respondToSlack acknowledges commands and interactions without a body: Slack shows a body to the user, or reads it as an
// instruction for the modal. A menu that asks for its options gets none.
func respondToSlack(r Request, e Event) Response {
	switch {
	case isSlackJSON(r.Body):
		return Response{}
	case e.RawType == "block_suggestion", e.RawType == "dialog_suggestion":
		return jsonResponse([]byte(`{"options":[]}`))
	default:
		return Response{Status: http.StatusOK}
	}
}

// respondToDiscord acknowledges a webhook event with 204. An interaction gets 202, which leaves the reply to the
// destination: any reply of ours would decide for it between a message and a modal, and who sees the message.
func respondToDiscord(_ Request, e Event) Response {
	if strings.HasPrefix(e.RawType, "interaction.") {
		return Response{Status: http.StatusAccepted}
	}
	return Response{Status: http.StatusNoContent}
}

// respondToTwilio sends TwiML without instructions. Conversations, whose types begin with "on", reads the response as
// JSON with changes to the action.
func respondToTwilio(_ Request, e Event) Response {
	if o, err := parseObject(e.Payload); err == nil && strings.HasPrefix(o.text("EventType"), "on") {
		return jsonResponse([]byte(`{}`))
	}
	return Response{Status: http.StatusOK, ContentType: "text/xml", Body: []byte("<Response/>")}
}
