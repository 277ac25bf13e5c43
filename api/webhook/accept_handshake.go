package webhook

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/input"
)

// Challenge says where in a request a provider puts its challenge. A challenge is a text that the gateway must echo before
// the provider sends events.
type Challenge types.Challenge

// maxChallengeBytes limits the length of a challenge, because anybody can send one and have the gateway echo it.
const maxChallengeBytes = 1 << 10

// hookSecretHeader is the only header that a response repeats. Anybody can choose a challenge's value, and a proxy would obey
// that value in a header such as X-Accel-Redirect.
const hookSecretHeader = "X-Hook-Secret"

// A challenge is echoed to anybody. So its header must not be one that a proxy adds to the request, or that has a credential.
// These patterns match a name in lower case.
var (
	forwardingHeader = regexp.MustCompile(`forward|origin|rewrite|proxy|clientip|` +
		`(^|-)(addr|address|email|host|ip|real|remote|ssl|tls|user|via)(-|$)|` +
		`^(cf|cdn|cloudfront|fastly|fly|x-amzn|x-azure|x-envoy|x-goog-iap|syllecta)-`)
	credentialHeader = regexp.MustCompile(
		`assertion|auth|bearer|cert|cookie|credential|jwt|key|oidc|passw|principal|secret|session|signature|token`)
	// handshakeHeader lists the exceptions from credentialHeader.
	handshakeHeader = regexp.MustCompile(`^x-hook-secret$|^(x-)?(challenge|validation|verification)-token$`)
)

// check validates the challenge's settings for a generic source. The error begins with the name of the field.
func (c *Challenge) check(s Source) error {
	locations := slices.DeleteFunc([]string{c.Query, c.Pointer, c.Header}, func(name string) bool { return name == "" })
	switch {
	case len(locations) != 1:
		return errors.New("challenge needs exactly one of query, pointer and header")
	case !isPointer(c.Pointer):
		return errors.New("challenge.pointer must be a JSON Pointer such as /challenge")
	case s.Token != nil && s.Token.Query != "" && s.Token.Query == c.Query:
		return errors.New("challenge.query must differ from token.query")
	case c.Header != "":
		return checkChallengeHeader(c.Header, s)
	}
	return checkParameter("challenge.query", c.Query)
}

func checkChallengeHeader(header string, s Source) error {
	name := strings.ReplaceAll(strings.ToLower(header), "_", "-")
	isHeader := func(other string) bool { return strings.EqualFold(other, header) }
	switch {
	case !headerName.MatchString(header):
		return fmt.Errorf("challenge.header %q is not a valid header name", header)
	case slices.ContainsFunc(s.headersInOptions(), isHeader):
		return fmt.Errorf("challenge.header cannot be %s, because token or hmac uses that header", header)
	case credentialHeader.MatchString(name) && !handshakeHeader.MatchString(name):
		return fmt.Errorf("challenge.header cannot be %s, because it may contain a credential, and a challenge is echoed to any caller", header)
	case droppedHeaders[http.CanonicalHeaderKey(header)], name == "content-type", name == "user-agent":
		return fmt.Errorf("challenge.header cannot be %s, which Syllecta reserves", header)
	case forwardingHeader.MatchString(name):
		return fmt.Errorf("challenge.header cannot be %s, because proxies add that header, and a challenge is echoed to any caller", header)
	}
	return nil
}

// headersInOptions returns the headers that the options token and hmac name. Some of the strings may be empty.
func (s Source) headersInOptions() (names []string) {
	if t := s.Token; t != nil {
		names = append(names, t.header(), t.IDHeader, t.TypeHeader)
	}
	if h := s.HMAC; h != nil {
		names = append(names, h.Header, h.TimestampHeader, h.IDHeader, h.TypeHeader)
	}
	return names
}

// isIn reports whether a request has the challenge's parameter or header, whatever its value is.
func (c *Challenge) isIn(r Request) bool {
	switch {
	case c.Header != "":
		return r.has(c.Header)
	case c.Query != "":
		return r.queryValues(c.Query) != nil
	default:
		return false
	}
}

// replyWithoutSecret responds to a challenge in the query or in a header. It never treats a request with a body as a challenge,
// because the body may be an event, which would be lost.
func (c *Challenge) replyWithoutSecret(r Request) (Receipt, bool) {
	switch {
	case len(r.Body) > 0:
		return Receipt{}, false
	case c.Header != "":
		return c.reply(r.header(c.Header))
	case c.Query != "":
		return c.reply(r.parameter(c.Query))
	default:
		return Receipt{}, false
	}
}

// reply is like echo, but gives the response the form that the settings ask for.
func (c *Challenge) reply(text string) (Receipt, bool) {
	receipt, ok := echo(text)
	if !ok {
		return Receipt{}, false
	}
	if c.Field != "" {
		receipt.Response = jsonResponse(fmt.Appendf(nil, "{%s:%s}", quote(c.Field), quote(text)))
	}
	if strings.EqualFold(c.Header, hookSecretHeader) {
		receipt.Header = http.Header{hookSecretHeader: {text}}
	}
	return receipt, true
}

// echo returns the Receipt for a provider's handshake, with text as the response. It returns false unless the text is one
// short line.
func echo(text string) (Receipt, bool) {
	if text == "" || len(text) > maxChallengeBytes || !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
		return Receipt{}, false
	}
	return Receipt{Handshake: true, Response: plainResponse(text)}, true
}

// echoParameter echoes a parameter of the query, in a request without a body.
func echoParameter(r Request, name string) (Receipt, bool) {
	return (&Challenge{Query: name}).replyWithoutSecret(r)
}

// checked returns the receipt for a request that only checks whether the URL works.
func checked() Receipt { return Receipt{Handshake: true, Response: Response{Status: http.StatusOK}} }

// isCheck reports whether a request only checks whether the URL works. Such a request needs none of the source's secrets, so
// anybody can send it. No part of it may therefore be stored, or echoed in the response.
func (s Source) isCheck(r Request) bool {
	p := lookup[s.Provider]
	if p == nil {
		return false
	}
	if r.Method == http.MethodHead {
		return true
	}
	return p.isCheck != nil && p.isCheck(s, r)
}

// isSlackCheck recognises the form that Slack sends to check the TLS certificate of a slash command's URL. The form need not
// be signed.
func isSlackCheck(_ Source, r Request) bool {
	if len(r.Body) > maxChallengeBytes { // the form has two short fields
		return false
	}
	encoded := string(r.Body)
	if r.Method == http.MethodGet {
		encoded = r.query()
	} else if isSlackJSON(r.Body) {
		return false
	}
	f, err := parseForm(encoded)
	return err == nil && f.get("ssl_check") == "1" && f.all("command") == nil && f.all("payload") == nil
}

var wooCommercePing = regexp.MustCompile(`^webhook_id=\d{1,20}$`)

// isWooCommerceCheck recognises the unsigned form that WooCommerce sends to check a new URL. If the source authenticates
// requests with a token, the User-Agent header is the only difference between that form and an event from another sender.
func isWooCommerceCheck(s Source, r Request) bool {
	const signature = "X-WC-Webhook-Signature"
	bySignature := s.HMAC != nil && strings.EqualFold(s.HMAC.Header, signature)
	byUserAgent := s.Token != nil && strings.HasPrefix(r.header("User-Agent"), "WooCommerce/")
	return (bySignature || byUserAgent) && !r.has(signature) && wooCommercePing.Match(r.Body)
}

// zendeskTestSecret is published by Zendesk, which uses it to sign the test requests of webhooks that are not created yet.
const zendeskTestSecret = "dGhpc19zZWNyZXRfaXNfZm9yX3Rlc3Rpbmdfb25seQ=="

// isZendeskCheck recognises a request that is signed with zendeskTestSecret. If that is one of the source's own secrets, the
// request is an event instead.
func isZendeskCheck(s Source, r Request) bool {
	if slices.ContainsFunc(s.Secrets, func(secret string) bool { return input.Value(secret) == zendeskTestSecret }) {
		return false
	}
	s.Secrets = []string{zendeskTestSecret}
	return zendeskScheme.verify(s, r) != noSecret
}

// isIntercomPing recognises the signed ping that Intercom sends after a change of the URL. A ping with an id is an event.
func isIntercomPing(body []byte) bool {
	o, err := parseObject(body)
	return err == nil && o.text("topic") == "ping" && o.text("id") == ""
}
