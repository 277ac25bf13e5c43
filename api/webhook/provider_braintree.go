package webhook

import (
	"bytes"
	"crypto/sha1" // Braintree signs with HMAC-SHA1, which SHA-1's collisions do not concern.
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

// parseBraintreeKeys parses "public key|private key", or just the private key. That one can verify webhooks, but not
// respond to the challenge with which Braintree tests a new destination.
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

// challengeBraintree responds to the GET with which Braintree tests a new destination. It signs the challenge with the
// first secret that has a public key. Anybody can send a challenge, so the result must never work as a notification's
// signature: a challenge is 20 to 32 hexadecimal digits, and verifyBraintree refuses such payloads.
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
			return Receipt{Handshake: true, Response: plainResponse(k.public + "|" + hex.EncodeToString(k.sum(challenges[0])))}, true
		}
	}
	return Receipt{}, false
}

func isBraintreeChallenge(text string) bool {
	return len(text) >= 20 && len(text) <= 32 && strings.Trim(text, "0123456789abcdef") == ""
}

// braintreeAlphabet is base64 with line breaks.
const braintreeAlphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/=\n"

// verifyBraintree verifies the field bt_payload. bt_signature names the key of each signature. Braintree signs the
// payload with the line break at its end, which some senders leave out.
func verifyBraintree(s Source, r Request) (int, error) {
	f, err := parseForm(string(r.Body))
	payload, header := f.get("bt_payload"), f.get("bt_signature")
	wellFormed := err == nil && payload != "" && len(header) <= maxSignatureBytes &&
		strings.Count(header, "&") < maxSignatures && strings.Trim(payload, braintreeAlphabet) == "" &&
		!isBraintreeChallenge(strings.Trim(payload, "\n"))
	if !wellFormed {
		return checkMatch(noSecret)
	}
	return checkMatch(s.match(func(secret string) bool {
		k := parseBraintreeKeys(secret)
		signatures := decodeAll(k.signatures(header), hexText, sha1.Size)
		exact, broken := matchesAny(k.sum(payload), signatures), matchesAny(k.sum(payload+"\n"), signatures)
		return exact || broken
	}))
}

// signatures returns the signatures made with k, or all if k has no public key.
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
	// DisputeKind is only in those about a dispute.
	DisputeKind string `xml:"subject>dispute>kind"`
}

// readBraintree reads the XML in the payload. Notifications have no id, but a duplicate has the same payload.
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
