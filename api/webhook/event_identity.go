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

// contentID makes an id from the content, for providers whose events have none. Duplicates are equal byte by byte.
func contentID(content []byte) string {
	sum := sha256.Sum256(content)
	return "sha256:" + hex.EncodeToString(sum[:])
}

// distinctionBytes is enough for the few events that share an id.
const distinctionBytes = 8

// identify gives an event that a provider has sent an id that can be stored.
func (e *Event) identify() {
	switch {
	case e.ID == "":
		if e.lasting == nil {
			e.lasting = lastingJSON(e.Payload)
		}
		e.ID = contentID(append([]byte(compositeID(e.RawType, "")), e.lasting...)) // the type may be from a header
		e.kind, e.lasting, e.scope = idOfContent, nil, nil
	case !usableID(e.ID):
		e.ID = contentID([]byte(e.ID))
	}
}

// lastingJSON returns what a retry leaves unchanged of a JSON value: all but spacing, the order of fields, and the fields at the
// changing paths, which lead through every element of an array. The result is only good for hashing.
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
		var inner []string
		for _, path := range changing {
			if rest, ok := strings.CutPrefix(path, name+"."); ok {
				inner = append(inner, rest)
			}
		}
		field := o[name].Clone()
		if inner == nil {
			if field.Format() == nil { // what strict JSON forbids stays as it is
				field = sortFields(field)
			}
		} else if elements, err := parseArray(field); err != nil {
			field = lastingJSON(field, inner...)
		} else {
			field = []byte{'['}
			for _, element := range elements {
				field = appendSized(field, lastingJSON(element, inner...))
			}
		}
		b = appendSized(appendSized(b, name), field)
	}
	return b
}

func usableID(id string) bool {
	return id != "" && len(id) <= MaxIDBytes && utf8.ValidString(id) && !strings.ContainsFunc(id, unicode.IsControl)
}
