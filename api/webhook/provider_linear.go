package webhook

import (
	"crypto/sha256"
	"time"
)

// linearTolerance is what Linear recommends.
const linearTolerance = time.Minute

var linearScheme = &scheme{
	header: "Linear-Signature", hash: sha256.New, encoding: hexText, key: rawKey, signed: "{body}",
}

// verifyLinear also checks the age of the timestamp in the body, which is signed. The one in the header is not.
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
