package webhook

import (
	"errors"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/syllecta/syllecta/api/types"
)

// Challenge says where a provider sends a text that it wants back before it sends events.
type Challenge types.Challenge

// maxChallengeBytes bounds a text that is sent back. Anybody can choose it.
const maxChallengeBytes = 1 << 10

// check returns what is wrong with the description, beginning with the field's name.
func (c *Challenge) check(t *Token) error {
	switch {
	case (c.Query == "") == (c.Pointer == ""):
		return errors.New("challenge needs exactly one of query and pointer")
	case !isPointer(c.Pointer):
		return errors.New("challenge.pointer does not begin with a slash")
	case t != nil && t.Query != "" && t.Query == c.Query:
		return errors.New("challenge.query must differ from token.query")
	}
	return checkParameter("challenge.query", c.Query)
}

// echo returns the handshake that sends a text back, if that is one short line.
func echo(text string) (Receipt, bool) {
	if text == "" || len(text) > maxChallengeBytes || !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
		return Receipt{}, false
	}
	return Receipt{Handshake: true, Response: plainResponse(text)}, true
}

// echoParameter sends back a parameter of the query. A request with a body is no challenge: it may be an event, which would be lost.
func echoParameter(r Request, name string) (Receipt, bool) {
	values := r.queryValues(name)
	if len(values) != 1 || len(r.Body) > 0 {
		return Receipt{}, false
	}
	return echo(values[0])
}
