package webhook

import (
	"cmp"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

// metaChangeValue is a JSON Pointer into the payload of a Meta event. That payload has a list "changes" with only one
// element, and the pointer leads to the field "value" of that element.
const metaChangeValue = "/entry/0/changes/0/value"

var pointerEscapes = strings.NewReplacer("~", "~0", "/", "~1")

// watchOrder prepares the search for an event's order key. Events with the same order key are delivered in order. watchOrder
// adds to the tree the JSON Pointers of the fields that may hold the key. Call the returned function after the tree has
// scanned the payload, to get the key.
func (r Router) watchOrder(tree *pointerTree, rawType string) func() string {
	switch header, isHeader := HeaderNamedBy(r.OrderBy); {
	case isHeader:
		return func() string { return r.Header.Get(header) }
	case r.OrderBy != "":
		return watchFirst(tree, r.OrderBy)
	case r.Provider == "telegram":
		// Telegram's events, which it calls updates, are ordered by chat. Some updates have no chat, such as an inline
		// query. They are ordered with the user's private chat, whose id is the user's id.
		update := "/" + pointerEscapes.Replace(rawType)
		return watchFirst(tree, below(update, "chat/id", "message/chat/id", "voter_chat/id", "from/id", "user/id")...)
	case r.Provider != "meta":
		return watchFirst(tree)
	}
	switch object, field, _ := strings.Cut(rawType, "."); {
	case field == "messaging" || field == "standby":
		return watchMetaUser(tree, "/entry/0/"+field+"/0")
	case object != "whatsapp_business_account":
		return watchMetaUser(tree, metaChangeValue) // Instagram also sends messages as changes
	case strings.HasPrefix(field, "statuses."):
		return watchFirst(tree, below(metaChangeValue+"/statuses/0", whatsappUsers...)...)
	case strings.HasSuffix(field, "message_echoes"):
		return watchFirst(tree, below(metaChangeValue+"/message_echoes/0", "to_user_id", "to")...)
	default:
		return watchFirst(tree, below(metaChangeValue+"/messages/0", whatsappUsers...)...)
	}
}

// watchMetaUser finds the user of a conversation, who is normally the sender. The exception is an echo, which is a copy of a
// message that the business has sent. There the user is the recipient, because the sender is the same in all conversations.
func watchMetaUser(tree *pointerTree, update string) func() string {
	sender := watchFirst(tree, update+"/sender/id")
	recipient := watchFirst(tree, update+"/recipient/id")
	echo := watchFirst(tree, update+"/message/is_echo")
	return func() string {
		if echo() == "true" {
			return recipient()
		}
		return sender()
	}
}

// watchFirst adds JSON Pointers to a tree. After the tree has scanned a payload, the returned function yields the first
// non-empty text that these pointers point to.
func watchFirst(tree *pointerTree, pointers ...string) func() string {
	texts := make([]string, len(pointers))
	for i, pointer := range pointers {
		tree.add(pointer, func(value jsontext.Value) { texts[i] = plainText(value) })
	}
	return func() string { return cmp.Or(texts...) }
}

// below appends each of the paths to a JSON Pointer, and returns the resulting pointers.
func below(pointer string, paths ...string) []string {
	pointers := make([]string, len(paths))
	for i, path := range paths {
		pointers[i] = pointer + "/" + path
	}
	return pointers
}
