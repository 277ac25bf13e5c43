package webhook

import (
	"bytes"
	"slices"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

// utf16Order makes UTF-8 sort as UTF-16 does, where U+E000 to U+FFFF come after all other characters.
var utf16Order = strings.NewReplacer("\xee", "\xfe", "\xef", "\xff")

// sortFields sorts the fields of all objects in value, which must be valid JSON without spaces. It overwrites value.
//
// The output must equal that of the option jsontext.ReorderRawObjects, because ids that are already stored were computed from
// text in that form. sortFields does not use that option, because the option copies each byte once for every enclosing object.
// Instead, sortFields cuts the text into pieces after each brace and comma of an object, links the pieces in their new order,
// and copies them once.
func sortFields(value jsontext.Value) jsontext.Value {
	if bytes.IndexByte(value, '{') < 0 {
		return value
	}

	// A piece is a range of the text. It begins at the offset `start`, and ends where the following element of the slice
	// `pieces` begins. `next` is the index of the piece that follows it in the sorted text.
	type piece struct{ start, next int32 }
	type field struct {
		name        string
		first, last int32 // indexes of the field's first and last piece
	}
	d := newJSONDecoder(value)
	pieces := []piece{{}}
	// cut ends the current piece at offset, and returns the index of that piece.
	cut := func(offset int64) (ended int32) {
		pieces = append(pieces, piece{start: int32(offset)})
		return int32(len(pieces) - 2)
	}

	// link reads the next value, and links the pieces of each object in it in sorted order.
	var link func([]byte) error
	link = func([]byte) error {
		if d.PeekKind() != jsontext.KindBeginObject {
			return eachMember(d, link)
		}
		var fields []field
		tail := cut(d.InputOffset() + int64(bytes.IndexByte(value[d.InputOffset():], '{')) + 1)
		err := eachMember(d, func(name []byte) error {
			first := int32(len(pieces) - 1)
			err := link(nil)
			last := cut(d.InputOffset() + 1) // includes the comma or brace after the value
			fields = append(fields, field{utf16Order.Replace(string(name)), first, last})
			return err
		})
		slices.SortFunc(fields, func(a, b field) int { return strings.Compare(a.name, b.name) })
		for i, f := range fields {
			pieces[tail].next = f.first
			tail = f.last
			// A field that has moved may need a comma instead of the closing brace, or the other way round.
			end := &value[pieces[tail+1].start-1]
			*end = ','
			if i == len(fields)-1 {
				*end = '}'
			}
		}
		pieces[tail].next = int32(len(pieces) - 1)
		return err
	}
	_ = link(nil) // the value is valid
	cut(int64(len(value)))
	sorted := make([]byte, 0, len(value))
	for i := int32(0); len(sorted) < len(value); i = pieces[i].next {
		sorted = append(sorted, value[pieces[i].start:pieces[i+1].start]...)
	}
	return sorted
}
