package webhook

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
)

// object holds the fields of a JSON object, unparsed, so that numbers keep their digits.
type object map[string]jsontext.Value

var (
	errNotObject  = errors.New("not an object")
	errNotArray   = errors.New("not an array")
	errDuplicate  = errors.New("a field is given twice")
	errNotUTF8    = errors.New("not UTF-8")
	errTrailing   = errors.New("trailing data after the JSON value")
	errTooManyIDs = fmt.Errorf("more than %d events", MaxEvents)
)

// MaxEvents bounds the events of one request. SendGrid's batches of 768 KB stay below it if an event has 16 bytes.
const MaxEvents = 50_000

// maxDepth is how deep jsontext lets objects and arrays be nested.
const maxDepth = 10_000

// newJSONDecoder reads what providers send. Duplicate fields that we do not read, and halves of surrogate pairs in
// shortened texts, are passed on unchanged. Values are slices of raw, because jsontext reads a bytes.Buffer in place.
func newJSONDecoder(raw []byte) *jsontext.Decoder {
	return jsontext.NewDecoder(bytes.NewBuffer(raw), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
}

// parseValue returns the single JSON value in raw, without surrounding space.
func parseValue(raw []byte) (jsontext.Value, error) {
	if !utf8.Valid(raw) {
		return nil, fmt.Errorf("%w: %w", ErrUnreadable, errNotUTF8)
	}
	d := newJSONDecoder(raw)
	value, err := d.ReadValue()
	if err != nil && strings.Contains(err.Error(), "jsontext: exceeded max depth") { // jsontext does not export that error
		return nil, fmt.Errorf("%w: more than %d levels of JSON", ErrUnreadable, maxDepth)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	if len(bytes.Trim(raw[d.InputOffset():], " \t\r\n")) > 0 {
		return nil, fmt.Errorf("%w: %w", ErrUnreadable, errTrailing)
	}
	if err := checkFields(value); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	return value[:len(value):len(value)], nil
}

// parseObject returns the fields of an object. It refuses duplicate fields at this level, because two readers might use
// different ones as the event's id.
func parseObject(raw []byte) (object, error) {
	o, _, err := parseBody(raw)
	return o, err
}

// parseBody is parseObject for a body whose object is the payload of an event. It also returns the payload, without surrounding
// space.
func parseBody(raw []byte) (object, jsontext.Value, error) {
	value, err := parseValue(raw)
	if err != nil {
		return nil, nil, err
	}
	o, err := splitObject(value)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	return o, value, nil
}

// splitObject is parseObject for a value that parseValue has checked, or for a part of one.
func splitObject(value jsontext.Value) (object, error) {
	if value.Kind() != jsontext.KindBeginObject {
		return nil, errNotObject
	}
	d, o := newJSONDecoder(value), object{}
	err := eachMember(d, func(name []byte) error {
		if o[string(name)] != nil {
			return errDuplicate
		}
		member, err := d.ReadValue()
		o[string(name)] = slices.Clip(member)
		return err
	})
	if err != nil {
		return nil, err
	}
	return o, nil
}

// eachMember reads the next value, and calls read with the name of each field, or with the index of each element. read must take that
// member from d, and must not keep the name.
func eachMember(d *jsontext.Decoder, read func(name []byte) error) error {
	begin, err := d.ReadToken()
	kind := begin.Kind()
	if err != nil || kind != jsontext.KindBeginObject && kind != jsontext.KindBeginArray {
		return err
	}
	var name []byte
	for i := int64(0); d.PeekKind() != jsontext.KindEndObject && d.PeekKind() != jsontext.KindEndArray; i++ {
		if kind == jsontext.KindBeginArray {
			name = strconv.AppendInt(name[:0], i, 10)
		} else if quoted, err := d.ReadValue(); err == nil {
			name, _ = jsontext.AppendUnquote(name[:0], quoted) // half a surrogate pair becomes U+FFFD
		} else {
			return err
		}
		if err := read(name); err != nil {
			return err
		}
	}
	_, err = d.ReadToken()
	return err
}

// parseArray returns the elements of an array, at most MaxEvents.
func parseArray(raw []byte) ([]jsontext.Value, error) {
	value, err := parseValue(raw)
	if err != nil {
		return nil, err
	}
	if value.Kind() != jsontext.KindBeginArray {
		return nil, fmt.Errorf("%w: %w", ErrUnreadable, errNotArray)
	}
	d := newJSONDecoder(value)
	if _, err := d.ReadToken(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	var elements []jsontext.Value
	for d.PeekKind() != jsontext.KindEndArray {
		element, err := d.ReadValue()
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrUnreadable, err)
		}
		if len(elements) == MaxEvents {
			return nil, fmt.Errorf("%w: %w", ErrUnreadable, errTooManyIDs)
		}
		elements = append(elements, element[:len(element):len(element)])
	}
	return elements, nil
}

// value returns the field at a path of names separated by dots; nil if it does not exist or occurs twice.
func (o object) value(path string) jsontext.Value {
	return o.member(strings.Split(path, ".")...)
}

func (o object) member(names ...string) jsontext.Value { return descend(o[names[0]], names[1:]) }

// descend follows names of fields and indexes of arrays in one pass; nil if one does not exist, or if an object on the way repeats a name.
func descend(value jsontext.Value, names []string) (found jsontext.Value) {
	if len(names) == 0 || value == nil {
		return value
	}
	d := newJSONDecoder(value)
	var follow func(names []string) error
	follow = func(names []string) (err error) {
		if len(names) == 0 {
			found, err = d.ReadValue()
			return err
		}
		seen, isObject := map[string]bool{}, d.PeekKind() == jsontext.KindBeginObject
		return eachMember(d, func(name []byte) error {
			if seen[string(name)] {
				return errDuplicate
			} else if isObject {
				seen[string(name)] = true
			}
			if string(name) == names[0] {
				return follow(names[1:])
			}
			_, err := d.ReadValue()
			return err
		})
	}
	if follow(names) != nil {
		return nil
	}
	return slices.Clip(found)
}

// fieldsOf returns the fields of a checked value; none if splitObject refuses it.
func fieldsOf(value []byte) object {
	o, _ := splitObject(value)
	return o
}

// text returns the string at a path; "" if there is none.
func (o object) text(path string) string { return textOf(o.value(path)) }

// scalar returns the string, integer or boolean at a path as text; "" if there is none.
func (o object) scalar(path string) string { return scalarOf(o.value(path)) }

// time returns the time at a path; zero if there is none.
func (o object) time(path string, f timestampFormat) time.Time {
	return f.timeOrZero(textOrNumber(o.value(path)))
}

func textOf(value jsontext.Value) string {
	if value.Kind() != jsontext.KindString {
		return ""
	}
	text, err := jsontext.AppendUnquote(nil, value)
	if err != nil {
		return "" // half a surrogate pair is no text
	}
	return string(text)
}

// textOrNumber returns a string, or a number as it was written; otherwise "".
func textOrNumber(value jsontext.Value) string {
	if value.Kind() == jsontext.KindNumber {
		return string(value)
	}
	return textOf(value)
}

func scalarOf(value jsontext.Value) string {
	switch value.Kind() {
	case jsontext.KindString:
		return textOf(value)
	case jsontext.KindTrue, jsontext.KindFalse:
		return string(value)
	case jsontext.KindNumber:
		if bytes.ContainsAny(value, ".eE") {
			return ""
		}
		return string(value)
	default:
		return ""
	}
}

// anyPayload is for bodies whose format the sender's user chose: JSON stays as it is, any other text becomes a string.
func anyPayload(body []byte) ([]byte, error) {
	if value, err := parseValue(body); err == nil {
		return value, nil
	}
	if !utf8.Valid(body) {
		return nil, fmt.Errorf("%w: %w", ErrUnreadable, errNotUTF8)
	}
	return quote(string(body)), nil
}

// quote encodes a JSON string. Invalid UTF-8 becomes U+FFFD.
func quote(text string) []byte {
	quoted, _ := jsontext.AppendQuote(nil, text)
	return quoted
}
