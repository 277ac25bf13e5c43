package codec

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"io"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// formatHeader is the name of a header that the clients' middleware saves together with a response. Its value says how the
// response's body is encoded, such as "base64".
const formatHeader = "syllecta-body"

// LongestBody returns the maximum length of a record's body as JSON, given the limit on the body's decoded size. The JSON
// can be longer than that limit, because a binary body is sent in base64.
func LongestBody(limit int) int {
	return min(base64.StdEncoding.EncodedLen(limit)+len(`""`), fsm.MaxBodyBytes)
}

// checkBodySize refuses a request to save a response if the response's body exceeds the limit. A body in base64 counts with
// its decoded size, so that the limit is the same for binary and text responses. The body's JSON must also fit into the Raft
// log. That second limit, fsm.MaxBodyBytes, is the same in all releases.
func checkBodySize(c *types.Completion, limit int) *problem.Problem {
	if len(c.Body) <= limit {
		return nil
	}
	if size, ok := decodedSize(c); !ok || size > int64(limit) {
		return problem.TooLarge("the record's body", int64(limit))
	}
	if len(c.Body) > fsm.MaxBodyBytes {
		return problem.TooLarge("the record's body in base64", fsm.MaxBodyBytes)
	}
	return nil
}

// decodedSize returns the decoded size of a body in base64. ok is false unless the headers declare base64 and the body is a
// JSON string of plain base64. JSON escapes are not accepted, because an escape such as \u0041 takes six bytes for one
// character. A body whose decoded size is within the limit could then be six times as long as its plain base64.
func decodedSize(c *types.Completion) (size int64, ok bool) {
	var headers map[string]any
	if json.Unmarshal(c.Headers, &headers) != nil || headers[formatHeader] != "base64" || c.Body[0] != '"' {
		return 0, false
	}

	encoded := c.Body[1 : len(c.Body)-1]
	size, err := io.Copy(io.Discard, base64.NewDecoder(base64.StdEncoding, bytes.NewReader(encoded)))
	// The decoder works in chunks, and accepts padding at the end of each chunk, even in the middle of the input. The
	// comparison of the lengths refuses input with such extra padding.
	return size, err == nil && base64.StdEncoding.EncodedLen(int(size)) == len(encoded)
}
