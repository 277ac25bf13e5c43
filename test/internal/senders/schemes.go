package senders

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"hash"
	"strconv"
	"strings"
	"time"
)

// scheme adds a signature or a token to a request.
type scheme = func(r *Request, secret string, now time.Time)

func mac(newHash func() hash.Hash, key, text string) []byte {
	h := hmac.New(newHash, []byte(key))
	h.Write([]byte(text))
	return h.Sum(nil)
}

func sha256Hex(key, text string) string { return hex.EncodeToString(mac(sha256.New, key, text)) }

func sha512Hex(key, text string) string { return hex.EncodeToString(mac(sha512.New, key, text)) }

func sha256Base64(key, text string) string {
	return base64.StdEncoding.EncodeToString(mac(sha256.New, key, text))
}

// signBody puts the prefix and the digest of the body into a header.
func signBody(header, prefix string, digest func(key, text string) string) scheme {
	return func(r *Request, secret string, _ time.Time) {
		r.Header.Set(header, prefix+digest(secret, r.Body))
	}
}

// signTimeAndBody writes a header in the form t=SECONDS,LABEL=HEX.
func signTimeAndBody(header, label string) scheme {
	return func(r *Request, secret string, now time.Time) {
		signature := sha256Hex(secret, fmt.Sprintf("%d.%s", now.Unix(), r.Body))
		r.Header.Set(header, fmt.Sprintf("t=%d,%s=%s", now.Unix(), label, signature))
	}
}

// signStandard follows the specification of Standard Webhooks.
func signStandard(r *Request, secret string, now time.Time) {
	key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, "whsec_"))
	if err != nil {
		panic(err) // the secrets are constants of this package
	}
	signStandardWithKey(r, string(key), now)
}

func signStandardWithKey(r *Request, key string, now time.Time) {
	seconds := strconv.FormatInt(now.Unix(), 10)
	r.Header.Set("webhook-timestamp", seconds)
	r.Header.Set("webhook-signature", "v1,"+sha256Base64(key, r.Header.Get("webhook-id")+"."+seconds+"."+r.Body))
}

func signBox(r *Request, secret string, now time.Time) {
	timestamp := now.In(time.FixedZone("PDT", -7*60*60)).Format(time.RFC3339)
	r.Header.Set("Box-Delivery-Timestamp", timestamp)
	r.Header.Set("Box-Signature-Version", "1")
	r.Header.Set("Box-Signature-Algorithm", "HmacSHA256")
	r.Header.Set("Box-Signature-Primary", sha256Base64(secret, r.Body+timestamp))
	r.Header.Set("Box-Signature-Secondary", sha256Base64("the secondary key", r.Body+timestamp))
}

// signPagerDuty lists two signatures, as PagerDuty does while a secret is rotated.
func signPagerDuty(r *Request, secret string, _ time.Time) {
	r.Header.Set("X-PagerDuty-Signature", "v1="+sha256Hex("an older secret", r.Body)+",v1="+sha256Hex(secret, r.Body))
}

// signRevolut lists two signatures, as Revolut does while a secret is rotated.
func signRevolut(r *Request, secret string, now time.Time) {
	timestamp := fmt.Sprint(now.UnixMilli())
	signed := "v1." + timestamp + "." + r.Body
	r.Header.Set("Revolut-Request-Timestamp", timestamp)
	r.Header.Set("Revolut-Signature", "v1="+sha256Hex("another secret", signed)+",v1="+sha256Hex(secret, signed))
}

func signTwitch(r *Request, secret string, now time.Time) {
	timestamp := now.UTC().Format(time.RFC3339Nano)
	signed := r.Header.Get("Twitch-Eventsub-Message-Id") + timestamp + r.Body
	r.Header.Set("Twitch-Eventsub-Message-Timestamp", timestamp)
	r.Header.Set("Twitch-Eventsub-Message-Signature", "sha256="+sha256Hex(secret, signed))
}

func signWorkOS(r *Request, secret string, now time.Time) {
	signature := sha256Hex(secret, fmt.Sprintf("%d.%s", now.UnixMilli(), r.Body))
	r.Header.Set("WorkOS-Signature", fmt.Sprintf("t=%d, v1=%s", now.UnixMilli(), signature))
}

func tokenInHeader(header, prefix string) scheme {
	return func(r *Request, secret string, _ time.Time) { r.Header.Set(header, prefix+secret) }
}

// tokenInURL imitates a sender that calls the registered URL, which ends in ?key=SECRET.
func tokenInURL(r *Request, secret string, _ time.Time) { r.Query.Set("key", secret) }

func basicAuthentication(r *Request, secret string, _ time.Time) {
	r.Header.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(secret)))
}
