package webhook

import (
	"errors"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/syllecta/syllecta/api/types"
)

// Challenge says where in a request a provider puts its challenge. A challenge is a text that the gateway must echo before
// the provider sends events.
type Challenge types.Challenge

// maxChallengeBytes limits the length of a challenge, because anybody can send one and have the gateway echo it.
const maxChallengeBytes = 1 << 10

// check validates the challenge's settings. The error begins with the name of the field.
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

// echo returns the Receipt for a provider's handshake, with text as the response. It returns false unless the text is one
// short line.
func echo(text string) (Receipt, bool) {
	if text == "" || len(text) > maxChallengeBytes || !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
		return Receipt{}, false
	}
	return Receipt{Handshake: true, Response: plainResponse(text)}, true
}

// echoParameter echoes a parameter of the query. It never treats a request with a body as a challenge, because the body may
// be an event, which would be lost.
func echoParameter(r Request, name string) (Receipt, bool) {
	values := r.queryValues(name)
	if len(values) != 1 || len(r.Body) > 0 {
		return Receipt{}, false
	}
	return echo(values[0])
}
