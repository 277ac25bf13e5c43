package webhook

import (
	"crypto/sha256"
	"iter"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

// adyenHeader is the scheme of Adyen's platform and management webhooks, which sign the body.
var adyenHeader = &scheme{
	header: "HmacSignature", hash: sha256.New, encoding: base64Text, key: hexKey, signed: "{body}",
}

// adyenSignedFields are the fields that an item's signature covers, in its order.
var adyenSignedFields = []string{
	"pspReference", "originalReference", "merchantAccountCode", "merchantReference", "amount.value",
	"amount.currency", "eventCode", "success",
}

// verifyAdyen verifies the body if the request has a signature in its header, and otherwise each item by its own
// signature. One secret must match all items.
func verifyAdyen(s Source, r Request) (int, error) {
	if r.has(adyenHeader.header) {
		return checkMatch(adyenHeader.verify(s, r))
	}
	const signaturePath = "additionalData.hmacSignature"
	matched, unfit := noSecret, make(map[string]bool)
	match := func(scalar func(path string) string) int {
		signature := decodeAll([]string{scalar(signaturePath)}, base64Text, sha256.Size)
		return s.match(func(secret string) bool {
			if key, err := hexKey(secret); err != nil || !matchesAny(adyenSum(key, scalar), signature) {
				unfit[secret] = true
			}
			return !unfit[secret]
		})
	}
	if match(r.peek("/notificationItems/0/NotificationRequestItem", append([]string{signaturePath}, adyenSignedFields...)...)) == noSecret {
		return checkMatch(noSecret)
	}
	for item, err := range adyenItems(r.Body) {
		if matched = match(item.scalar); err != nil || matched == noSecret {
			return checkMatch(noSecret)
		}
	}
	return checkMatch(matched)
}

func adyenSignedText(scalar func(path string) string) []byte {
	parts := make([]string, len(adyenSignedFields))
	for i, path := range adyenSignedFields {
		parts[i] = scalar(path)
	}
	return []byte(strings.Join(parts, ":"))
}

func adyenSum(key []byte, scalar func(path string) string) []byte {
	mac := newMAC(sha256.New, key)
	_, _ = mac.Write(adyenSignedText(scalar))
	return mac.Sum(nil)
}

// adyenItem is one notification of a batch.
type adyenItem struct {
	object
	raw jsontext.Value
}

// adyenItems yields the items of a batch; none if the body is not a batch. It parses one at a time, because the maps of all items
// would take many times the size of the body.
func adyenItems(body []byte) iter.Seq2[adyenItem, error] {
	return func(yield func(adyenItem, error) bool) {
		var elements []jsontext.Value
		o, err := parseObject(toUTF8(body))
		if array := o["notificationItems"]; array != nil {
			elements, err = parseArray(array)
		}
		if err != nil {
			yield(adyenItem{}, err)
			return
		}
		for _, element := range elements {
			if !yield(parseAdyenItem(element)) {
				return
			}
		}
	}
}

func parseAdyenItem(element jsontext.Value) (item adyenItem, err error) {
	wrapper, err := parseObject(element)
	if err != nil {
		return item, err
	}
	item.raw = wrapper["NotificationRequestItem"]
	item.object, err = parseObject(item.raw)
	return item, err
}

// readAdyen splits a batch. An item's id consists of the payment, the event code and whether it succeeded. Only its
// signed fields distinguish it, because a duplicate may differ in the date and others. Adyen repeats
// requests until the response is "[accepted]".
func readAdyen(_ Source, r Request, _ int) (Receipt, error) {
	receipt := Receipt{Response: plainResponse("[accepted]")}
	for item, err := range adyenItems(r.Body) {
		if err != nil {
			return Receipt{}, err
		}
		e := Event{
			RawType: item.text("eventCode"), OccurredAt: item.time("eventDate", rfc3339), Payload: item.raw,
		}
		success := item.scalar("success")
		e.Type = adyenTypes.normalise(e.RawType, success)
		if reference := item.text("pspReference"); reference != "" {
			e.ID = compositeID(reference, e.RawType, success)
			e.lasting = adyenSignedText(item.scalar)
		} else {
			e.lasting = lastingJSON(item.raw, "eventDate", "additionalData.hmacSignature")
		}
		receipt.Events = append(receipt.Events, e)
	}
	if len(receipt.Events) > 0 {
		return receipt, nil
	}
	e, err := readAdyenPlatform(r.Body)
	receipt.Events = []Event{e}
	return receipt, err
}

// readAdyenPlatform reads a webhook that is signed in its header. Its id is the object's, and repeats with every change
// of the object. So the event's id is made from the body.
func readAdyenPlatform(body []byte) (Event, error) {
	o, payload, err := parseBody(body)
	if err != nil {
		return Event{}, err
	}
	return Event{
		ID: contentID(body), kind: idOfContent,
		RawType: o.text("type"), OccurredAt: o.firstTime("timestamp", "createdAt", "eventDate"), Payload: payload,
	}, nil
}
