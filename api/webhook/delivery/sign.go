package delivery

import (
	"encoding/base64"
	"errors"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/webhook"
)

// signingSecretPrefix marks a signing secret (Standard Webhooks).
const signingSecretPrefix = "whsec_"

var errSigningSecret = errors.New("the signing secret is not whsec_ followed by base64")

// signingKey decodes a signing secret, which is "whsec_" followed by the key in base64.
func signingKey(secret []byte) ([]byte, error) {
	text, ok := strings.CutPrefix(string(secret), signingSecretPrefix)
	key, err := base64.StdEncoding.DecodeString(text)
	if !ok || err != nil || len(key) == 0 {
		return nil, errSigningSecret
	}
	return key, nil
}

// signatures returns the value of webhook-signature (Standard Webhooks): one signature for each key, in their order. A
// receiver accepts the delivery if it can verify any of them.
func signatures(keys [][]byte, id string, at time.Time, body []byte) string {
	all := make([]string, len(keys))
	for i, key := range keys {
		all[i] = webhook.SignStandard(key, id, at, body)
	}
	return strings.Join(all, " ")
}
