package webhook

import (
	"bytes"
	"fmt"

	"github.com/go-json-experiment/json/jsontext"
)

// Two kinds of bodies take many times their size when they are read. No body of 1 MiB reaches either of these limits.

// maxOpenFields bounds the fields of an object together with those of the objects around it. Reading and sorting them takes about
// 100 bytes for each.
const maxOpenFields = 1 << 18

var errTooManyFields = fmt.Errorf("an object has more than %d fields", maxOpenFields)

// checkFields refuses a valid JSON value that exceeds maxOpenFields.
func checkFields(value []byte) error {
	if bytes.Count(value, []byte(":")) <= maxOpenFields {
		return nil
	}
	d, open := newJSONDecoder(value), int64(0)
	for {
		kind, read := d.StackIndex(d.StackDepth()) // names and values both count as read
		token, err := d.ReadToken()
		switch {
		case err != nil: // the end
			return nil
		case token.Kind() == jsontext.KindEndObject:
			open -= read / 2
		case kind == jsontext.KindBeginObject && read%2 == 0:
			if open++; open > maxOpenFields {
				return errTooManyFields
			}
		}
	}
}

// CheckSize refuses a body that would exceed MaxDecodedBytes as a JSON string, where a control character takes six bytes. Valid JSON
// has no such characters. The error wraps ErrTooLarge.
func CheckSize(body []byte) error {
	const escapeBytes = len(`\u0000`)
	size := len(body)
	if size*escapeBytes <= MaxDecodedBytes {
		return nil
	}
	for _, c := range body {
		if c < ' ' && c != '\n' && c != '\r' && c != '\t' {
			size += escapeBytes - 1
		}
	}
	if size > MaxDecodedBytes {
		return fmt.Errorf("%w: it has %d bytes as a JSON string, and the limit is %d", ErrTooLarge, size, MaxDecodedBytes)
	}
	return nil
}
