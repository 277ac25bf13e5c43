package clienttest

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"unicode"

	"github.com/syllecta/syllecta/fsm"
)

// The default limits of a node. That of the TTL is the highest that an operator can set.
const (
	maxTTLSeconds = fsm.MaxTTLMs / 1_000
	maxWaitMs     = 30_000
	maxBodyBytes  = 256 << 10
	maxHeaders    = 64
)

// check checks the limits that the state machine leaves to the API.
func (in *fields) check() error {
	var headers map[string]any
	switch {
	case in.Scope == absent || in.Key == absent:
		return problem(http.StatusBadRequest, "missing_field", "scope or key is missing")
	case strings.ContainsFunc(in.Scope+in.Key+in.Owner+in.Fingerprint, unicode.IsControl):
		return invalid("scope, key, owner or fingerprint contains a control character")
	case in.Scope == "" || in.Key == "", len(in.Scope) > fsm.MaxScopeBytes || len(in.Key) > fsm.MaxKeyBytes || len(in.Owner) > fsm.MaxOwnerBytes:
		return invalid("scope or key is empty, or scope, key or owner is too long")
	case in.TTLSeconds > maxTTLSeconds:
		return invalid(fmt.Sprintf("ttlSeconds is not between 1 and %d", maxTTLSeconds))
	case in.WaitMs < 0 || in.WaitMs > maxWaitMs:
		return invalid(fmt.Sprintf("waitMs is not between 0 and %d", maxWaitMs))
	case json.Unmarshal(in.Headers, &headers) != nil || len(headers) > maxHeaders:
		return invalid(fmt.Sprintf("headers is not an object with at most %d fields", maxHeaders))
	case bodySize(in.Body, headers) > maxBodyBytes:
		return problem(http.StatusRequestEntityTooLarge, "body_too_large", fmt.Sprintf("body is larger than the limit of %d bytes", maxBodyBytes))
	}
	for name, value := range headers {
		if list, ok := value.([]any); ok && slices.ContainsFunc(list, isNoString) || !ok && isNoString(value) {
			return invalid("headers." + name + " is neither a string nor an array of strings")
		}
	}
	return nil
}

func isNoString(value any) bool {
	_, ok := value.(string)
	return !ok
}

// bodySize is the decoded size of a body that the middleware has saved in base64, and the size of the JSON for all others.
func bodySize(body []byte, headers map[string]any) int {
	if headers["syllecta-body"] == "base64" && body[0] == '"' {
		if decoded, err := base64.StdEncoding.AppendDecode(nil, body[1:len(body)-1]); err == nil {
			return len(decoded)
		}
	}
	return len(body)
}
