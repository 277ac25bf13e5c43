package webhook

import (
	"crypto/sha256"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/internal/input"
)

// checked is the receipt of a request that only checks the URL.
func checked() Receipt { return Receipt{Handshake: true, Response: Response{Status: http.StatusOK}} }

// isCheck reports whether a request only checks the URL, and so needs none of the source's secrets. Anybody can send such
// a request, so nothing of it may be stored or repeated in the response.
func (s Source) isCheck(r Request) bool {
	p := lookup[s.Provider]
	return p != nil && (r.Method == http.MethodHead || p.isCheck != nil && p.isCheck(s, r))
}

// isSlackCheck recognises the form with which Slack checks the certificate of a command's URL. It need not be signed.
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

// isWooCommerceCheck recognises the unsigned form with which WooCommerce checks a new URL. For a source with a token, only the user
// agent tells that form from another sender's event.
func isWooCommerceCheck(s Source, r Request) bool {
	const signature = "X-WC-Webhook-Signature"
	fromShop := s.HMAC != nil && strings.EqualFold(s.HMAC.Header, signature) ||
		s.Token != nil && strings.HasPrefix(r.header("User-Agent"), "WooCommerce/")
	return fromShop && !r.has(signature) && wooCommercePing.Match(r.Body)
}

var zendeskScheme = &scheme{
	header: "X-Zendesk-Webhook-Signature", hash: sha256.New, encoding: base64Text, key: rawKey,
	signed: "{timestamp}{body}", atHeader: "X-Zendesk-Webhook-Signature-Timestamp", atFormat: rfc3339,
}

// zendeskTestSecret is published by Zendesk. It signs the tests of all webhooks that are not created yet.
const zendeskTestSecret = "dGhpc19zZWNyZXRfaXNfZm9yX3Rlc3Rpbmdfb25seQ=="

// isZendeskCheck recognises such a test. A source that has the test secret among its own gets it as an event.
func isZendeskCheck(s Source, r Request) bool {
	if slices.ContainsFunc(s.Secrets, func(secret string) bool { return input.Value(secret) == zendeskTestSecret }) {
		return false
	}
	s.Secrets = []string{zendeskTestSecret}
	return zendeskScheme.verify(s, r) != noSecret
}

// isIntercomPing recognises the ping that follows a change of the URL. It is signed. One with an id is an event.
func isIntercomPing(body []byte) bool {
	o, err := parseObject(body)
	return err == nil && o.text("topic") == "ping" && o.text("id") == ""
}
