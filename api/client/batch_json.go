package client

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/syllecta/syllecta/api/types"
)

// All callers wait while the client writes and reads their batch. With reflection, that took a seventh of a round trip. Reading
// alone by reflection costs 64 callers about 5 % of their claims per second, and the client a fifth more processor time.

const (
	// usualClaimBytes is the size of a claim with a UUID as its key, or of a save without its result.
	usualClaimBytes = 160
	// framingBytes is the most that a batch adds for each operation.
	framingBytes = len(`{"operations":[{"release":}]}`)
)

// encoder writes the same as marshal, but keeps every byte of a saved result.
type encoder struct {
	b   []byte
	err error
}

func (e *encoder) raw(text string) { e.b = append(e.b, text...) }

func (e *encoder) text(before, value string) {
	var invalid error
	if e.b, invalid = jsontext.AppendQuote(append(e.b, before...), value); invalid != nil {
		e.err = fmt.Errorf("%s is not UTF-8", strings.Trim(before, `{,":`))
	}
}

func (e *encoder) textUnlessEmpty(before, value string) {
	if value != "" {
		e.text(before, value)
	}
}

func (e *encoder) numberUnlessZero(before string, value int64) {
	if value != 0 {
		e.b = strconv.AppendInt(append(e.b, before...), value, 10)
	}
}

func (e *encoder) claim(c *types.Claim) {
	e.text(`{"scope":`, c.Scope)
	e.textUnlessEmpty(`,"key":`, c.Key)
	e.numberUnlessZero(`,"ttlSeconds":`, c.TTLSeconds)
	e.textUnlessEmpty(`,"owner":`, c.Owner)
	if c.LockMs != nil {
		e.b = strconv.AppendInt(append(e.b, `,"lockMs":`...), *c.LockMs, 10)
	}
	e.numberUnlessZero(`,"waitMs":`, c.WaitMs)
	e.textUnlessEmpty(`,"fingerprint":`, c.Fingerprint)
	e.raw("}")
}

func encodeClaims(claims []types.Claim) ([]byte, error) {
	e := encoder{b: append(make([]byte, 0, len(claims)*usualClaimBytes), `{"records":[`...)}
	for i := range claims {
		if i > 0 {
			e.raw(",")
		}
		e.claim(&claims[i])
	}
	return append(e.b, "]}"...), e.err
}

// checkJSON keeps the headers or the body of a result from becoming other fields of the request.
func checkJSON(headers, body []byte) error {
	switch {
	case headers != nil && !isJSON(headers):
		return errors.New("headers is not valid JSON; nothing was saved")
	case body != nil && !isJSON(body):
		return errors.New("body is not valid JSON; nothing was saved")
	default:
		return nil
	}
}

// isJSON is json.Valid, but faster.
func isJSON(b []byte) bool {
	return jsontext.Value(b).IsValid(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
}

// encodeCompletion needs a result that passes checkJSON.
func encodeCompletion(c *types.Completion) ([]byte, error) {
	e := encoder{b: make([]byte, 0, usualClaimBytes+len(c.Key)+len(c.Headers)+len(c.Body))}
	e.text(`{"scope":`, c.Scope)
	e.textUnlessEmpty(`,"key":`, c.Key)
	e.textUnlessEmpty(`,"token":`, c.Token)
	e.numberUnlessZero(`,"status":`, c.Status)
	e.numberUnlessZero(`,"ttlSeconds":`, c.TTLSeconds)
	e.textUnlessEmpty(`,"ifState":`, c.IfState)
	if c.Headers != nil {
		e.b = append(append(e.b, `,"headers":`...), c.Headers...)
	}
	if c.Body != nil {
		e.b = append(append(e.b, `,"body":`...), c.Body...)
	}
	return append(e.b, '}'), e.err
}

// encodeBatch keeps every byte of the saved results.
func encodeBatch(operations []types.Operation) ([]byte, error) {
	b := []byte(`{"operations":[`)
	for i, op := range operations {
		save := op.Save
		op.Save = nil
		encoded, err := marshal(op)
		if err == nil && save != nil {
			encoded, err = withSave(encoded, save)
		}
		if err != nil {
			return nil, fmt.Errorf("operations[%d]: %w", i, err)
		}
		if i > 0 {
			b = append(b, ',')
		}
		b = append(b, encoded...)
	}
	return append(b, "]}"...), nil
}

// withSave adds a field to an object. If that has one already, the server refuses the operation.
func withSave(object []byte, save *types.Completion) ([]byte, error) {
	if err := checkJSON(save.Headers, save.Body); err != nil {
		return nil, err
	}
	if object = object[:len(object)-1]; len(object) > 1 {
		object = append(object, ',')
	}
	body, err := encodeCompletion(save)
	return fmt.Appendf(object, `"save":%s}`, body), err
}

// joinOperations returns the body for batchPath, or that for claimsPath.
func joinOperations(batch []*queued, onlyClaims bool) []byte {
	size := 0
	for _, q := range batch {
		size += len(q.body) + framingBytes
	}
	b := make([]byte, 0, size)
	if onlyClaims {
		b = append(b, `{"records":[`...)
		for _, q := range batch {
			b = append(append(b, q.body...), ',')
		}
	} else {
		b = append(b, `{"operations":[`...)
		for _, q := range batch {
			b = append(append(append(b, `{"`...), q.kind.field...), `":`...)
			b = append(append(b, q.body...), "},"...)
		}
	}
	return append(b[:len(b)-1], "]}"...)
}

// decodeGranted reads a response in which all claims got their locks and all results were saved, spelled as the server does. It
// returns nil for any other.
func decodeGranted(body []byte) []types.BatchResult {
	rest, ok := string(body), true
	// hexAfter reads a fixed text, and returns the hexadecimal digits that follow it.
	hexAfter := func(before string) string {
		if ok {
			rest, ok = strings.CutPrefix(rest, before)
		}
		n := 0
		for n < len(rest) && isHex[rest[n]] {
			n++
		}
		digits := rest[:n]
		rest = rest[n:]
		return digits
	}
	numberAfter := func(before string) int64 {
		n, err := strconv.ParseInt(hexAfter(before), 10, 64)
		ok = ok && err == nil
		return n
	}
	const granted, fingerprint, saved = `{"cached":false,"locked":true,"token":"`, `,"fingerprint":"`, `{"ok":true,"expiresAt":"`
	results := make([]types.BatchResult, 0, min(strings.Count(rest, "{"), maxBatchOperations))
	for rest, ok = strings.CutPrefix(rest, `{"results":[`); ok; rest, ok = strings.CutPrefix(rest, "},") {
		var result types.ClaimResult
		if after, isSave := strings.CutPrefix(rest, saved); isSave {
			var expiresAt string
			expiresAt, rest, ok = strings.Cut(after, `"`)
			ok = ok && !strings.Contains(expiresAt, `\`)
		} else {
			result.Locked, result.Token = true, strings.Clone(hexAfter(granted))
			result.Fence, result.LeaseMs = uint64(numberAfter(`","fence":`)), numberAfter(`,"leaseMs":`)
			if after, first := strings.CutPrefix(rest, `,"takeover":false`); first {
				rest, result.Takeover = after, new(false)
			}
			if after, first := strings.CutPrefix(rest, `,"earlierDeclined":false`); first {
				rest, result.EarlierDeclined = after, new(false)
			}
			if ok && strings.HasPrefix(rest, fingerprint) { // the middleware's is a hash
				result.Fingerprint = strings.Clone(hexAfter(fingerprint))
				rest, ok = strings.CutPrefix(rest, `"`)
			}
		}
		if !ok {
			return nil
		}
		results = append(results, types.BatchResult{ClaimResult: result})
		if rest == "}]}" {
			return results
		}
	}
	return nil
}

var isHex = func() (is [256]bool) {
	for _, c := range "0123456789abcdef" {
		is[c] = true
	}
	return is
}()
