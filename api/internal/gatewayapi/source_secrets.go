package gatewayapi

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/apikey"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/internal/purpose"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/input"
)

// NewSigningSecret returns a secret in the form of Standard Webhooks.
func NewSigningSecret() string {
	key := make([]byte, 32)
	rand.Read(key) // never fails
	return "whsec_" + base64.StdEncoding.EncodeToString(key)
}

// checkAndTrimSecret checks a new secret. If the secret is valid only without the spaces or quotes around it, the function
// removes them.
//
// A secret that is valid as given stays unchanged, because the spaces or quotes may be part of it. When webhook.Accept
// verifies a signature, it tries such a secret both with and without them.
func checkAndTrimSecret(s *fsm.Source, secret *string, name string) *problem.Problem {
	p := checkSecret(s, *secret, name)
	if p == nil {
		return nil
	}
	for _, trimmed := range [...]string{input.Trim(*secret), input.Value(*secret)} {
		if checkSecret(s, trimmed, name) == nil {
			*secret = trimmed
			return nil
		}
	}
	return p
}

func sealSecret(key *envelope.DataKey, sourceID, secret string) fsm.SourceSecret {
	return fsm.SourceSecret{
		PublicID: apikey.NewPublicID("sec_"),
		Sealed:   key.Seal(purpose.Secret(sourceID), []byte(secret)),
		Hint:     secretHint(input.Value(secret)),
	}
}

// secretsOf describes a source's secrets for a response, without their values. A secret that this node cannot decrypt is
// described without a warning and without copies.
func (req *request) secretsOf(s *fsm.Source) (list []types.SourceSecret) {
	values := req.readableSecrets(s)
	adapter, _ := sourceToValidate(s) // the options were checked before they were stored
	for i, kept := range s.Secrets {
		out := types.SourceSecret{ID: kept.PublicID, Hint: kept.Hint, CreatedAt: types.TimeOf(kept.CreatedAtMs)}
		if values[i] != "" {
			out.Warning = webhook.SecretWarning(s.Provider, values[i])
		}
		for j, other := range values {
			if j != i && adapter.SharesKey(values[i], other) {
				out.Copies = append(out.Copies, s.Secrets[j].PublicID)
			}
		}
		list = append(list, out)
	}
	return list
}

// readableSecrets is like openSecrets, but returns "" for each secret that this node cannot decrypt.
func (req *request) readableSecrets(s *fsm.Source) []string {
	if len(s.Secrets) == 0 {
		return nil
	}
	values := make([]string, len(s.Secrets))
	t := req.Node().Directory().Tenant(s.Tenant)
	key, err := req.api.Vault.DataKey(t.PublicID, []byte(t.DataKey))
	if err != nil {
		return values
	}
	for i, kept := range s.Secrets {
		if plain, err := key.Open(purpose.Secret(s.PublicID), kept.Sealed); err == nil {
			values[i] = string(plain)
		}
	}
	return values
}

// spellingsOf returns the values that webhook.Accept tries for a secret: the secret as given, and without the spaces and
// quotes around it.
func spellingsOf(secret string) []string {
	all := []string{secret, input.Trim(secret), input.Value(secret)}
	return slices.DeleteFunc(all, func(spelling string) bool { return spelling == "" })
}

// indexOfSecret returns the index of the first stored secret that verifies every webhook that secret verifies, or -1.
//
// So a stored secret in quotes stands in for the bare one, but not the other way around: the quotes may be part of the
// provider's secret, and then the bare one verifies none of its webhooks.
func indexOfSecret(stored []string, secret string) int {
	needed := spellingsOf(secret)
	return slices.IndexFunc(stored, func(candidate string) bool {
		tried := spellingsOf(candidate)
		isMissing := func(spelling string) bool { return !containsSecret(tried, spelling) }
		return !slices.ContainsFunc(needed, isMissing)
	})
}

// distinctSecrets returns the secrets that a source would have if they were added one after the other.
func distinctSecrets(secrets []string) (distinct []string) {
	for _, secret := range secrets {
		if indexOfSecret(distinct, secret) < 0 {
			distinct = append(distinct, secret)
		}
	}
	return distinct
}

const hintChars = 4

// secretHint returns the last hintChars characters of a secret. It returns "" if they would reveal more than a quarter of
// the secret, or if the secret is not valid UTF-8.
func secretHint(secret string) string {
	chars := []rune(secret)
	if len(chars) < 4*hintChars || !utf8.ValidString(secret) {
		return ""
	}
	return string(chars[len(chars)-hintChars:])
}

// dataKeyOrNew returns the tenant's data key, and makes one if there is none.
func (req *request) dataKeyOrNew(ctx context.Context, t *fsm.Tenant) (*envelope.DataKey, error) {
	if t.DataKey == "" {
		wrapped, err := req.api.Vault.NewDataKey(t.PublicID)
		if err != nil {
			return nil, req.vaultProblem(err)
		}
		// If another request creates a data key concurrently, the key that is committed first stays.
		if _, err := req.Commit(ctx, fsm.PutDataKey{Tenant: t.ID, Wrapped: wrapped}, dataKeyRefusal); err != nil {
			return nil, err
		}
	}
	key, p := req.dataKey(t.ID)
	if p != nil {
		return nil, p
	}
	return key, nil
}

func dataKeyRefusal(r *fsm.Result) *problem.Problem {
	if r.Outcome == fsm.OK {
		return nil
	}
	return problem.OfResult(r)
}

// dataKey returns the data key of a tenant that has one.
func (req *request) dataKey(id fsm.TenantID) (*envelope.DataKey, *problem.Problem) {
	t := req.Node().Directory().Tenant(id)
	key, err := req.api.Vault.DataKey(t.PublicID, []byte(t.DataKey))
	if err != nil {
		return nil, req.vaultProblem(err)
	}
	return key, nil
}

// openSecrets decrypts the secrets with which a source verifies its provider's webhooks.
func (req *request) openSecrets(s *fsm.Source) ([]string, *problem.Problem) {
	key, p := req.dataKey(s.Tenant)
	if p != nil {
		return nil, p
	}
	secrets := make([]string, len(s.Secrets))
	for i, kept := range s.Secrets {
		plain, err := key.Open(purpose.Secret(s.PublicID), kept.Sealed)
		if err != nil {
			return nil, req.vaultProblem(fmt.Errorf("the secret %s of the source %s: %w", kept.PublicID, s.PublicID, err))
		}
		secrets[i] = string(plain)
	}
	return secrets, nil
}

// vaultProblem converts an error from encrypting or decrypting a secret into a problem.
func (req *request) vaultProblem(err error) *problem.Problem {
	req.NoteCause(err)
	var missing *envelope.MissingKEKError
	if errors.As(err, &missing) {
		return problem.NoKEK.New("the tenant's secrets and payloads are encrypted under %s, which is missing on this node; a new key "+
			"cannot replace it, so restore it to the --kek-file of every node; nothing was changed", missing.ID)
	}
	if errors.Is(err, envelope.ErrNoKEK) {
		return problem.NoKEK.New("this node has no key-encryption key to encrypt secrets with: create one with syllecta kek " +
			"generate, copy it to every node, and start the nodes with --kek-file; nothing was changed")
	}
	return problem.Internal.New("a secret cannot be decrypted; see the node's log for details")
}
