package backoffice

import (
	"context"
	"slices"
	"time"

	"github.com/syllecta/syllecta/api/types"
)

func addSecret(v *visit, s *openSource) *sourceAction {
	if !s.From.NeedsSecret {
		return nil
	}
	return &sourceAction{question{
		Title: "Add a secret to " + s.Title, Text: s.From.Title + ": " + s.From.SecretPlace + ".", Verb: "Add secret",
		Inputs: []input{{Name: "secret", Label: s.From.SecretName, Hint: s.From.SecretHint, Required: true}},
	}, func(ctx context.Context) (page, error) {
		secret, err := v.api.AddSourceSecret(ctx, s.ID, types.NewSourceSecret{Secret: v.typed("secret")})
		if err != nil || !secret.Existed {
			return redirect(s.Path), err
		}
		return question{
			Title: s.Title + " already has this secret", Back: s.Path,
			Text: "Nothing was added. The source has had this secret since " + v.clock(secret.CreatedAt) + ". " +
				"If you are rotating secrets, check that you pasted the new one before you remove any.",
		}, nil
	}}
}

func removeSecret(v *visit, s *openSource) *sourceAction {
	id := v.r.URL.Query().Get("id")
	i := slices.IndexFunc(s.Secrets, func(secret types.SourceSecret) bool { return secret.ID == id })
	if i < 0 {
		return nil
	}
	q := question{
		Title: "Remove this secret?", Verb: "Remove secret", Bad: true, Shown: s.secretsDigest(),
		Text: "Webhooks signed with this secret will be rejected.",
	}
	if hint := s.Secrets[i].Hint; hint != "" {
		q.Title = "Remove the secret …" + hint + "?"
	}
	if n := len(s.Secrets[i].Copies); n > 0 {
		q.Text = s.Title + " has " + count(int64(n), "other copy", "other copies") + " of this secret. " +
			"Webhooks that match a copy are still accepted. To revoke the secret, remove every copy."
	}
	if len(s.Secrets) == 1 {
		q.Text = "This is the only secret. " + s.Title + " will reject all webhooks until you add another."
	}
	return &sourceAction{q, func(ctx context.Context) (page, error) {
		_, err := v.api.RemoveSourceSecret(ctx, s.ID, id)
		return redirect(s.Path), err
	}}
}

// rollSigningSecret creates a new signing secret. If the visitor reloads the resulting page, the browser posts the form
// again, which must not replace the new secret. So a hidden field identifies the secret to replace, and the form has no
// effect once that secret has been replaced.
func rollSigningSecret(v *visit, s *openSource) *sourceAction {
	present := s.SigningSecretCreatedAt.UTC().Format(time.RFC3339Nano)
	q := question{
		Title: "Rotate the signing secret?", Verb: "Rotate secret",
		Inputs: []input{{Name: "replaces", Type: "hidden", Value: present}},
		Text:   "For 24 hours, deliveries are signed with both the old and the new secret. Update your service within that time.",
	}
	var how types.SigningSecretRoll
	immediately := v.r.URL.Query().Has("now")
	if immediately {
		how.OverlapSeconds = new(int64(0))
		q.Title = "Replace the signing secret immediately?"
		q.Text = "All previous secrets expire now. Your service will reject deliveries until you configure the new secret."
		q.Verb = "Replace secret"
		q.Bad = true
		q.Inputs = append(q.Inputs, s.confirmation())
	}
	if s.Destination != "" {
		q.Text = "This affects only " + s.Title + ". " + q.Text
	}

	return &sourceAction{q, func(ctx context.Context) (page, error) {
		if v.typed("replaces") != present {
			return redirect(s.Path + "?rolled"), nil
		}
		if immediately {
			if err := s.confirmed(v); err != nil {
				return nil, err
			}
		}
		var err error
		if s.Source, err = v.roll(ctx, how); err != nil {
			return nil, err
		}
		return v.showSigningSecret(s)
	}}
}
