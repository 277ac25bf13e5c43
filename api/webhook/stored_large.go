package webhook

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/syllecta/syllecta/fsm"
)

// The large encoding is for a value of the type Stored that is too large for EncodeStored. It needs feature level 5. A payload
// that was converted to JSON may be six times as long as the request's body. So this encoding holds only the body, and says
// how to derive the payload from it. It consists of these parts, in this order:
//
//   - the byte largeVersion
//   - the index of the function in the list `readings` that converts the body into a text
//   - the start and the length of the payload in that text
//   - 1 if Stored.Raw equals the body, or 0 if Stored.Raw is empty
//   - an encoded Stored whose field Payload holds the body
const (
	largeVersion = 0x7f

	// MaxLargeBytes limits the large encoding. It is enough for the largest body together with the largest headers.
	MaxLargeBytes = fsm.MaxLargeEventPayloadBytes - 1<<10
)

// readings are the functions that convert a body into a text that contains the payloads of its events. Each function suits
// one format of body. Given another format, it returns a text that lacks the payloads. Stored events refer to a function by
// its index, so neither the order of the functions nor their results may change.
var readings = []func(body []byte) []byte{
	toUTF8,
	func(body []byte) []byte { return quote(string(toUTF8(body))) },
	func(body []byte) []byte { return toUTF8([]byte(formOf(body).get("payload"))) },
	func(body []byte) []byte {
		payload, _ := formOf(formToUTF8(body)).payload()
		return payload
	},
	func(body []byte) []byte {
		document, _ := base64.StdEncoding.DecodeString(strings.ReplaceAll(formOf(body).get("bt_payload"), "\n", ""))
		return quote(string(document))
	},
}

// formOf parses a body as a form, and returns its fields. It returns no fields if the body is not a form.
func formOf(body []byte) form {
	f, _ := parseForm(string(toUTF8(body)))
	return f
}

// EncodeFitting is like EncodeStored, but falls back to another encoding if s is too large. body is the request's body. The
// parameter `large` says that the cluster has feature level 5, which allows the large encoding.
func EncodeFitting(s Stored, body []byte, large bool) ([]byte, error) {
	b, err := EncodeStored(s)
	switch {
	case !errors.Is(err, ErrTooLarge):
		return b, err
	case large:
		return encodeLarge(s, body, MaxLargeBytes, err)
	case utf8.Valid(s.Raw) && json.Valid(s.Raw):
		// If Payload equals Raw, the encoding holds the bytes only once. Every release can read that form.
		s.Payload = s.Raw
		return EncodeStored(s)
	default:
		return nil, err
	}
}

// encodeLarge encodes s in the large encoding. It returns the error tooLarge if no function in readings converts the body
// into a text that contains the payload.
func encodeLarge(s Stored, body []byte, limit int, tooLarge error) ([]byte, error) {
	raw := byte(0)
	if len(s.Raw) > 0 {
		raw = 1
		body = s.Raw
	}
	for i, read := range readings {
		start := bytes.Index(read(body), s.Payload)
		if start < 0 {
			continue
		}
		head := binary.AppendUvarint([]byte{largeVersion, byte(i)}, uint64(start))
		head = append(binary.AppendUvarint(head, uint64(len(s.Payload))), raw)
		s.Payload = body
		s.Raw = nil
		rest, err := encodeStored(s, limit-len(head))
		if err != nil {
			return nil, err
		}
		return append(head, rest...), nil
	}
	return nil, tooLarge
}

// decodeLarge decodes the large encoding, without its version byte.
func decodeLarge(b []byte, limit int) (Stored, error) {
	d := storedDecoder{rest: b, ok: true}
	read := readings[d.number(uint64(len(readings)-1))]
	start := d.number(MaxDecodedBytes)
	length := d.number(MaxDecodedBytes)
	raw := d.number(1)
	s, err := decodeStored(d.rest, limit)
	if !d.ok || err != nil || s.Raw != nil {
		return Stored{}, ErrDamaged
	}
	text := read(s.Payload)
	if length == 0 || start+length > uint64(len(text)) {
		return Stored{}, ErrDamaged
	}
	if raw == 1 {
		s.Raw = s.Payload
	}
	s.Payload = text[start : start+length : start+length]
	return s, nil
}
