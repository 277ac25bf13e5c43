package webhook

import (
	"cmp"
	"slices"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/syllecta/syllecta/fsm"
)

// fineRule says where events have the detail of their fine type. That type is the raw type, a colon and the detail.
type fineRule struct {
	types   string   // a pattern of raw types
	details []detail // the first that the payload has counts
	then    string   // a pointer whose text follows the detail after a dot
	absent  string   // the detail if the payload has none of them; with "" the event has no fine type
	name    string   // replaces the raw type, where that says nothing
}

// detail is the text at a pointer, after prefix. If word is set, the detail is that word for any value but null and false.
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

// valueAt returns details that are the texts at pointers.
func valueAt(pointers ...string) (details []detail) {
	for _, pointer := range pointers {
		details = append(details, detail{pointer: pointer})
	}
	return details
}

// fieldIn returns details that are the names of an object's fields.
func fieldIn(pointer string, names ...string) (details []detail) {
	for _, name := range names {
		details = append(details, detail{pointer: pointer + "/" + name, word: name})
	}
	return details
}

// watchFineType adds the fields of an event's fine type to a tree. After the scan, the returned function has that type.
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
		name, text := cmp.Or(rule.name, rawType), cmp.Or(cmp.Or(found...), rule.absent)
		if name == "" || text == "" {
			return ""
		}
		if more := then(); more != "" {
			text += "." + more
		}
		return name + ":" + text
	}
}
