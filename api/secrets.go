package api

import (
	"io"

	"github.com/syllecta/syllecta/api/internal/apikey"
	"github.com/syllecta/syllecta/api/internal/gatewayapi"
)

// NewAPIKey returns a random API key, and the key's last characters as a hint by which people can recognise it. It panics if
// reading from `random` fails, which never happens with crypto/rand.Reader.
func NewAPIKey(random io.Reader) (secret, hint string) { return apikey.New(random) }

// HashKey returns the hash that the cluster stores instead of an API key: the key's HMAC-SHA-256 under the cluster's secret.
func HashKey(secretKey [32]byte, apiKey string) [32]byte { return apikey.Hash(secretKey, apiKey) }

// NewSigningSecret returns a secret in the form of Standard Webhooks.
func NewSigningSecret() string { return gatewayapi.NewSigningSecret() }
