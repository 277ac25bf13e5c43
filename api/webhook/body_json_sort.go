package webhook

import (
	"bytes"
	"slices"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

// utf16Order makes UTF-8 sort as UTF-16 does, where U+E000 to U+FFFF come after all other characters.
var utf16Order = strings.NewReplacer("\xee", "\xfe", "\xef", "\xff")

// sortFields sorts the fields of all objects in valid JSON without spaces, and overwrites that input. Stored ids depend on the result,
// which is that of jsontext.ReorderRawObjects. But that option copies each byte once for every object around it. So sortFields cuts the
// text behind each brace and each comma of an object, links the pieces in their new order, and copies them once.
func sortFields(value jsontext.Value) jsontext.Value {
	if bytes.IndexByte(value, '{') < 0 {
		return value
	}
	type piece struct{ start, next int32 }
	type field struct {
		name        string
		first, last int32 // pieces
	}
	d, pieces := newJSONDecoder(value), []piece{{}}
	cut := func(offset int64) (ended int32) {
		pieces = append(pieces, piece{start: int32(offset)})
		return int32(len(pieces) - 2)
	}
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
			fields = append(fields, field{utf16Order.Replace(string(name)), first, cut(d.InputOffset() + 1)})
			return err
		})
		slices.SortFunc(fields, func(a, b field) int { return strings.Compare(a.name, b.name) })
		for i, f := range fields {
			pieces[tail].next, tail = f.first, f.last
			end := &value[pieces[tail+1].start-1]
			if *end = ','; i == len(fields)-1 {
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
