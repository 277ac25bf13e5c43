package api

import (
	"io"

	"github.com/syllecta/syllecta/api/internal/apikey"
	"github.com/syllecta/syllecta/api/internal/gatewayapi"
)

// NewAPIKey returns a random API key, and its last characters as a hint for people. It panics if random fails, which
// crypto/rand.Reader never does.
func NewAPIKey(random io.Reader) (secret, hint string) { return apikey.New(random) }

// HashKey returns what the cluster stores of an API key: its HMAC-SHA-256 with the cluster's secret.
func HashKey(secretKey [32]byte, apiKey string) [32]byte { return apikey.Hash(secretKey, apiKey) }

// NewSigningSecret returns a secret in the form of Standard Webhooks.
func NewSigningSecret() string { return gatewayapi.NewSigningSecret() }
