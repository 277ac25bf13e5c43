package webhook

import (
	"cmp"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

// metaChangeValue points to the content of a change in an event's payload, which has only one.
const metaChangeValue = "/entry/0/changes/0/value"

var pointerEscapes = strings.NewReplacer("~", "~0", "/", "~1")

// watchOrder adds the fields of an event's order key to a tree. After the scan, the returned function has the key.
func (r Router) watchOrder(tree *pointerTree, rawType string) func() string {
	switch {
	case r.OrderBy != "":
		return watchFirst(tree, r.OrderBy)
	case r.Provider == "telegram":
		// An update without a chat, such as an inline query, counts for the user's private chat, which has the user's id.
		return watchFirst(tree, below("/"+pointerEscapes.Replace(rawType), "chat/id", "message/chat/id", "voter_chat/id", "from/id", "user/id")...)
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

// watchMetaUser finds the user of a conversation. The sender of an echo is the business, which all conversations share.
func watchMetaUser(tree *pointerTree, update string) func() string {
	sender, recipient := watchFirst(tree, update+"/sender/id"), watchFirst(tree, update+"/recipient/id")
	echo := watchFirst(tree, update+"/message/is_echo")
	return func() string {
		if echo() == "true" {
			return recipient()
		}
		return sender()
	}
}

// watchFirst adds pointers to a tree. After the scan, the returned function has the text of the first one that has any.
func watchFirst(tree *pointerTree, pointers ...string) func() string {
	texts := make([]string, len(pointers))
	for i, pointer := range pointers {
		tree.add(pointer, func(value jsontext.Value) { texts[i] = plainText(value) })
	}
	return func() string { return cmp.Or(texts...) }
}

// below returns a pointer for each of the paths below a pointer.
func below(pointer string, paths ...string) []string {
	pointers := make([]string, len(paths))
	for i, path := range paths {
		pointers[i] = pointer + "/" + path
	}
	return pointers
}
