package gatewayapi

import (
	"net/url"
	"strings"

	"github.com/syllecta/syllecta/api/webhook/redact"
	"github.com/syllecta/syllecta/fsm"
)

// minTokenBytes is the shortest path or query that could be a token. Masking a shorter one, such as "in", would garble other words.
const minTokenBytes = 8

// visibleAnswer returns as much of a destination's response as the client may see. A response often quotes the URL, as in
// "Cannot POST /hooks/TOKEN", so it must not show more of the URL than visibleURL does.
func (req *request) visibleAnswer(answer string, e *fsm.Event) string {
	destination := req.Node().Directory().SourceByID(e.Source)
	if destination == nil || req.may(fsm.ScopeWebhooksWrite) {
		return answer
	}
	u, err := url.Parse(destination.CallbackURL)
	if err != nil {
		return ""
	}
	for _, part := range [...]string{strings.Trim(u.EscapedPath(), "/"), u.RawQuery} {
		if len(part) >= minTokenBytes {
			answer = strings.ReplaceAll(answer, part, redact.Redacted)
		}
	}
	return answer
}
