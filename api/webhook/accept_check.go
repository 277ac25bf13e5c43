package webhook

import (
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/internal/input"
)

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
