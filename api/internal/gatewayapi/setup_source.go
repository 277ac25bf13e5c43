package gatewayapi

import (
	"context"
	"crypto/subtle"
	"encoding/base64"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/apikey"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/internal/setup"
	"github.com/syllecta/syllecta/api/spelling"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/api/webhook/delivery"
	"github.com/syllecta/syllecta/api/webhook/redact"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/input"
)

// The lengths of a signing key that Standard Webhooks allows.
const (
	minSigningKeyBytes = 24
	maxSigningKeyBytes = 64
)

// sourceSetup is a source or a further destination on its way to what a request wants. One command makes the whole change.
type sourceSetup struct {
	in        *types.SourceSetup
	name      string
	before    *fsm.Source // as it is stored, or else with the defaults
	defaults  *fsm.Source
	exists    bool
	available int // how many more fit, unless it exists

	put     fsm.PutSource
	changes []types.SetupChange
	notes   []string
	extras  []types.SetupExtra
	// The secrets that are still to be encrypted. They are zero where the stored ones stay.
	newSecrets []string
	newHeaders delivery.Headers
	newSigning string
}

// SetUp creates or changes the source or the destination of a setup. t is nil only in a dry run.
func (a *API) SetUp(ctx context.Context, req *pipeline.Request, t *fsm.Tenant, in *types.Setup) (*types.SetupResult, error) {
	if in.Source != nil {
		return a.request(req).setUpSource(ctx, t, in.Source, in.DryRun)
	}
	return a.request(req).setUpDestination(ctx, t, in.Destination, in.DryRun)
}

func (req *request) setUpSource(ctx context.Context, t *fsm.Tenant, in *types.SourceSetup, dryRun bool) (*types.SetupResult, error) {
	src, p := blankSource(in.Provider, in.Name)
	if p != nil {
		return nil, p
	}
	if src.Provider == fsm.OwnProvider {
		if _, p := sourceFrom(&types.NewSource{Provider: in.Provider, Name: in.Name, Secrets: in.Secrets, SourceSettings: in.SourceSettings}); p != nil {
			return nil, p
		}
	}
	req.defaultDedupe(src)
	s := &sourceSetup{in: in, name: src.Provider + "/" + src.Name, before: src, defaults: src, available: fsm.MaxSourcesPerTenant}
	if t != nil {
		for _, other := range req.Node().Directory().Sources(t.ID) {
			if other.Parent != "" {
				continue
			}
			if s.available--; other.Provider == src.Provider && other.Name == src.Name {
				s.before, s.exists = other, true
			}
		}
	}
	return req.finishSetup(ctx, t, s, dryRun)
}

func (req *request) setUpDestination(ctx context.Context, t *fsm.Tenant, in *types.DestinationSetup, dryRun bool) (*types.SetupResult, error) {
	parent, p := blankSource(in.Provider, in.Source)
	switch {
	case p != nil:
		return nil, p
	case in.Name == fsm.DefaultDestination:
		return nil, problem.InvalidField.New("name: the destination %s is part of its source, so give its settings there", in.Name)
	case parent.Provider == fsm.OwnProvider:
		return nil, problem.Conflict.New("the source of %s has one destination, its callbackUrl", fsm.OwnProvider)
	}
	dir, all := req.Node().Directory(), []*fsm.Source{parent}
	if t != nil && dir.SourceNamed(t.ID, parent.Provider, parent.Name) != nil {
		parent = dir.SourceNamed(t.ID, parent.Provider, parent.Name)
		all = dir.Destinations(parent)
	} else if !dryRun {
		return nil, problem.NotFound.New("the tenant has no source of that provider and name")
	}
	s := &sourceSetup{
		in:   &types.SourceSetup{SigningSetup: in.SigningSetup, SourceSettings: sourceSettingsOf(&in.DestinationSettings)},
		name: in.Name, before: newDestination(parent, all, in.Name), available: fsm.MaxDestinations - len(all),
	}
	s.defaults = s.before
	if i := slices.IndexFunc(all, func(d *fsm.Source) bool { return d.Destination == in.Name }); i >= 0 {
		s.before, s.exists = all[i], true
	}
	if in.CallbackURL == nil && !s.exists || in.CallbackURL != nil && *in.CallbackURL == "" {
		return nil, problem.MissingField.New("callbackUrl is missing")
	}
	return req.finishSetup(ctx, t, s, dryRun)
}

// blankSource returns a source with the defaults, without its tenant.
func blankSource(provider, name string) (*fsm.Source, *problem.Problem) {
	if _, known := providerName(provider); known {
		return newSource(provider, name), nil
	}
	const maxTypos = 2
	all := append(providerNames(), fsm.OwnProvider)
	if near, distance := spelling.Nearest(provider, all); distance <= maxTypos {
		return nil, problem.InvalidField.New("provider is not known; did you mean %s?", near)
	}
	return nil, problem.InvalidField.New("provider is none of %s", strings.Join(all, ", "))
}

// finishSetup compares, and commits what differs. t is nil only in a dry run.
func (req *request) finishSetup(ctx context.Context, t *fsm.Tenant, s *sourceSetup, dryRun bool) (*types.SetupResult, error) {
	if p := req.compareSettings(s); p != nil {
		return nil, p
	}
	key, p := req.keyToCompare(t)
	if p != nil {
		return nil, p
	}
	for _, compare := range [...]func(*sourceSetup, *envelope.DataKey) *problem.Problem{req.compareSecrets, req.compareHeaders, req.compareSigning} {
		if p := compare(s, key); p != nil {
			return nil, p
		}
	}
	if p := req.checkPut(&s.put); p != nil {
		return nil, p
	}
	out := setup.Result(s.name, s.exists, s.changes, s.available)
	if s.exists {
		out.Extras = append(req.sourceExtras(s), s.extras...)
	}
	if out.Notes = s.notes; dryRun || out.Action == setup.ActionNone {
		return out, nil
	}
	key, err := req.dataKeyOrNew(ctx, t)
	if err != nil {
		return nil, err
	}
	next := &s.put.Source
	next.Tenant = t.ID
	for _, secret := range s.newSecrets {
		next.Secrets = append(next.Secrets, sealSecret(key, next.PublicID, secret))
	}
	if s.newHeaders != nil {
		s.newHeaders.Seal(key, next)
	}
	if s.newSigning != "" {
		next.SigningSecret = key.Seal(signingPurpose(next.PublicID), []byte(s.newSigning))
	}
	_, err = req.Commit(ctx, s.put, setup.UnlessRaced(sourceRefusal))
	return out, err
}

// sourceExtras returns the settings and destinations that a stored source or destination has beyond the request.
func (req *request) sourceExtras(s *sourceSetup) []types.SetupExtra {
	defaults, stored := settingsOf(s.defaults), settingsOf(s.before)
	extras := setup.ExtraSettings(defaults, stored, &s.in.SourceSettings)
	if s.before.Parent != "" { // its other settings are copies of the source's
		extras = setup.ExtraSettings(defaults.OfDestination(), stored.OfDestination(), &s.in.SourceSettings)
	}
	if s.in.Headers == nil && len(s.before.HeaderNames) > 0 {
		extras = append(extras, types.SetupExtra{Kind: "setting", Name: "headers"})
	}
	for _, d := range req.Node().Directory().Destinations(s.before)[1:] {
		extras = append(extras, types.SetupExtra{Kind: "destination", Name: d.Destination})
	}
	return extras
}

// keyToCompare returns the tenant's data key. If there is none yet, it returns nil, and checks that one could be made.
func (req *request) keyToCompare(t *fsm.Tenant) (*envelope.DataKey, *problem.Problem) {
	if t != nil && t.DataKey != "" {
		return req.dataKey(t.ID)
	}
	if _, err := req.api.Vault.NewDataKey(""); err != nil {
		return nil, req.vaultProblem(err)
	}
	return nil, nil
}

// compareSettings makes the command, with all that is no secret.
func (req *request) compareSettings(s *sourceSetup) *problem.Problem {
	if p := req.checkDestination(&s.in.SourceSettings); p != nil {
		return p
	}
	s.put = fsm.PutSource{Source: *s.before, IfRevision: s.before.Revision}
	next := &s.put.Source
	next.Secrets = slices.Clone(next.Secrets)
	if cleared := applySettings(next, &s.in.SourceSettings); len(cleared) > 0 {
		return problem.Conflict.New("callbackUrl names another server, which would remove the headers %s; give headers, too, or an empty table of them",
			strings.Join(cleared, ", "))
	}
	if next.Parent == "" && next.Provider != fsm.OwnProvider && (!s.exists || s.in.Options != nil) {
		if p := req.checkNewOptions(next); p != nil {
			return p
		}
	}
	s.changes = setup.Differences(settingsOf(s.before), settingsOf(next))
	if i := slices.IndexFunc(s.changes, func(c types.SetupChange) bool { return c.Field == "callbackUrl" }); i >= 0 {
		c := &s.changes[i]
		if c.Before, c.After = maskedURL(s.before.CallbackURL), maskedURL(next.CallbackURL); c.Before == c.After {
			s.notes = append(s.notes, "callbackUrl differs only in a part that is not shown")
		}
	}
	return nil
}

// maskedURL returns a URL as JSON, without its query and user info, which may be secrets. A hash of them would let a reader test guesses.
func maskedURL(raw string) string {
	text := redact.Redacted
	if u, err := url.Parse(raw); err == nil {
		if u.User != nil {
			u.User = url.User("redacted")
		}
		if u.RawQuery != "" {
			u.RawQuery = redact.Redacted
		}
		text = u.String()
	}
	var quoted jsontext.Value
	setup.CopyFields(text, &quoted)
	return string(quoted)
}

func sameSecret(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }

// compareSecrets finds the provider's secrets that the source lacks.
func (req *request) compareSecrets(s *sourceSetup, _ *envelope.DataKey) (p *problem.Problem) {
	var stored []string
	if len(s.in.Secrets) > 0 && len(s.before.Secrets) > 0 {
		if stored, p = req.openSecrets(s.before); p != nil {
			return p
		}
	}
	for i := range s.in.Secrets {
		secret, field := &s.in.Secrets[i], fmt.Sprintf("secrets[%d]", i)
		if p := takeSecret(&s.put.Source, secret, field); p != nil {
			return p
		}
		if !slices.ContainsFunc(slices.Concat(stored, s.newSecrets), func(other string) bool { return sameSecret(other, *secret) }) {
			s.newSecrets, s.changes = append(s.newSecrets, *secret), append(s.changes, types.SetupChange{Field: field})
			if warning := webhook.SecretWarning(s.before.Provider, *secret); warning != "" {
				s.notes = append(s.notes, field+": "+warning)
			}
		}
	}
	if len(stored)+len(s.newSecrets) > fsm.MaxSourceSecrets {
		return problem.AtLimit(fsm.MaxSourceSecrets, "secrets would be more than %d with those that the source has; remove one first", fsm.MaxSourceSecrets)
	}
	for i, secret := range s.before.Secrets {
		if slices.ContainsFunc(s.in.Secrets, func(other string) bool { return sameSecret(other, stored[i]) }) {
			continue
		}
		s.extras = append(s.extras, types.SetupExtra{Kind: "secret", ID: secret.PublicID})
		if len(s.in.Secrets) > 0 {
			s.notes = append(s.notes, "the source also accepts the secret "+secret.PublicID+", until: syllecta source secret remove")
		}
	}
	return nil
}

func (req *request) compareHeaders(s *sourceSetup, key *envelope.DataKey) *problem.Problem {
	if s.in.Headers == nil {
		return nil
	}
	headers, p := checkHeaders(&s.put.Source, s.in.Headers)
	if p != nil {
		return p
	}
	if stored, err := delivery.OpenHeaders(key, s.before); err != nil || !maps.EqualFunc(stored, headers, sameSecret) {
		s.changes = append(s.changes, types.SetupChange{Field: "headers"})
	} else if len(s.put.Source.Headers) > 0 { // else a new callbackUrl has cleared them
		return nil
	}
	s.newHeaders, s.put.Source.HeaderNames = headers, slices.Sorted(maps.Keys(headers))
	return nil
}

func (req *request) compareSigning(s *sourceSetup, key *envelope.DataKey) *problem.Problem {
	secret := input.Value(s.in.SigningSecret)
	if s.in.SigningSecret == "" {
		if !s.exists {
			s.newSigning = NewSigningSecret()
		}
		if s.before.CallbackURL == "" && s.put.Source.CallbackURL != "" {
			s.notes = append(s.notes, "deliveries are signed with a random secret that is not shown; to verify them, supply a signingSecret")
		}
		return nil
	}
	encoded, prefixed := strings.CutPrefix(secret, "whsec_")
	raw, err := base64.StdEncoding.DecodeString(encoded)
	if !prefixed || err != nil || len(raw) < minSigningKeyBytes || len(raw) > maxSigningKeyBytes || !apikey.LooksRandom(raw) {
		return problem.InvalidField.New("signingSecret is not whsec_ and %d to %d random bytes in base64; make one with: "+
			"syllecta key generate --signing-secret", minSigningKeyBytes, maxSigningKeyBytes)
	}
	if s.exists {
		if stored, err := key.Open(signingPurpose(s.before.PublicID), s.before.SigningSecret); err == nil && sameSecret(string(stored), secret) {
			return nil
		}
		s.put.OverlapMs = overlapMs(s.in.OverlapSeconds)
		if now, _ := req.Node().Clock(); s.put.OverlapMs > 0 && s.before.Previous.Good(now.UnixMilli()) {
			return problem.Conflict.New("signingSecret was replaced before, and the previous one signs until %s: wait until then, or set "+
				"overlapSeconds to 0, which ends that secret and the present one at once", types.TimeOf(req.Node().Directory().WallMs(s.before.Previous.EndsAtMs)))
		}
	}
	s.newSigning, s.changes = secret, append(s.changes, types.SetupChange{Field: "signingSecret"})
	return nil
}
