package webhook

import (
	"bytes"
	"crypto/sha1" // Braintree signs with HMAC-SHA1, which collisions of SHA-1 do not affect.
	"encoding/base64"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/syllecta/syllecta/internal/input"
)

// braintreeKeys are the two halves of an API key.
type braintreeKeys struct{ public, private string }

// parseBraintreeKeys parses "public key|private key", or just the private key. The private key alone can verify webhooks,
// but cannot respond to the challenge with which Braintree tests a new destination.
func parseBraintreeKeys(secret string) braintreeKeys {
	if public, private, ok := strings.Cut(secret, "|"); ok {
		return braintreeKeys{public, private}
	}
	return braintreeKeys{private: secret}
}

func checkBraintreeSecret(_ Source, secret string) error {
	if parseBraintreeKeys(secret).private == "" {
		return errors.New("has no private key after the |")
	}
	return nil
}

func (k braintreeKeys) sum(text string) []byte {
	key := sha1.Sum([]byte(k.private))
	mac := newMAC(sha1.New, key[:])
	_, _ = mac.Write([]byte(text))
	return mac.Sum(nil)
}

// challengeBraintree responds to the GET with which Braintree tests a new destination. It signs the challenge with the first
// secret that has a public key.
//
// Anybody can send a challenge and get it signed, so that signature must never be usable for a forged notification. Two
// checks ensure this: a challenge must consist of 20 to 32 hexadecimal digits, and verifyBraintree refuses payloads of that
// form.
func challengeBraintree(s Source, r Request) (Receipt, bool) {
	if r.Method != http.MethodGet {
		return Receipt{}, false
	}
	challenges := r.queryValues("bt_challenge")
	if len(challenges) != 1 || !isBraintreeChallenge(challenges[0]) {
		return Receipt{}, false
	}
	for _, secret := range s.Secrets {
		if k := parseBraintreeKeys(input.Value(secret)); k.public != "" {
			signature := k.public + "|" + hex.EncodeToString(k.sum(challenges[0]))
			return Receipt{Handshake: true, Response: plainResponse(signature)}, true
		}
	}
	return Receipt{}, false
}

func isBraintreeChallenge(text string) bool {
	return len(text) >= 20 && len(text) <= 32 && strings.Trim(text, "0123456789abcdef") == ""
}

// braintreeAlphabet is base64 with line breaks.
const braintreeAlphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/=\n"

// verifyBraintree verifies the form field bt_payload against the signatures in the field bt_signature, each of which names
// its public key. Braintree signs the payload including a final line break. Some senders leave that line break out, so both
// forms are tried.
func verifyBraintree(s Source, r Request) (int, error) {
	f, err := parseForm(string(r.Body))
	payload := f.get("bt_payload")
	header := f.get("bt_signature")
	if err != nil || len(header) > maxSignatureBytes || strings.Count(header, "&") >= maxSignatures {
		return checkMatch(noSecret)
	}
	isBase64 := payload != "" && strings.Trim(payload, braintreeAlphabet) == ""
	if !isBase64 || isBraintreeChallenge(strings.Trim(payload, "\n")) {
		return checkMatch(noSecret)
	}
	return checkMatch(s.match(func(secret string) bool {
		k := parseBraintreeKeys(secret)
		signatures := decodeAll(k.signatures(header), hexText, sha1.Size)
		exact := matchesAny(k.sum(payload), signatures)
		withLineBreak := matchesAny(k.sum(payload+"\n"), signatures)
		return exact || withLineBreak
	}))
}

// signatures returns the signatures in header that name k's public key. If k has no public key, it returns all signatures.
func (k braintreeKeys) signatures(header string) (signatures []string) {
	for pair := range strings.SplitSeq(header, "&") {
		if public, signature, ok := strings.Cut(pair, "|"); ok && (k.public == "" || k.public == public) {
			signatures = append(signatures, signature)
		}
	}
	return signatures
}

// braintreeNotification has the fields that all notifications share.
type braintreeNotification struct {
	XMLName   xml.Name `xml:"notification"`
	Kind      string   `xml:"kind"`
	Timestamp string   `xml:"timestamp"`
	// DisputeKind is set only in notifications about a dispute.
	DisputeKind string `xml:"subject>dispute>kind"`
}

// readBraintree reads the XML in the payload. Notifications have no id, so the event's id is derived from the payload, which
// is the same in a duplicate.
func readBraintree(_ Source, r Request, _ int) (Receipt, error) {
	f, err := parseForm(string(r.Body))
	if err != nil {
		return Receipt{}, fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	payload := strings.ReplaceAll(f.get("bt_payload"), "\n", "")
	document, err := base64.StdEncoding.DecodeString(payload)
	if err != nil {
		return Receipt{}, fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	var n braintreeNotification
	if err := xml.NewDecoder(bytes.NewReader(document)).Decode(&n); err != nil {
		return Receipt{}, fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	if !utf8.Valid(document) {
		return Receipt{}, fmt.Errorf("%w: %w", ErrUnreadable, errNotUTF8)
	}
	word := braintreeTypes.normalise(n.Kind, "")
	if n.DisputeKind == "retrieval" {
		word = asInquiry(word)
	}
	return oneEvent(Event{
		ID: contentID([]byte(payload)), kind: idOfContent, RawType: n.Kind, Type: word,
		OccurredAt: rfc3339.timeOrZero(strings.TrimSpace(n.Timestamp)), Payload: quote(string(document)),
	}), nil
}
