package webhook

import (
	"crypto/hmac"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"hash"
	"strings"
)

// keyDecoding converts a secret, as the provider shows it, to a MAC's key.
type keyDecoding func(secret string) ([]byte, error)

// These errors name the format that a secret should have. They never contain the secret.
var (
	errNotHexKey    = errors.New("is not hexadecimal")
	errNotBase64Key = errors.New("is not base64")
)

// rawKey uses the secret's own bytes, including any prefix.
func rawKey(secret string) ([]byte, error) { return []byte(secret), nil }

func hexKey(secret string) ([]byte, error) {
	key, err := hex.DecodeString(secret)
	if err != nil || len(key) == 0 {
		return nil, errNotHexKey
	}
	return key, nil
}

// base64Key decodes base64 with or without padding, and with or without the prefix whsec_ (Standard Webhooks).
func base64Key(secret string) ([]byte, error) {
	text := strings.TrimRight(strings.TrimPrefix(secret, symmetricPrefix), "=")
	key, err := base64.RawStdEncoding.DecodeString(text)
	if err != nil || len(key) == 0 {
		return nil, errNotBase64Key
	}
	return key, nil
}

func newMAC(algorithm func() hash.Hash, key []byte) hash.Hash { return hmac.New(algorithm, key) }
