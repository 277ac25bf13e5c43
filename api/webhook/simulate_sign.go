package webhook

import (
	"encoding/base64"
	"encoding/hex"
	"net/url"
	"time"
)

// stripeScheme is Stripe's scheme. Several other providers have copied it.
var stripeScheme = &scheme{
	header: "Stripe-Signature", list: genericScheme.list, hash: genericScheme.hash, encoding: hexText, key: rawKey,
	signed: "{timestamp}.{body}",
}

// SignStripe returns the value of Stripe-Signature for a body that is sent at the given time.
func SignStripe(secret string, body []byte, at time.Time) string {
	return stripeScheme.sign(secret, body, at)
}

// SignGeneric returns the value of X-Syllecta-Signature for a body that is sent at the given time.
func SignGeneric(secret string, body []byte, at time.Time) string {
	return genericScheme.sign(secret, body, at)
}

// SignStandard returns one signature for the header webhook-signature of Standard Webhooks. The key is the decoded secret.
func SignStandard(key []byte, id string, at time.Time, body []byte) string {
	return standardHMAC.signature(key, signedValues{id: id, timestamp: standardHMAC.atFormat.format(at), body: body})
}

// sign returns the value of the scheme's header, with a single signature. It uses the bytes of the secret as the HMAC key,
// without decoding them.
func (c *scheme) sign(secret string, body []byte, at time.Time) string {
	return c.signature([]byte(secret), signedValues{timestamp: c.atFormat.format(at), body: body})
}

// signature returns the value of the scheme's header.
func (c *scheme) signature(key []byte, values signedValues) string {
	text := c.encoding.encode(c.sum(key, values))
	if c.list == nil {
		return c.prefix + text
	}
	text = c.list.signature + c.list.assign + text
	if c.list.timestamp == "" {
		return text
	}
	return c.list.timestamp + c.list.assign + values.timestamp + c.list.separator + text
}

// SignBraintree returns the signed, form-encoded body of a webhook that carries the given XML notification. The secret has
// the format "public key|private key".
func SignBraintree(secret string, notification []byte) []byte {
	k := parseBraintreeKeys(secret)
	payload := base64.StdEncoding.EncodeToString(notification) + "\n"
	return []byte("bt_signature=" + url.QueryEscape(k.public+"|"+hex.EncodeToString(k.sum(payload))) +
		"&bt_payload=" + url.QueryEscape(payload))
}

// SignAdyen returns the value of additionalData.hmacSignature for a NotificationRequestItem in JSON. It fails if the
// secret is not hexadecimal, or the item is not an object.
func SignAdyen(secret string, item []byte) (string, error) {
	key, err := hexKey(secret)
	if err != nil {
		return "", err
	}
	o, err := parseObject(item)
	if err != nil {
		return "", err
	}
	return base64.StdEncoding.EncodeToString(adyenSum(key, o.scalar)), nil
}
