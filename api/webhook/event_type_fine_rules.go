package webhook

import "slices"

// fineRules has rules for each provider whose own event types are too coarse for routing. A rule makes a fine type, which is
// the provider's type followed by a detail from the payload. The first rule whose pattern matches the provider's type
// applies.
//
// A rule uses the first of its details that the payload has. So always add a new detail at the end of a rule's list.
// Otherwise some events would get another fine type than before, and a fine type must keep its meaning once it is released.
var fineRules = map[string][]fineRule{
	"adyen": {{types: "*", details: valueAt("/success", "/data/status")}},
	"discord": {
		{types: "interaction.2", details: valueAt("/data/name")},
		{types: "interaction.3", details: valueAt("/data/custom_id")},
		{types: "interaction.4", details: valueAt("/data/name")},
		{types: "interaction.5", details: valueAt("/data/custom_id")},
	},
	"github": {
		{types: "pull_request.closed", details: fieldIn("/pull_request", "merged"), absent: "unmerged"},
		{types: "pull_request_review.submitted", details: valueAt("/review/state")},
		{types: "issue_comment.*", details: fieldIn("/issue", "pull_request"), absent: "issue"},
		{types: "check_run.completed", details: valueAt("/check_run/conclusion")},
		{types: "check_suite.completed", details: valueAt("/check_suite/conclusion")},
		{types: "workflow_job.completed", details: valueAt("/workflow_job/conclusion")},
		{types: "workflow_run.completed", details: valueAt("/workflow_run/conclusion")},
		{types: "deployment_status.created", details: valueAt("/deployment_status/state")},
		{types: "status", details: valueAt("/state")},
		{types: "create", details: valueAt("/ref_type")},
		{types: "delete", details: valueAt("/ref_type")},
	},
	"gitlab": {
		{types: "note", details: valueAt("/object_attributes/noteable_type"), then: "/object_attributes/action"},
		{types: "pipeline", details: valueAt("/object_attributes/status")},
		{types: "build", details: valueAt("/build_status")},
		{types: "deployment", details: valueAt("/status")},
		{types: "release", details: valueAt("/action")},
		{types: "milestone", details: valueAt("/action", "/object_attributes/action")},
		{types: "emoji", details: valueAt("/event_type")},
		{types: "issue", details: valueAt("/object_attributes/action")},
		{types: "work_item", details: valueAt("/object_attributes/action")},
		{types: "merge_request", details: valueAt("/object_attributes/action")},
		{types: "wiki_page", details: valueAt("/object_attributes/action")},
	},
	"hubspot": {
		{types: "object.*", details: valueAt("/objectTypeId", "/associationType"), then: "/propertyName"},
		{types: "*.propertyChange", details: valueAt("/propertyName")},
		{types: "*.associationChange", details: valueAt("/associationType")},
	},
	"mailgun": {{types: "failed", details: valueAt("/event-data/severity")}},
	"meta": {
		{types: "*.messaging", details: messengerDetails("/entry/0/messaging/0")},
		{types: "*.standby", details: messengerDetails("/entry/0/standby/0")},
		{types: "instagram.messages", details: messengerDetails(metaChangeValue)},
		{types: "page.feed", details: valueAt(metaChangeValue + "/item"), then: metaChangeValue + "/verb"},
		{types: "whatsapp_business_account.messages",
			details: append(valueAt(metaChangeValue+"/messages/0/type"), fieldIn(metaChangeValue, "errors")...)},
		{types: "whatsapp_business_account.*_update", details: valueAt(metaChangeValue + "/event")},
	},
	"msgraph": {
		{types: "created", details: graphDetails}, {types: "updated", details: graphDetails}, {types: "deleted", details: graphDetails},
	},
	"paddle": {{types: "adjustment.*", details: valueAt("/data/action"), then: "/data/status"}},
	"paypal": {
		{types: "INVOICING.INVOICE.PAID", details: valueAt("/resource/invoice/status", "/resource/status")},
		{types: "CUSTOMER.DISPUTE.UPDATED", details: valueAt("/resource/status")},
	},
	"postmark": {
		{types: "Bounce", details: valueAt("/Type")},
		{types: "SubscriptionChange", details: []detail{{pointer: "/SuppressSending", word: "suppressed"}}, absent: "reactivated"},
	},
	"sendgrid": {
		{types: "bounce", details: valueAt("/type"), absent: "bounce"},
		{types: "account_status_change", details: valueAt("/type")},
	},
	"shopify": {{types: "order_transactions/create", details: valueAt("/kind"), then: "/status"}},
	"slack": {
		// An app's own messages have a bot_id, but no subtype.
		{types: "message", details: append(valueAt("/event/subtype"), detail{pointer: "/event/bot_id", word: "bot_message"}), absent: "plain"},
		{types: "slash_command", details: valueAt("/command")},
		{types: "block_actions", details: valueAt("/actions/0/action_id")},
		{types: "view_*", details: valueAt("/view/callback_id")},
		{types: "shortcut", details: valueAt("/callback_id")},
		{types: "message_action", details: valueAt("/callback_id")},
	},
	"square": {
		{types: "invoice.payment_made", details: valueAt("/data/object/invoice/status")},
		{types: "payment.created", details: valueAt("/data/object/payment/status")},
		{types: "terminal.checkout.updated", details: valueAt("/data/object/checkout/status")},
		{types: "terminal.refund.updated", details: valueAt("/data/object/refund/status")},
		{types: "order.updated", details: valueAt("/data/object/order_updated/state")},
		{types: "order.fulfillment.updated", details: valueAt("/data/object/order_fulfillment_updated/fulfillment_update/0/new_state")},
		{types: "subscription.updated", details: valueAt("/data/object/subscription/status")},
		{types: "booking.updated", details: valueAt("/data/object/booking/status")},
	},
	"stripe": {
		{types: "checkout.session.completed", details: valueAt("/data/object/payment_status")},
		{types: "customer.subscription.updated", details: valueAt("/data/object/status")},
		{types: "*refund.updated", details: valueAt("/data/object/status")},
	},
	"telegram": {
		{types: "message", details: telegramDetails("/message")},
		{types: "channel_post", details: telegramDetails("/channel_post")},
		{types: "business_message", details: telegramDetails("/business_message")},
		{types: "chat_member", details: valueAt("/chat_member/new_chat_member/status")},
		{types: "my_chat_member", details: valueAt("/my_chat_member/new_chat_member/status")},
	},
	// Twilio's raw type names the status of a message or a call. Twilio's other callbacks either have no raw type, or have
	// the raw type of the call to which they belong.
	"twilio": {
		{types: "", name: "callback", details: twilioDetails},
		{types: "message.", name: "callback", details: twilioDetails},
		{types: "call.*", name: "callback", details: twilioDetails},
	},
}

var graphDetails = valueAt("/value/0/resourceData/@odata.type")

var twilioDetails = append([]detail{
	{pointer: "/TranscriptionStatus", prefix: "transcription."}, {pointer: "/RecordingStatus", prefix: "recording."},
}, valueAt("/StatusCallbackEvent", "/EventType", "/StreamEvent", "/TranscriptionEvent")...)

// messengerDetails returns the details that distinguish the kinds of updates from Messenger and Instagram. The parameter
// update is the JSON pointer of the update.
func messengerDetails(update string) []detail {
	flags := []detail{
		{pointer: update + "/message/is_echo", word: "echo"},
		{pointer: update + "/message/is_deleted", word: "deleted"},
	}
	fields := fieldIn(update, "message", "delivery", "read", "postback", "reaction", "message_edit", "referral", "optin",
		"account_linking", "pass_thread_control", "take_thread_control", "request_thread_control", "app_roles",
		"policy_enforcement", "messaging_feedback", "game_play")
	hyphenated := []detail{{pointer: update + "/policy-enforcement", word: "policy_enforcement"}}
	return slices.Concat(flags, fields, hyphenated)
}

// telegramDetails returns the details that name the kind of content in a message. Their order matters, because the first
// match is used: a message with an animation also has the field document, and one with a venue also has the field location.
func telegramDetails(message string) []detail {
	return fieldIn(message, "text", "photo", "video", "animation", "audio", "voice", "video_note", "document", "sticker", "contact", "venue",
		"location", "poll", "dice", "successful_payment", "refunded_payment", "new_chat_members", "left_chat_member", "pinned_message",
		"web_app_data")
}
