package webhook

import (
	"crypto/sha256"
	"encoding/hex"
	"time"
)

// mailgunTolerance covers Mailgun's eight hours of retries. It does not say that it signs a retry anew.
const mailgunTolerance = 9 * time.Hour

func mailgunSum(secret, timestamp, token string) []byte {
	mac := newMAC(sha256.New, []byte(secret))
	_, _ = mac.Write([]byte(timestamp + token))
	return mac.Sum(nil)
}

// verifyMailgun verifies the signature in the body. The event of a subaccount has a second one, by the primary account's key.
func verifyMailgun(s Source, r Request) (int, error) {
	if matchMailgun(s, r, r.peek("/signature", "timestamp", "token", "signature", "parent-signature")) == noSecret {
		return checkMatch(noSecret)
	}
	root, _ := parseObject(toUTF8(r.Body))
	return checkMatch(matchMailgun(s, r, fieldsOf(root["signature"]).scalar))
}

func matchMailgun(s Source, r Request, scalar func(path string) string) int {
	timestamp, token := scalar("timestamp"), scalar("token")
	signatures := decodeAll([]string{scalar("signature"), scalar("parent-signature")}, hexText, sha256.Size)
	matched := s.match(func(secret string) bool { return matchesAny(mailgunSum(secret, timestamp, token), signatures) })
	if token == "" || !fresh(timestamp, unixSeconds, r.ReceivedAt, s.tolerance(mailgunTolerance)) {
		return noSecret
	}
	return matched
}

// readMailgun leaves the signature out of the payload: it fits any event, so a reader of the payload could forge others.
func readMailgun(_ Source, r Request, _ int) (Receipt, error) {
	o, err := parseObject(r.Body)
	if err != nil {
		return Receipt{}, err
	}
	delete(o, "signature")
	data := fieldsOf(o["event-data"])
	e := Event{ID: data.text("id"), RawType: data.text("event"), OccurredAt: data.time("timestamp", unixSeconds), Payload: o.encode()}
	if e.ID != "" {
		// An id is unique only within a day, and the test button sends one id and timestamp for several types.
		e.scope, e.kind = data["timestamp"], idReused
	}
	return oneEvent(e), nil
}

func signMailgunTest(r *Request, secret, id string) error {
	o, timestamp := fieldsOf(r.Body), unixSeconds.format(r.ReceivedAt)
	o["signature"] = object{
		"timestamp": quote(timestamp), "token": quote(id), "signature": quote(hex.EncodeToString(mailgunSum(secret, timestamp, id))),
	}.encode()
	r.Body = o.encode()
	return nil
}
