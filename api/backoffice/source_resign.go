package backoffice

import (
	"context"
	"strings"

	"github.com/syllecta/syllecta/api/types"
)

// setResignSecret lets a raw destination's attempts be re-signed in the provider's format.
func setResignSecret(v *visit, s *openSource) *sourceAction {
	if !s.Raw {
		return nil
	}
	return &sourceAction{question{
		Title: "Re-sign each attempt?", Verb: "Save",
		Text: "A service that verifies the provider’s signature then accepts late retries, replays and test events, too.",
		Inputs: []input{
			{Name: "secret", APIName: "resignSecret", Label: "Secret", Required: true,
				Hint: "the secret that your service uses for this provider"},
		},
	}, func(ctx context.Context) (page, error) {
		return v.updateSource(ctx, types.SourceSettings{ResignSecret: new(v.typed("secret"))})
	}}
}

// ResignAdvice introduces the ResignWarning, which is either about the secret or about the headers that the service must read.
func (s *openSource) ResignAdvice() string {
	if strings.HasPrefix(s.ResignWarning, "the secret") {
		return "Check the secret"
	}
	return "Check your service"
}

func removeResignSecret(v *visit, s *openSource) *sourceAction {
	if !s.Resigns {
		return nil
	}
	q := question{
		Title: "Stop re-signing?", Verb: "Remove secret", Bad: true, Shown: s.settingsDigest(),
		Text: "Deliveries will include the provider’s original signature, which can fail verification on a late retry or a replay.",
	}
	if s.ResignSkipped {
		q.Title = "Remove the re-signing secret?"
		q.Text = "The secret is not in use, so deliveries will not change."
	}
	return &sourceAction{q, func(ctx context.Context) (page, error) {
		return v.updateSource(ctx, types.SourceSettings{ResignSecret: new("")})
	}}
}
