package webhook

import (
	"crypto/sha256"
	"encoding/hex"
	"time"
)

// mailgunTolerance is how old the signed timestamp of a webhook may be. Mailgun retries a webhook for eight hours, and does
// not promise to sign a retry with a new timestamp. So the tolerance must be longer than that.
const mailgunTolerance = 9 * time.Hour

func mailgunSum(secret, timestamp, token string) []byte {
	mac := newMAC(sha256.New, []byte(secret))
	_, _ = mac.Write([]byte(timestamp + token))
	return mac.Sum(nil)
}

// verifyMailgun verifies the signature in the body. The event of a subaccount has a second signature, which is made with the
// primary account's key.
func verifyMailgun(s Source, r Request) (int, error) {
	if matchMailgun(s, r, r.peek("/signature", "timestamp", "token", "signature", "parent-signature")) == noSecret {
		return checkMatch(noSecret)
	}
	root, _ := parseObject(toUTF8(r.Body))
	return checkMatch(matchMailgun(s, r, fieldsOf(root["signature"]).scalar))
}

func matchMailgun(s Source, r Request, scalar func(path string) string) int {
	timestamp := scalar("timestamp")
	token := scalar("token")
	signatures := decodeAll([]string{scalar("signature"), scalar("parent-signature")}, hexText, sha256.Size)
	matched := s.match(func(secret string) bool { return matchesAny(mailgunSum(secret, timestamp, token), signatures) })
	if token == "" || !fresh(timestamp, unixSeconds, r.ReceivedAt, s.tolerance(mailgunTolerance)) {
		return noSecret
	}
	return matched
}

// readMailgun reads the event, and removes the signature from the payload. The signature does not cover the event's data, so
// anybody who reads the signature could use it to forge other events.
func readMailgun(_ Source, r Request, _ int) (Receipt, error) {
	o, err := parseObject(r.Body)
	if err != nil {
		return Receipt{}, err
	}
	delete(o, "signature")
	data := fieldsOf(o["event-data"])
	e := Event{ID: data.text("id"), RawType: data.text("event"), OccurredAt: data.time("timestamp", unixSeconds), Payload: o.encode()}
	if e.ID != "" {
		// Mailgun's event ids are unique only within a day. Also, Mailgun's test button sends the same id and timestamp for
		// several event types.
		e.scope = data["timestamp"]
		e.kind = idReused
	}
	return oneEvent(e), nil
}

func signMailgunTest(r *Request, secret, id string) error {
	o := fieldsOf(r.Body)
	timestamp := unixSeconds.format(r.ReceivedAt)
	o["signature"] = object{
		"timestamp": quote(timestamp), "token": quote(id), "signature": quote(hex.EncodeToString(mailgunSum(secret, timestamp, id))),
	}.encode()
	r.Body = o.encode()
	return nil
}
