package webhook

import (
	"bytes"
	"errors"
	"mime"
	"net/url"
	"strings"
	"unicode/utf8"
)

// readAnyBytes is p.read, also for bodies that are not UTF-8 if they say that they are Latin-1. A raw source accepts every body
// within the limits, because its destination gets the bytes and reads them itself, unless the provider is onlyJSON.
func (p *provider) readAnyBytes(s Source, r Request, secret int) (Receipt, error) {
	receipt, err := p.read(s, r, secret)
	if errors.Is(err, errNotUTF8) && (r.Raw || r.isLatin1()) {
		text := r
		if text.Body = toUTF8(r.Body); len(text.Body) == len(r.Body) {
			text.Body = formToUTF8(r.Body) // the bytes are escaped
		}
		if receipt, err = p.read(s, text, secret); len(receipt.Events) == 1 && receipt.Events[0].ID == contentID(text.Body) {
			receipt.Events[0].ID = contentID(r.Body) // different bytes may give the same text
		}
	}
	if !r.Raw || p.onlyJSON || len(r.Body) == 0 || !errors.Is(err, ErrUnreadable) || errors.Is(err, errTooManyIDs) ||
		errors.Is(err, errBatchTooLarge) {
		return receipt, err
	}
	e := Event{ID: firstHeader(r, idHeaders[p.Name]...), Payload: quote(string(toUTF8(r.Body)))}
	if e.ID == "" {
		e.ID, e.kind = contentID(r.Body), idOfContent
	}
	receipt = oneEvent(e)
	if p.Name == "adyen" {
		receipt.Response = plainResponse("[accepted]")
	}
	return receipt, nil
}

// idHeaders have the id of an event whose body is not in the provider's format.
var idHeaders = map[string][]string{
	"github": {"X-GitHub-Delivery"}, "gitlab": {standardHMAC.idHeader, "Idempotency-Key"}, "linear": {"Linear-Delivery"},
	"razorpay": {"X-Razorpay-Event-Id"}, "twilio": {"I-Twilio-Idempotency-Token"},
}

// isLatin1 reports whether Content-Type names that charset.
func (r Request) isLatin1() bool {
	_, parameters, _ := mime.ParseMediaType(r.header("Content-Type"))
	charset := strings.ToLower(parameters["charset"])
	return charset == "iso-8859-1" || charset == "latin1"
}

// toUTF8 reads the bytes that are not UTF-8 as Latin-1.
func toUTF8(b []byte) []byte {
	if utf8.Valid(b) {
		return b
	}
	text := make([]byte, 0, 2*len(b))
	for len(b) > 0 {
		r, n := utf8.DecodeRune(b)
		if n == 1 {
			r = rune(b[0])
		}
		text, b = utf8.AppendRune(text, r), b[n:]
	}
	return text
}

// formToUTF8 is toUTF8 for the names and values of a form. Any other body stays as it is.
func formToUTF8(body []byte) []byte {
	f, err := parseForm(string(body))
	if err != nil {
		return body
	}
	escape := func(text string) string { return url.QueryEscape(string(toUTF8([]byte(text)))) }
	pairs := make([][]byte, len(f))
	for i, field := range f {
		pairs[i] = []byte(escape(field.name) + "=" + escape(field.value))
	}
	return bytes.Join(pairs, []byte("&"))
}
