package webhook

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"errors"
)

const (
	sendgridSignature = "X-Twilio-Email-Event-Webhook-Signature"
	sendgridTimestamp = "X-Twilio-Email-Event-Webhook-Timestamp"
)

var errNotP256Key = errors.New("is not a base64-encoded P-256 public key")

// sendgridKey decodes the verification key, as SendGrid's mail settings show it.
func sendgridKey(secret string) (*ecdsa.PublicKey, error) {
	der, err := base64.StdEncoding.DecodeString(secret)
	if err != nil {
		return nil, errNotP256Key
	}
	parsed, err := x509.ParsePKIXPublicKey(der)
	if err != nil {
		return nil, errNotP256Key
	}
	key, ok := parsed.(*ecdsa.PublicKey)
	if !ok || key.Curve != elliptic.P256() {
		return nil, errNotP256Key
	}
	return key, nil
}

func checkSendGridSecret(_ Source, secret string) error {
	_, err := sendgridKey(secret)
	return err
}

// verifySendGrid verifies an ECDSA signature over the timestamp and the body. The signed body includes its final CR LF. The
// timestamp's age is checked only if the source sets a tolerance, because SendGrid documents no maximum age.
func verifySendGrid(s Source, r Request) (int, error) {
	signature, err := strictBase64.DecodeString(r.header(sendgridSignature))
	timestamp := r.header(sendgridTimestamp)
	if err != nil || timestamp == "" {
		return checkMatch(noSecret)
	}
	digest := sha256.New()
	_, _ = digest.Write([]byte(timestamp))
	_, _ = digest.Write(r.Body)
	sum := digest.Sum(nil)
	matched := s.match(func(secret string) bool {
		key, err := sendgridKey(secret)
		return err == nil && ecdsa.VerifyASN1(key, sum, signature)
	})
	if s.Tolerance > 0 && !fresh(timestamp, unixSeconds, r.ReceivedAt, s.Tolerance) {
		return checkMatch(noSecret)
	}
	return checkMatch(matched)
}

// readSendGrid splits a batch. The batch itself has no id.
func readSendGrid(_ Source, r Request, _ int) (Receipt, error) {
	elements, err := parseArray(toUTF8(r.Body))
	if err != nil {
		return Receipt{}, err
	}
	var all batch
	for _, element := range elements {
		o := fieldsOf(element)
		e := Event{ID: o.text("sg_event_id"), RawType: o.text("event"), OccurredAt: o.time("timestamp", unixSeconds), Payload: element}
		if e.ID == "sg_event_id" { // all of SendGrid's sample events have this id
			e.kind = idReused
		}
		if err := all.add(r, e); err != nil {
			return Receipt{}, err
		}
	}
	return Receipt{Events: all.events}, nil
}
