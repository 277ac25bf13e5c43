package webhook

import (
	"cmp"
	"slices"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/syllecta/syllecta/fsm"
)

// fineRule says how to make an event's fine type, a more specific type for routing. A fine type consists of the raw type
// (the type that the provider sends), a colon, and a detail from the payload.
type fineRule struct {
	types   string   // a pattern for the raw types to which the rule applies
	details []detail // candidates for the detail; the first that the payload has is used
	then    string   // a JSON Pointer; the text there is appended to the detail, after a dot
	absent  string   // the detail if no candidate is found; "" means no fine type in that case
	name    string   // if set, it is used instead of the raw type, which is not informative
}

// detail says where in a payload the detail of a fine type is found. Normally the detail is `prefix` followed by the text at
// the JSON Pointer `pointer`. If the field `word` is set, the detail is that word instead, provided that the value at the
// pointer is neither null nor false.
type detail struct{ pointer, word, prefix string }

func (d detail) of(value jsontext.Value) string {
	if d.word != "" {
		if value.Kind() == jsontext.KindNull || value.Kind() == jsontext.KindFalse {
			return ""
		}
		return d.word
	}
	if text := plainText(value); text != "" {
		return d.prefix + text
	}
	return ""
}

// valueAt returns one candidate for each JSON Pointer. The detail is the text at that pointer.
func valueAt(pointers ...string) (details []detail) {
	for _, pointer := range pointers {
		details = append(details, detail{pointer: pointer})
	}
	return details
}

// fieldIn returns one candidate for each name. The detail is the name itself, if the object at the pointer has such a field.
func fieldIn(pointer string, names ...string) (details []detail) {
	for _, name := range names {
		details = append(details, detail{pointer: pointer + "/" + name, word: name})
	}
	return details
}

// watchFineType makes the tree look for the payload fields from which an event's fine type is made. The returned function
// must be called after the tree has scanned the payload. It returns the fine type, or "" if the event has none.
func watchFineType(tree *pointerTree, provider, rawType string) func() string {
	rules := fineRules[provider]
	at := slices.IndexFunc(rules, func(r fineRule) bool { return fsm.MatchesPattern(r.types, rawType) })
	if at < 0 || strings.Contains(rawType, ":") || strings.HasSuffix(rawType, TestType) {
		return func() string { return "" }
	}
	rule := rules[at]
	found := make([]string, len(rule.details))
	for i, d := range rule.details {
		tree.add(d.pointer, func(value jsontext.Value) { found[i] = d.of(value) })
	}
	then := watchFirst(tree)
	if rule.then != "" {
		then = watchFirst(tree, rule.then)
	}
	return func() string {
		name := cmp.Or(rule.name, rawType)
		text := cmp.Or(cmp.Or(found...), rule.absent)
		if name == "" || text == "" {
			return ""
		}
		if more := then(); more != "" {
			text += "." + more
		}
		return name + ":" + text
	}
}
