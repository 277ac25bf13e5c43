package gatewayapi

import (
	"net/url"
	"strings"

	"github.com/syllecta/syllecta/api/webhook/redact"
	"github.com/syllecta/syllecta/fsm"
)

// minTokenBytes is the shortest part of a URL that could be a token. Masking a shorter one, such as "in", would garble other words.
const minTokenBytes = 8

// visibleAnswer returns as much of a destination's response as the client may see. A response often quotes the URL, as in
// "Cannot POST /hooks/TOKEN", so it must not show more of the URL than visibleURL does.
//
// Each part of the URL is masked by itself. So a token is also found if the response escapes the characters around it, or if
// the rest of the URL has been corrected since.
func (req *request) visibleAnswer(answer string, e *fsm.Event) string {
	if req.may(fsm.ScopeWebhooksWrite) {
		return answer
	}
	destination := req.Node().Directory().SourceByID(e.Source)
	if destination == nil {
		return ""
	}
	u, err := url.Parse(destination.CallbackURL)
	if err != nil {
		return ""
	}
	isSeparator := func(r rune) bool { return strings.ContainsRune("/?&=", r) }
	for part := range strings.FieldsFuncSeq(u.RequestURI(), isSeparator) {
		if len(part) >= minTokenBytes {
			answer = strings.ReplaceAll(answer, part, redact.Redacted)
		}
	}
	return answer
}
