package gatewayapi

import (
	"cmp"
	"context"
	"crypto/subtle"
	"encoding/base64"
	"encoding/json/jsontext"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/apikey"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/internal/purpose"
	"github.com/syllecta/syllecta/api/internal/setup"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/api/webhook/delivery"
	"github.com/syllecta/syllecta/api/webhook/redact"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/input"
	"github.com/syllecta/syllecta/internal/spelling"
)

// The lengths of a signing key that Standard Webhooks allows.
const (
	minSigningKeyBytes = 24
	maxSigningKeyBytes = 64
)

// sourceSetup collects the differences between a setup request and the stored source. The "source" may also be an additional
// destination, which is stored as an fsm.Source too. The methods whose names begin with "compare" fill in a sourceSetup, and
// finishSetup commits the whole change as one command.
type sourceSetup struct {
	in   *types.SourceSetup
	name string
	// before is the stored source. If no source is stored yet, it equals the field `defaults`.
	before    *fsm.Source
	defaults  *fsm.Source
	exists    bool
	dryRun    bool
	available int // how many more sources or destinations may be created; used only for a new one

	put     fsm.PutSource
	changes []types.SetupChange
	notes   []string
	extras  []types.SetupExtra

	// These secrets must still be encrypted and added to the command in the field put. If one of these fields has its zero
	// value, the corresponding stored secrets are kept.
	newSecrets []string
	newHeaders delivery.Headers
	newSigning string
	newResign  *string
}

// SetUp creates or changes the source or the destination that a setup request describes. t may be nil only in a dry run.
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
		asNew := &types.NewSource{Provider: in.Provider, Name: in.Name, Secrets: in.Secrets, SourceSettings: in.SourceSettings}
		if _, p := sourceFrom(asNew); p != nil {
			return nil, p
		}
	}
	src.Dedupe = dedupeOf(src)

	s := &sourceSetup{in: in, name: src.Provider + "/" + src.Name, before: src, defaults: src, available: fsm.MaxSourcesPerTenant}
	if t != nil {
		for _, other := range req.Node().Directory().Sources(t.ID) {
			if other.Parent != "" {
				continue
			}
			s.available--
			if other.Provider == src.Provider && other.Name == src.Name {
				s.before = other
				s.exists = true
			}
		}
	}
	return req.finishSetup(ctx, t, s, dryRun)
}

func (req *request) setUpDestination(
	ctx context.Context, t *fsm.Tenant, in *types.DestinationSetup, dryRun bool,
) (*types.SetupResult, error) {
	parent, p := blankSource(in.Provider, in.Source)
	switch {
	case p != nil:
		return nil, p
	case in.Name == fsm.DefaultDestination:
		return nil, problem.InvalidField.New("name: the destination %s is built into its source, so configure it on the source", in.Name)
	case parent.Provider == fsm.OwnProvider:
		return nil, problem.Conflict.New("the %s source supports only one destination, its callbackUrl", fsm.OwnProvider)
	}

	// In a dry run, the source may not exist yet. The blank source then stands in for it.
	dir := req.Node().Directory()
	all := []*fsm.Source{parent}
	if t != nil && dir.SourceNamed(t.ID, parent.Provider, parent.Name) != nil {
		parent = dir.SourceNamed(t.ID, parent.Provider, parent.Name)
		all = dir.Destinations(parent)
	} else if !dryRun {
		return nil, problem.NotFound.New("the tenant has no source %s/%s", parent.Provider, parent.Name)
	}

	defaults := newDestination(parent, all, in.Name)
	s := &sourceSetup{
		in:        &types.SourceSetup{SigningSetup: in.SigningSetup, SourceSettings: sourceSettingsOf(&in.DestinationSettings)},
		name:      in.Name,
		before:    defaults,
		defaults:  defaults,
		available: fsm.MaxDestinations - len(all),
	}
	if i := slices.IndexFunc(all, func(d *fsm.Source) bool { return d.Destination == in.Name }); i >= 0 {
		s.before = all[i]
		s.exists = true
	}

	newWithoutURL := !s.exists && in.CallbackURL == nil
	emptyURL := in.CallbackURL != nil && *in.CallbackURL == ""
	if newWithoutURL || emptyURL {
		return nil, problem.MissingField.New("callbackUrl is missing")
	}
	return req.finishSetup(ctx, t, s, dryRun)
}

// blankSource returns a source with the default settings. Its field Tenant is not set.
func blankSource(provider, name string) (*fsm.Source, *problem.Problem) {
	if _, known := providerName(provider); known {
		return newSource(provider, name), nil
	}
	const maxTypos = 2
	all := append(providerNames(), fsm.OwnProvider)
	if near, distance := spelling.Nearest(provider, all); distance <= maxTypos {
		// The name may also be that of another sender: okta is two letters away from meta.
		return nil, problem.InvalidField.New("provider %s is unknown; did you mean %s? If not, %s",
			problem.Quote(provider), near, otherSendersHint)
	}
	return nil, unknownProvider(provider)
}

// finishSetup compares the request with the stored source, and commits the differences. t may be nil only in a dry run.
func (req *request) finishSetup(ctx context.Context, t *fsm.Tenant, s *sourceSetup, dryRun bool) (*types.SetupResult, error) {
	s.dryRun = dryRun
	if p := req.compareSetup(t, s); p != nil {
		return nil, p
	}
	out := setup.Result(s.name, s.exists, s.changes, s.available)
	if s.exists {
		out.Extras = append(req.sourceExtras(s), s.extras...)
	}
	out.Notes = s.notes
	if dryRun || out.Action == setup.ActionNone {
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
	if s.newResign != nil {
		sealResignSecret(key, next, *s.newResign)
	}
	if s.newSigning != "" {
		next.SigningSecret = key.Seal(purpose.Signing(next.PublicID), []byte(s.newSigning))
	}
	_, err = req.Commit(ctx, s.put, setup.UnlessRaced(sourceRefusal))
	return out, err
}

// compareSetup checks the request, and records all of its changes in s. It commits nothing.
func (req *request) compareSetup(t *fsm.Tenant, s *sourceSetup) *problem.Problem {
	if p := req.compareSettings(s); p != nil {
		return p
	}
	key, p := req.keyToCompare(t)
	if p != nil {
		return p
	}
	if p := req.compareSecrets(t, s); p != nil {
		return p
	}
	if p := req.compareHeaders(s, key); p != nil {
		return p
	}
	if p := cmp.Or(req.compareSigning(s, key), req.compareResign(s, key)); p != nil {
		return p
	}
	return req.checkSupported(&s.put.Source)
}

// sourceExtras lists the stored settings and destinations that the request does not mention. It leaves out settings that
// have their default value.
func (req *request) sourceExtras(s *sourceSetup) []types.SetupExtra {
	defaults := settingsOf(s.defaults)
	stored := settingsOf(s.before)
	extras := setup.ExtraSettings(defaults, stored, &s.in.SourceSettings)
	// For an additional destination, compare only the settings of a destination. Its other settings are copies from its
	// source.
	if s.before.Parent != "" {
		extras = setup.ExtraSettings(defaults.OfDestination(), stored.OfDestination(), &s.in.SourceSettings)
	}
	if s.in.Headers == nil && len(s.before.HeaderNames) > 0 {
		extras = append(extras, types.SetupExtra{Kind: "setting", Name: "headers"})
	}
	if s.in.ResignSecret == nil && len(s.before.ResignSecret) > 0 {
		extras = append(extras, types.SetupExtra{Kind: "setting", Name: "resignSecret"})
	}
	for _, d := range req.Node().Directory().Destinations(s.before)[1:] {
		extras = append(extras, types.SetupExtra{Kind: "destination", Name: d.Destination})
	}
	return extras
}

// keyToCompare returns the tenant's data key, which is needed to decrypt the stored secrets for the comparison. If the
// tenant has no data key yet, keyToCompare checks that this node could create one, and returns nil.
func (req *request) keyToCompare(t *fsm.Tenant) (*envelope.DataKey, *problem.Problem) {
	if t != nil && t.DataKey != "" {
		return req.dataKey(t.ID)
	}
	if _, err := req.api.Vault.NewDataKey(""); err != nil {
		return nil, req.vaultProblem(err)
	}
	return nil, nil
}

// compareSettings builds the command s.put from all settings except the secrets, and records the changed settings.
func (req *request) compareSettings(s *sourceSetup) *problem.Problem {
	if p := req.checkDestination(&s.in.SourceSettings); p != nil {
		return p
	}
	s.put = fsm.PutSource{Source: *s.before, IfRevision: s.before.Revision}
	next := &s.put.Source
	next.Secrets = slices.Clone(next.Secrets)
	if cleared := applySettings(next, &s.in.SourceSettings); len(cleared) > 0 {
		return problem.Conflict.New("callbackUrl points to a different server, which would remove the headers %s; "+
			"specify headers again, or an empty table to remove them", strings.Join(cleared, ", "))
	}
	receivesWebhooks := next.Parent == "" && next.Provider != fsm.OwnProvider
	setsOptions := !s.exists || s.in.Options != nil
	if receivesWebhooks && setsOptions {
		if p := req.checkNewOptions(next, s.before); p != nil {
			return p
		}
	}

	s.changes = setup.Differences(settingsOf(s.before), settingsOf(next))
	for i := range s.changes {
		c := &s.changes[i]
		c.Before = maskURLs(c.Before, s.before)
		c.After = maskURLs(c.After, next)
		if c.Before == c.After {
			s.notes = append(s.notes, c.Field+" differs only in a part that is not shown")
		}
	}
	return nil
}

// maskURLs masks a source's URLs in the JSON of one of its settings, because a plan often ends up in the log of a pipeline.
func maskURLs(setting string, s *fsm.Source) string {
	for _, raw := range [...]string{s.CallbackURL, optionsOf(s).NotificationURL} {
		setting = strings.ReplaceAll(setting, quotedJSON(raw), quotedJSON(maskedURL(raw)))
	}
	return setting
}

// maskedURL masks the path and the query of a URL, which may be secrets. It does not show a hash of them either, because a
// reader could use a hash to check guesses at the secrets.
func maskedURL(raw string) string {
	u, err := url.Parse(raw)
	switch {
	case err != nil:
		return redact.Redacted
	case u.Host == "" || u.RequestURI() == "/": // no URL, the word listener, or only a host
		return raw
	}
	return u.Scheme + "://" + u.Host + "/" + redact.Redacted
}

func quotedJSON(text string) string {
	var quoted jsontext.Value
	setup.CopyFields(text, &quoted)
	return string(quoted)
}

func sameSecret(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }

// containsSecret reports whether secrets contains secret.
func containsSecret(secrets []string, secret string) bool {
	return slices.ContainsFunc(secrets, func(other string) bool { return sameSecret(other, secret) })
}

// compareSecrets records which of the provider's secrets in the request are new, and which stored secrets the request lacks.
func (req *request) compareSecrets(t *fsm.Tenant, s *sourceSetup) (p *problem.Problem) {
	var stored []string
	if len(s.in.Secrets) > 0 && len(s.before.Secrets) > 0 {
		stored, p = req.openSecrets(s.before)
		if p != nil {
			return p
		}
	}

	for i := range s.in.Secrets {
		field := fmt.Sprintf("secrets[%d]", i)
		if p := checkAndTrimSecret(&s.put.Source, &s.in.Secrets[i], field); p != nil {
			return p
		}
		secret := s.in.Secrets[i]
		if containsSecret(stored, secret) || containsSecret(s.newSecrets, secret) {
			continue
		}
		s.newSecrets = append(s.newSecrets, secret)
		s.changes = append(s.changes, types.SetupChange{Field: field})
		if warning := webhook.SecretWarning(s.before.Provider, secret); warning != "" {
			s.notes = append(s.notes, field+": "+warning)
		}
	}
	if len(stored)+len(s.newSecrets) > fsm.MaxSourceSecrets {
		return problem.AtLimit(fsm.MaxSourceSecrets,
			"secrets, together with the source's existing ones, would exceed the limit of %d; remove one first", fsm.MaxSourceSecrets)
	}

	s.noteExtraSecrets(t, stored)
	return nil
}

// noteExtraSecrets records the stored secrets that the request lacks. The parameter stored holds the decrypted
// s.before.Secrets. It may be nil if the request has no secrets.
func (s *sourceSetup) noteExtraSecrets(t *fsm.Tenant, stored []string) {
	requestHasSecrets := len(s.in.Secrets) > 0
	for i, secret := range s.before.Secrets {
		if requestHasSecrets && containsSecret(s.in.Secrets, stored[i]) {
			continue
		}
		s.extras = append(s.extras, types.SetupExtra{Kind: "secret", ID: secret.PublicID})
		if requestHasSecrets {
			remove := "syllecta source secret remove " + s.name + " " + secret.PublicID + " --tenant " + t.Slug
			s.notes = append(s.notes, "the source also accepts the secret "+secret.PublicID+"; remove it with: "+remove)
		}
	}
}

// compareHeaders records the request's headers if they must be stored.
func (req *request) compareHeaders(s *sourceSetup, key *envelope.DataKey) *problem.Problem {
	if s.in.Headers == nil {
		return nil
	}
	headers, p := checkHeaders(&s.put.Source, s.in.Headers)
	if p != nil {
		return p
	}

	stored, err := delivery.OpenHeaders(key, s.before)
	changed := err != nil || !maps.EqualFunc(stored, headers, sameSecret)
	if changed {
		s.changes = append(s.changes, types.SetupChange{Field: "headers"})
	}
	// A callbackUrl that names another server clears the stored headers. In that case the request's headers must be stored
	// again, even if they are unchanged.
	if changed || len(s.put.Source.Headers) == 0 {
		s.newHeaders = headers
		s.put.Source.HeaderNames = slices.Sorted(maps.Keys(headers))
	}
	return nil
}

// compareSigning records the request's signing secret if it differs from the stored one. If the request has none, a new source
// or destination gets a random secret.
func (req *request) compareSigning(s *sourceSetup, key *envelope.DataKey) *problem.Problem {
	if s.in.SigningSecret == "" {
		if !s.exists {
			s.newSigning = NewSigningSecret()
		}
		if s.before.CallbackURL == "" && s.put.Source.CallbackURL != "" {
			s.notes = append(s.notes,
				"deliveries are signed with a random secret that is not shown; to verify them, supply a signingSecret")
		}
		return nil
	}
	secret := input.Value(s.in.SigningSecret)
	if !validSigningSecret(secret) {
		return invalidSigningSecret()
	}

	if s.exists {
		stored, err := key.Open(purpose.Signing(s.before.PublicID), s.before.SigningSecret)
		if err == nil && sameSecret(string(stored), secret) {
			return nil
		}
		s.put.OverlapMs = overlapMs(s.in.OverlapSeconds)
		now, _ := req.Node().Clock()
		if s.put.OverlapMs > 0 && s.before.Previous.Good(now.UnixMilli()) {
			endsAt := types.TimeOf(req.Node().Directory().WallMs(s.before.Previous.EndsAtMs))
			return problem.Conflict.New("signingSecret is still being rotated, and the previous secret expires at %s; "+
				"wait until then, or set overlapSeconds to 0, which expires both the previous and the current secret immediately", endsAt)
		}
	}
	s.newSigning = secret
	s.changes = append(s.changes, types.SetupChange{Field: "signingSecret"})
	return nil
}

// compareResign records the request's resignSecret if it differs from the stored one.
func (req *request) compareResign(s *sourceSetup, key *envelope.DataKey) *problem.Problem {
	if s.in.ResignSecret == nil {
		return nil
	}
	secret, p := req.checkResignSecret(&s.put.Source, *s.in.ResignSecret, s.dryRun)
	if p != nil {
		return p
	}
	var stored []byte
	if len(s.before.ResignSecret) > 0 {
		stored, _ = key.Open(delivery.ResignPurpose(s.before), s.before.ResignSecret) // one that cannot be decrypted is replaced
	}
	if !sameSecret(string(stored), secret) {
		s.newResign = &secret
		s.changes = append(s.changes, types.SetupChange{Field: "resignSecret"})
		if warning := webhook.ResignSecretWarning(s.put.Source.Provider, secret); secret != "" && warning != "" {
			s.notes = append(s.notes, "resignSecret: "+warning)
		}
	}
	return nil
}

func invalidSigningSecret() *problem.Problem {
	return problem.InvalidField.New("signingSecret must be whsec_ followed by %d to %d random bytes in base64; generate one with: "+
		"syllecta key generate --signing-secret", minSigningKeyBytes, maxSigningKeyBytes)
}

// validSigningSecret reports whether secret is "whsec_" followed by a key in Base64 that has an allowed length and looks random.
func validSigningSecret(secret string) bool {
	encoded, hasPrefix := strings.CutPrefix(secret, "whsec_")
	if !hasPrefix {
		return false
	}
	key, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return false
	}
	return len(key) >= minSigningKeyBytes && len(key) <= maxSigningKeyBytes && apikey.LooksRandom(key)
}
