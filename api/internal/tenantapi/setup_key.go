package tenantapi

import (
	"context"
	"strings"

	"github.com/syllecta/syllecta/api/internal/apikey"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/internal/setup"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/input"
)

// checkSuppliedKey refuses a key that apikey.New cannot have made. The cluster stores a fast hash, which protects only a random key.
func checkSuppliedKey(secret string) *problem.Problem {
	const advice = "; make one with: syllecta key generate"
	if !apikey.WellFormed(secret) || strings.Trim(secret[len(apikey.Prefix):], apikey.Alphabet) != "" {
		return problem.InvalidField.New("secret is not an API key, which has %d characters, begins with %s and ends in a checksum%s",
			apikey.Bytes, apikey.Prefix, advice)
	}
	if !apikey.LooksRandom([]byte(secret[len(apikey.Prefix):][:apikey.SecretBytes])) {
		return problem.InvalidField.New("secret is not random%s", advice)
	}
	return nil
}

// setUpKey creates a key unless the cluster knows its secret. Only the admin may supply one: a tenant could test others' keys.
func (req *request) setUpKey(ctx context.Context, t *fsm.Tenant, in *types.KeySetup, dryRun bool) (*types.SetupResult, error) {
	secret := input.Value(in.Secret)
	if p := checkSuppliedKey(secret); p != nil {
		return nil, p
	}
	dir, now := req.Node().Directory(), req.ClusterMs()
	cmd := keyFrom(&types.NewKey{Name: in.Name, Scopes: in.Scopes, ExpiresAt: in.ExpiresAt})
	cmd.Hash, cmd.Hint = apikey.Hash(dir.KeyHashSecret, secret), secret[len(secret)-apikey.HintBytes:]
	if old := dir.KeyByHash(cmd.Hash); old != nil {
		if p := compareKey(old, t, &cmd, in); p != nil {
			return nil, p
		}
		out := setup.Result(in.Name, true, nil, 0)
		unlimited := *old
		unlimited.Scopes, unlimited.ExpiresAtMs = keyFrom(&types.NewKey{}).Scopes, 0
		out.KeyID, out.Extras = old.PublicID, setup.ExtraSettings(keyOf(&unlimited), keyOf(old), in)
		if !old.Good(now) {
			out.Notes = []string{"the key has expired; supply a new one"}
		}
		return out, nil
	}
	if in.ExpiresAt != nil && (cmd.ExpiresAtMs <= now || cmd.ExpiresAtMs > fsm.MaxTimestampMs) {
		return nil, problem.InvalidField.New("expiresAt is not in the future, or too far away")
	}
	available, notes := fsm.MaxKeysPerTenant, []string(nil)
	if t != nil {
		cmd.Tenant = t.ID
		// A tenant forgets a key only to make room for another, so it has forgotten none while it is below the limit.
		if available -= len(dir.Keys(t.ID)); available <= 0 {
			return nil, problem.Conflict.New("secret is not known, and may be that of a revoked key: the tenant has %d keys, including revoked "+
				"and expired ones, and forgets those to make room; get a new secret from: syllecta key create --tenant %s", fsm.MaxKeysPerTenant, t.Slug)
		}
		for _, k := range dir.Keys(t.ID) {
			if k.Good(now) && k.Name == in.Name {
				notes = append(notes, "an earlier key of this name stays valid until: syllecta key revoke --tenant "+t.Slug+" "+k.PublicID)
			}
		}
	}
	changes := setup.Differences(types.NewKey{}, types.NewKey{Scopes: in.Scopes, ExpiresAt: in.ExpiresAt})
	out := setup.Result(in.Name, false, append(changes, types.SetupChange{Field: "secret"}), available)
	if out.Notes = notes; dryRun {
		return out, nil
	}
	_, err := req.Commit(ctx, cmd, setup.UnlessRaced(keyRefusal))
	return out, err
}

// compareKey refuses a stored key that is not as the request wants it, because no key can be changed.
func compareKey(old *fsm.APIKey, t *fsm.Tenant, cmd *fsm.CreateKey, in *types.KeySetup) *problem.Problem {
	const advice = "; supply a new secret from: syllecta key generate"
	switch {
	case t == nil || old.Tenant != t.ID:
		return problem.Conflict.New("secret is an API key of another tenant%s", advice)
	case old.RevokedAtMs != 0:
		return problem.Conflict.New("secret is that of %s, which was revoked%s", old.PublicID, advice)
	case old.Name != cmd.Name:
		return problem.Conflict.New("name cannot be changed, and %s is called %q%s", old.PublicID, old.Name, advice)
	case in.Scopes != nil && old.Scopes != cmd.Scopes:
		return problem.Conflict.New("scopes cannot be changed, and %s has %s%s", old.PublicID, strings.Join(keyOf(old).Scopes, ", "), advice)
	case in.ExpiresAt != nil && old.ExpiresAtMs != cmd.ExpiresAtMs:
		return problem.Conflict.New("expiresAt cannot be changed, and differs from that of %s%s", old.PublicID, advice)
	}
	return nil
}
