package webhook

import (
	"crypto/sha256"
	"encoding/hex"
	"net/url"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/fsm"
)

// idKind says how much an event's id proves.
type idKind uint8

const (
	// idPromised is an id that the provider, or the source's options, promise to be unique.
	idPromised idKind = iota
	// idReused is an id that the provider is known to give to several events, as its test button does.
	idReused
	// idGuessed is a value that only looks like an id.
	idGuessed
	// idOfContent is made from the content, because the provider sends no id.
	idOfContent
)

// compared says what two events with the same id must also share to be duplicates.
func (k idKind) compared(setting fsm.Dedupe) (content, query bool) {
	switch {
	case setting == fsm.DedupeID || setting == fsm.DedupeOff:
		return false, false
	case setting == fsm.DedupeContent, k == idOfContent, k == idGuessed && setting == fsm.DedupeAuto:
		return true, true
	default:
		return k == idReused, false
	}
}

// GuessesIDs reports whether the source takes a value for the id of which nobody has promised that it is unique.
func (s Source) GuessesIDs() bool {
	h := s.HMAC
	if s.Token != nil {
		h = s.Token.places()
	}
	return s.Provider == "zendesk" || s.Provider == "generic" && (h == nil || h.IDHeader == "" && h.IDPointer == "" && !h.IDOfBody)
}

// IgnoresQuery reports whether the source has idOfBody and no dedupe setting. Equal bodies are then one event, as in version 0.5.0.
func (s Source) IgnoresQuery() bool {
	return s.Dedupe == fsm.DedupeUnset && (s.HMAC != nil && s.HMAC.IDOfBody || s.Token != nil && s.Token.IDOfBody)
}

// betterID replaces the fields of an Event that have the same names.
type betterID struct {
	id      string
	kind    idKind
	lasting []byte
}

// identify gives an event its id, and all else by which the state machine recognises a duplicate. query is canonical.
func (s Source) identify(e *Event, query []byte) {
	if e.kind == idPromised && s.GuessesIDs() {
		e.kind = idGuessed
	}
	setting, better := s.Dedupe, e.better
	e.better = nil
	if better != nil && better.kind == idGuessed && s.finder().in(better.id) { // ids are not encrypted
		better = nil
	}
	switch {
	case s.BelowLevel6, s.IgnoresQuery():
		setting = fsm.DedupeID
	case e.Former.ID != "": // a hash of the content
		former := Event{ID: e.Former.ID, kind: idOfContent}
		former.distinguish(fsm.DedupeUnset, query)
		e.Former.Distinction = former.Distinction
	case better != nil && setting != fsm.DedupeUnset:
		former := *e
		former.identify()
		former.distinguish(fsm.DedupeUnset, query)
		e.Former = fsm.FormerID{ID: former.ID, Distinction: former.Distinction}
		e.ID, e.kind, e.lasting = better.id, better.kind, better.lasting
	}
	e.identify()
	e.distinguish(setting, query)
}

// distinguish makes the distinction of an event that has its id. The parts are the chosen fields, the content and the query. Each
// setting takes the first few, so the distinctions of a retry agree under all settings.
func (e *Event) distinguish(setting fsm.Dedupe, query []byte) {
	var parts []string
	add := func(b []byte) {
		sum := sha256.Sum256(append([]byte(e.ID+"\n"), b...)) // with the id, whose end may be cut for the distinction
		parts = append(parts, hex.EncodeToString(sum[:distinctionBytes]))
	}
	if e.lasting != nil {
		add(e.lasting)
	} else if e.scope != nil {
		add(e.scope)
	}
	withContent, withQuery := e.kind.compared(setting)
	if withContent && e.lasting == nil && e.kind != idOfContent {
		add(append(appendSized(nil, e.RawType), lastingJSON(e.Payload, e.changing...)...))
		if e.changing == nil {
			e.Repeats = fsm.RepeatsBody
		}
	}
	if withQuery {
		add(query)
	}
	if setting == fsm.DedupeOff {
		parts, e.Repeats = nil, fsm.RepeatsNever
	}
	e.Distinction = strings.Join(parts, fsm.DistinctionSeparator)
	e.lasting, e.scope, e.changing, e.kind = nil, nil, nil, 0
}

// canonical returns the parameters without their order and their spelling.
func (q Query) canonical() []byte {
	pairs := strings.Split(q.Text, "&")
	for i, pair := range pairs {
		name, value := decodePair(pair)
		pairs[i] = url.QueryEscape(name) + "=" + url.QueryEscape(value)
	}
	slices.Sort(pairs)
	return []byte(strings.Join(pairs, "&"))
}
