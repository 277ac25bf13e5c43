package client

import (
	"encoding"
	"encoding/json"
	"reflect"
	"regexp"
	"sync"
	"time"

	strictjson "github.com/go-json-experiment/json"
)

// perType remembers the answers of f, which would cost more than the rest of a job. The types of the program bound their number.
func perType[V any](f func(reflect.Type) V) func(reflect.Type) V {
	var known sync.Map
	return func(t reflect.Type) V {
		answer, ok := known.Load(t)
		if !ok {
			answer, _ = known.LoadOrStore(t, f(t))
		}
		return answer.(V)
	}
}

// decoding says what the parts of a type need from a decoder.
type decoding struct {
	hasAny bool
	// unusual says that a part has methods, options or a kind on which two decoders might disagree.
	unusual bool
}

var decodingOf = perType(func(t reflect.Type) (d decoding) {
	d.add(t, map[reflect.Type]bool{reflect.TypeFor[time.Time](): true, reflect.TypeFor[json.RawMessage](): true})
	return d
})

var decodesItself = perType(func(t reflect.Type) bool {
	t = reflect.PointerTo(t)
	return t.Implements(reflect.TypeFor[json.Unmarshaler]()) || t.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
})

var usualTag = regexp.MustCompile(`^[\w-]*(,omitempty|,omitzero)*$`)

func (d *decoding) add(t reflect.Type, seen map[reflect.Type]bool) {
	if seen[t] {
		return
	}
	seen[t] = true
	d.unusual = d.unusual || decodesItself(t) || reflect.PointerTo(t).Implements(reflect.TypeFor[strictjson.UnmarshalerFrom]())
	switch t.Kind() {
	case reflect.String:
		d.unusual = d.unusual || t == reflect.TypeFor[json.Number]()
	case reflect.Interface:
		d.hasAny = true
	case reflect.Pointer, reflect.Slice, reflect.Array:
		d.unusual = d.unusual || t.Kind() == reflect.Array || t.Elem().Kind() == reflect.Uint8
		d.add(t.Elem(), seen)
	case reflect.Map:
		d.unusual = d.unusual || t.Key() != reflect.TypeFor[string]()
		d.add(t.Elem(), seen)
	case reflect.Struct:
		for field := range t.Fields() {
			d.unusual = d.unusual || field.Anonymous || !usualTag.MatchString(field.Tag.Get("json"))
			d.add(field.Type, seen)
		}
	}
}
