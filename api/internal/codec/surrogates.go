package codec

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/internal/input"
)

// withoutLoneSurrogates returns a copy of a request that saves a result. In the copy's body and headers, U+FFFD replaces each
// half of a surrogate pair. If the node rejected such a result, the work would run again. If it stored the half, strict
// parsers could not read the record.
func withoutLoneSurrogates(request []byte) (replaced []byte, found bool) {
	replaced = bytes.Clone(request)
	// The problem is dropped, because the caller decodes the copy strictly.
	decodeAnyDepth(replaced, nil, nil, func(d *decoder, name []byte) *problem.Problem {
		isResult := string(name) == "body" || string(name) == "headers"
		value, p := d.verbatim() // points into the copy
		if isResult && input.ReplaceLoneSurrogates(value) {
			found = true
		}
		return p
	}, lenientOptions...)
	return replaced, found
}

// declaresExactJSON reports whether the headers say that the body is an HTTP response's JSON, byte for byte. The middleware
// relies on the rejection of such a body: it then saves the response as text, which keeps every byte.
func declaresExactJSON(headers []byte) bool {
	var fields map[string]any
	if json.Unmarshal(headers, &fields) != nil {
		return false
	}
	format, _ := fields[formatHeader].(string)
	return strings.HasPrefix(format, "json")
}
