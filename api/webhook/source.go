package webhook

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/input"
)

const (
	// MaxSecrets limits the secrets of a source.
	MaxSecrets = 8
	// DefaultTolerance is the largest difference between a signed timestamp and the time of receipt, in both
	// directions, unless the provider documents another one.
	DefaultTolerance = 5 * time.Minute
)

// Source configures how requests of a provider are verified.
type Source struct {
	// Provider is a name or alias that Providers returns.
	Provider string
	// Secrets are 1 to MaxSecrets keys, in the form that the provider shows. A signature by any of them is valid, so
	// that secrets can be rotated. PayPal has none.
	Secrets []string
	// Tolerance is the largest difference between a signed timestamp and the time of receipt, in both directions; 0 is
	// the provider's default. Timestamps that are not signed are ignored.
	Tolerance time.Duration
	// NotificationURL is the URL that is registered with the provider, for those that sign it: Square, Twilio, HubSpot,
	// and generic with {url}. It replaces Request.URL up to the query. The request's query is kept if it has one.
	NotificationURL string

	// Dedupe says what makes a duplicate.
	Dedupe fsm.Dedupe
	// BelowLevel6 says that some nodes go by the id and the chosen fields alone, so all must.
	BelowLevel6 bool
	// BelowLevel7 says that some nodes do not know the ids of WhatsApp's echoes and of Microsoft Graph's chat messages.
	BelowLevel7 bool
	// HasAPIKey finds the cluster's API keys, which are left out of headers and the query as the source's secrets are. It may be nil.
	HasAPIKey func(text string) bool

	// WebhookID is the webhook's id in PayPal's dashboard.
	WebhookID string
	// Certificates fetches PayPal's certificates.
	Certificates Certificates
	// Roots are the trusted roots for PayPal's certificates; nil means the system's.
	Roots *x509.CertPool

	// HMAC describes the signatures of a generic source; nil means the documented ones.
	HMAC *HMAC
	// Token takes the place of signatures for a generic source.
	Token *Token
	// Challenge describes the handshake of a generic source; nil means that it has none.
	Challenge *Challenge
}

// NewSource returns a source with stored options: a types.SourceOptions as JSON, or nothing. The caller must add Certificates
// for PayPal.
func NewSource(provider string, options []byte, secrets []string) (Source, error) {
	var o types.SourceOptions
	if len(options) > 0 {
		if err := json.Unmarshal(options, &o, json.RejectUnknownMembers(true)); err != nil {
			at := new(json.SemanticError)
			errors.As(err, &at)
			return Source{}, fmt.Errorf("%w: this release cannot read the stored options, at %q", ErrNotConfigured, at.JSONPointer)
		}
	}
	return Source{
		Provider: provider, Secrets: secrets, Tolerance: time.Duration(o.ToleranceSeconds) * time.Second,
		NotificationURL: o.NotificationURL, WebhookID: o.WebhookID, HMAC: (*HMAC)(o.HMAC),
		Token: (*Token)(o.Token), Challenge: (*Challenge)(o.Challenge),
	}, nil
}

// Certificates returns the certificate at a URL, followed by its intermediates. It gets only https URLs of PayPal's own
// hosts, and must not follow redirects. Results may be cached, because the certificate at a URL never changes.
type Certificates func(url string) ([]*x509.Certificate, error)

// Validate returns what is missing, as an error that wraps ErrNotConfigured. It never contains a part of a secret.
func (s Source) Validate() error {
	if err := s.ValidateSettings(); err != nil {
		return err
	}
	return s.validateSecrets(lookup[s.Provider])
}

// ValidateSettings is Validate without the secrets. Some providers create them only after they know the URL for
// webhooks.
func (s Source) ValidateSettings() error {
	p, known := lookup[s.Provider]
	if !known {
		return fmt.Errorf("%w: the provider %q is not known", ErrNotConfigured, s.Provider)
	}
	if s.Tolerance < 0 {
		return fmt.Errorf("%w: the tolerance is negative", ErrNotConfigured)
	}
	option := ""
	switch {
	case s.HMAC != nil:
		option = "hmac"
	case s.Token != nil:
		option = "token"
	case s.Challenge != nil:
		option = "challenge"
	}
	if option != "" && p.Name != "generic" {
		return fmt.Errorf("%w: %s is for the provider generic, not for %s", ErrNotConfigured, option, p.Name)
	}
	if p.configured != nil {
		if err := p.configured(s); err != nil {
			return fmt.Errorf("%w: %w", ErrNotConfigured, err)
		}
	}
	return nil
}

// NeedsLevel5 names the part of a source that nodes below feature level 5 do not know; "" if they know all.
func (s Source) NeedsLevel5() string {
	switch p := lookup[s.Provider]; {
	case p != nil && p.Level5:
		return "provider " + p.Name
	case s.Token != nil:
		return "options.token"
	case s.Challenge != nil:
		return "options.challenge"
	}
	return ""
}

func (s Source) validateSecrets(p *provider) error {
	if !p.NeedsSecret {
		return nil
	}
	if n := len(s.Secrets); n == 0 || n > MaxSecrets {
		return fmt.Errorf("%w: %d secrets, want 1 to %d", ErrNotConfigured, n, MaxSecrets)
	}
	for i, secret := range s.Secrets {
		if secret == "" {
			return fmt.Errorf("%w: secret %d is empty", ErrNotConfigured, i+1)
		}
		if err := p.checkSecret(s, secret); err != nil {
			return fmt.Errorf("%w: secret %d: %w", ErrNotConfigured, i+1, err)
		}
	}
	return nil
}

// spellings returns the secrets, and each of them without the byte order mark, the spaces and the quotes around it. Copying adds
// these, but they can also be part of a secret.
func (s Source) spellings(p *provider) []string {
	all := slices.Clip(s.Secrets)
	for _, secret := range s.Secrets {
		for _, bare := range [...]string{input.Trim(secret), input.Value(secret)} {
			if bare != "" && !slices.Contains(all, bare) && p.checkSecret(s, bare) == nil {
				all = append(all, bare)
			}
		}
	}
	return all
}

// tolerance returns the source's tolerance, or the provider's.
func (s Source) tolerance(fallback time.Duration) time.Duration {
	if s.Tolerance > 0 {
		return s.Tolerance
	}
	return fallback
}

// signedURL returns the URL that the provider signed.
func (s Source) signedURL(r Request) string {
	if s.NotificationURL == "" {
		return r.URL
	}
	query := r.query()
	if query == "" {
		return s.NotificationURL
	}
	return beforeQuery(s.NotificationURL) + "?" + query
}
