package gatewaycmd

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

// Developers keep the derived secret in their applications, so these parameters must never change.
const (
	secretSaltPrefix = "syllecta listen signing secret\x00"
	// The secret ends up in .env files and logs, and an admin token may be guessable. So each guess must be expensive.
	secretIterations = 600_000
	secretBytes      = 32
)

// stableSigningSecret returns the signing secret of a temporary destination, for the credential that the command uses.
func stableSigningSecret(f *cli.TenantFlags, sourceID string) (string, error) {
	credential, err := f.APIKey()
	if err == nil && credential == "" {
		credential, err = f.Token()
	}
	if err != nil {
		return "", err
	}
	return deriveSigningSecret(credential, sourceID)
}

// deriveSigningSecret salts the credential with a source's id. That id is random and belongs to one tenant, so it tells tenants
// and clusters apart, too.
func deriveSigningSecret(credential, sourceID string) (string, error) {
	key, err := pbkdf2.Key(sha256.New, credential, []byte(secretSaltPrefix+sourceID), secretIterations, secretBytes)
	if err != nil {
		return "", fmt.Errorf("deriving the signing secret: %w", err)
	}
	return "whsec_" + base64.StdEncoding.EncodeToString(key), nil
}

// signatureAdvice says which secret verifies which header of a temporary destination's deliveries.
func signatureAdvice(x *types.Source, resigns bool) []string {
	const own = "the signing secret verifies only the header webhook-signature; use a Standard Webhooks library to check it"
	if !x.Raw {
		return []string{own, "the source is not raw, so a delivery has neither the provider's body nor its signature"}
	}

	signature := providerSignature(x)
	if resigns {
		return []string{own, "the secret in --" + resignFlag + " verifies " + signature}
	}
	advice := []string{own}
	if x.Options.Token == nil {
		advice = append(advice, signature+" is forwarded unchanged, so it needs the provider's secret or public key; "+
			"it is missing in your own test events, and may have expired in retries and replays")
	}
	adapter := webhook.Source{Provider: x.Provider, HMAC: (*webhook.HMAC)(x.Options.HMAC), Token: (*webhook.Token)(x.Options.Token)}
	if webhook.CheckResign(adapter) == nil && !webhook.SignsURL(adapter) {
		advice = append(advice, "if your service verifies the provider's signature, save the service's secret in a file, "+
			"and restart with: --"+resignFlag+" FILE")
	}
	return advice
}

// providerSignature names the provider's signature in a raw delivery.
func providerSignature(x *types.Source) string {
	header := ""
	if p, known := webhook.ProviderNamed(x.Provider); known {
		header = p.SignatureHeader
	}
	if x.Options.HMAC != nil {
		header = x.Options.HMAC.Header
	}
	// Syllecta writes the header webhook-signature itself.
	if header == "" || strings.Contains(" "+strings.ToLower(header), " webhook-signature") {
		return "a provider's signature in another header"
	}
	return "the provider's signature (" + header + ")"
}
