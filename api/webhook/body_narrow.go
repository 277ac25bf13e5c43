package webhook

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/go-json-experiment/json/jsontext"
)

// maxNarrowedBytes bounds the payloads of a batch in which each event has a copy of what surrounds it.
const maxNarrowedBytes = 32 << 20

var errBatchTooLarge = fmt.Errorf("%w: the batch's events need more than %d bytes", ErrUnreadable, maxNarrowedBytes)

// part is one element of an array in an object.
type part struct {
	array string // the array's name; "" if the object has no elements
	value jsontext.Value
}

// parts returns the elements of the arrays of these names, or one empty part if there are none.
func (o object) parts(arrays ...string) ([]part, error) {
	var parts []part
	for _, name := range arrays {
		if o[name].Kind() != jsontext.KindBeginArray {
			continue
		}
		elements, err := parseArray(o[name])
		if err != nil {
			return nil, err
		}
		for _, element := range elements {
			parts = append(parts, part{name, element})
		}
	}
	if parts == nil {
		parts = []part{{}}
	}
	return parts, nil
}

// narrowed encodes the object with one part in place of all that the arrays had.
func (o object) narrowed(p part, arrays ...string) jsontext.Value {
	if p.array == "" {
		return o.encode()
	}
	rest := maps.Clone(o)
	for _, name := range arrays {
		if rest[name].Kind() == jsontext.KindBeginArray {
			delete(rest, name)
		}
	}
	rest[p.array] = arrayOf(p.value)
	return rest.encode()
}

// arrayOf puts brackets around JSON values that commas separate.
func arrayOf(elements []byte) jsontext.Value {
	return slices.Concat([]byte("["), elements, []byte("]"))
}

// encode returns the object as JSON, sorted by name. Values keep their bytes.
func (o object) encode() jsontext.Value {
	b := []byte{'{'}
	for i, name := range slices.Sorted(maps.Keys(o)) {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(append(append(b, quote(name)...), ':'), o[name]...)
	}
	return append(b, '}')
}

// batch collects events within the limits.
type batch struct {
	events []Event
	bytes  int
}

func (b *batch) add(ctx context.Context, e Event) error {
	b.events, b.bytes = append(b.events, e), b.bytes+len(e.Payload)
	switch {
	case len(b.events) > MaxEvents:
		return fmt.Errorf("%w: %w", ErrUnreadable, errTooManyIDs)
	case b.bytes > maxNarrowedBytes:
		return errBatchTooLarge
	}
	return ctx.Err()
}
