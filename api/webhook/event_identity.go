package webhook

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"net/url"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
)

// MaxIDBytes bounds an event's id.
const MaxIDBytes = 512

// compositeID joins parts to one id. Different parts never give the same id.
func compositeID(parts ...string) string {
	escaped := make([]string, len(parts))
	for i, part := range parts {
		escaped[i] = url.PathEscape(part)
	}
	return strings.Join(escaped, "/")
}

// contentID makes an id from the content, for providers whose events have none. Only identical bytes give the same id.
func contentID(content []byte) string {
	sum := sha256.Sum256(content)
	return "sha256:" + hex.EncodeToString(sum[:])
}

// distinctionBytes is the length of each hash in Event.Distinction, which tells apart events that have the same id. The
// hashes can be short, because only a few events share an id.
const distinctionBytes = 8

// identify makes sure that the event has an ID that can be stored. If the ID is missing, it uses a hash of the event's
// content. If the ID is unusable, for example because it is too long, it uses a hash of that ID.
func (e *Event) identify() {
	switch {
	case e.ID == "":
		if e.lasting == nil {
			e.lasting = lastingJSON(e.Payload)
		}
		e.ID = contentID(append([]byte(compositeID(e.RawType, "")), e.lasting...)) // the type may be from a header
		e.kind = idOfContent
		e.lasting = nil
		e.scope = nil
	case !usableID(e.ID):
		e.ID = contentID([]byte(e.ID))
	}
}

// lastingJSON returns the content of a JSON value that stays the same when the provider sends the event again. It ignores
// spacing, the order of fields, and the fields at the paths that the parameter `changing` lists. A path that leads through
// an array applies to every element. The result is only good for hashing.
func lastingJSON(value jsontext.Value, changing ...string) []byte {
	o, err := splitObject(value)
	if err != nil {
		return value
	}
	b := []byte{'{'}
	for _, name := range slices.Sorted(maps.Keys(o)) {
		if slices.Contains(changing, name) {
			continue
		}
		b = appendSized(b, name)
		b = appendSized(b, lastingField(o[name].Clone(), pathsBelow(name, changing)))
	}
	return b
}

// lastingField is like lastingJSON, but for the value of one field. The paths in `changing` are relative to that field.
// lastingField may overwrite the bytes of `value`.
func lastingField(value jsontext.Value, changing []string) []byte {
	if changing == nil {
		if value.Format() != nil { // a value that strict JSON forbids stays as it is
			return value
		}
		return sortFields(value)
	}

	elements, err := parseArray(value)
	if err != nil {
		return lastingJSON(value, changing...)
	}
	b := []byte{'['}
	for _, element := range elements {
		b = appendSized(b, lastingJSON(element, changing...))
	}
	return b
}

// pathsBelow returns the paths that lead into the named field, relative to that field. It returns nil if there are none.
func pathsBelow(name string, paths []string) (inner []string) {
	for _, path := range paths {
		if rest, ok := strings.CutPrefix(path, name+"."); ok {
			inner = append(inner, rest)
		}
	}
	return inner
}

func usableID(id string) bool {
	return id != "" && len(id) <= MaxIDBytes && utf8.ValidString(id) && !strings.ContainsFunc(id, unicode.IsControl)
}
