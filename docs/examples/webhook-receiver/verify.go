package main

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// tolerance is how far a delivery's timestamp may be from the current time. It limits how long an attacker who has captured
// a delivery can replay it.
const tolerance = 5 * time.Minute

// signingKey decodes the signing secret that "syllecta source create" has printed.
func signingKey(secret string) ([]byte, error) {
	encoded, hasPrefix := strings.CutPrefix(strings.TrimSpace(secret), "whsec_")
	key, err := base64.StdEncoding.DecodeString(encoded)
	if !hasPrefix || err != nil || len(key) == 0 {
		return nil, errors.New("the signing secret must be whsec_ followed by base64")
	}
	return key, nil
}

// verify checks a delivery by the rules of Standard Webhooks. It needs the body as it arrived, before any parsing.
func verify(key []byte, header http.Header, body []byte, now time.Time) error {
	timestamp := header.Get("Webhook-Timestamp")
	seconds, err := strconv.ParseInt(timestamp, 10, 64)
	if err != nil || now.Sub(time.Unix(seconds, 0)).Abs() > tolerance {
		return errors.New("the timestamp is missing, or too far from now")
	}
	want := sign(key, header.Get("Webhook-Id"), timestamp, body)
	// After a change of the signing secret, a delivery has a signature for the old secret and one for the new.
	for _, signature := range strings.Fields(header.Get("Webhook-Signature")) {
		if hmac.Equal([]byte(signature), []byte(want)) {
			return nil
		}
	}
	return errors.New("no signature matches")
}

func sign(key []byte, id, timestamp string, body []byte) string {
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, "%s.%s.%s", id, timestamp, body)
	return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
}
