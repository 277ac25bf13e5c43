package gatewayapi

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/api/webhook/redact"
	"github.com/syllecta/syllecta/fsm"
)

// minTokenBytes is the shortest part of a URL that could be a token. Masking a shorter one, such as "in", would garble other words.
const minTokenBytes = 8

// visibleAnswer returns as much of a destination's response as the client may see. A response often quotes the URL, as in
// "Cannot POST /hooks/TOKEN", so it must not show more of the URL than visibleURL does. Once the destination is removed,
// its URL is unknown, and the whole response is hidden.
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
	for _, part := range possibleTokens(u) {
		answer = strings.ReplaceAll(answer, part, redact.Redacted)
	}
	return answer
}

// possibleTokens returns a URL's path, its query, and the parts of both. A part reveals a token even if a response escapes the
// characters around it, or if the rest of the URL has been corrected since. The longest text comes first, because it may contain
// a shorter one.
func possibleTokens(u *url.URL) []string {
	isSeparator := func(r rune) bool { return strings.ContainsRune("/?&=", r) }
	all := append(strings.FieldsFunc(u.RequestURI(), isSeparator), strings.Trim(u.EscapedPath(), "/"), u.RawQuery)
	all = slices.DeleteFunc(all, func(text string) bool { return len(text) < minTokenBytes })
	slices.SortFunc(all, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	return all
}
