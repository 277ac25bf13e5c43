package webhook

import (
	"crypto/sha256"
	"time"
)

// linearTolerance is the default limit for the age of a webhook's timestamp. Linear recommends this value.
const linearTolerance = time.Minute

var linearScheme = &scheme{
	header: "Linear-Signature", hash: sha256.New, encoding: hexText, key: rawKey, signed: "{body}",
}

// verifyLinear checks the signature, and the age of the timestamp in the body. It ignores the timestamp in the header,
// because only the body is signed.
func verifyLinear(s Source, r Request) (int, error) {
	matched := linearScheme.verify(s, r)
	if matched == noSecret {
		return checkMatch(noSecret)
	}
	if o, err := parseObject(toUTF8(r.Body)); err == nil && o.value("webhookTimestamp") != nil {
		if !fresh(o.scalar("webhookTimestamp"), unixMillis, r.ReceivedAt, s.tolerance(linearTolerance)) {
			return checkMatch(noSecret)
		}
	}
	return checkMatch(matched)
}

func readLinear(_ Source, r Request, _ int) (Receipt, error) {
	e, o, err := fieldPaths{
		rawType: "type", at: "createdAt", atFormat: rfc3339, changing: []string{"webhookTimestamp"},
	}.event(r, "Linear-Delivery")
	if err != nil {
		return Receipt{}, err
	}
	if action := o.text("action"); action != "" && e.RawType != "" {
		e.RawType += "." + action
	}
	return oneEvent(e), nil
}
