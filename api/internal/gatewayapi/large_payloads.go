package gatewayapi

import (
	"context"
	"errors"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/fsm"
)

// MaxBodyBytes is the size of the largest webhook. One above webhookBodyBytes fits into an event only when it is compressed.
func (req *request) MaxBodyBytes() int64 {
	if req.Node().Directory().HasLevel(fsm.Level6) {
		return webhook.MaxBodyBytes
	}
	return webhookBodyBytes
}

// reserveToDecode waits for the memory to decode a decrypted payload, if that is large.
func (req *request) reserveToDecode(ctx context.Context, plain []byte) *problem.Problem {
	if !webhook.IsOversize(plain) {
		return nil
	}
	return req.ReserveLarge(ctx, webhook.DecodedSize(plain))
}

// Addressee is the tenant to which a webhook is addressed. It returns the handler's problem if the source does not exist.
func (req *request) Addressee(ctx context.Context) (fsm.TenantID, *problem.Problem) {
	if req.OwnTenant() == nil && req.Param("tenant") == "" {
		return 0, nil // only the ticket names the tenant
	}
	var query types.WebhookQuery
	p := readSourceName(req, &query)
	if p != nil {
		return 0, p
	}
	to, err := req.ingressTo(query.Source)
	if err != nil { // this node may not know a new tenant or source yet
		if p := req.AskLeader(ctx); p != nil {
			return 0, p
		}
		to, err = req.ingressTo(query.Source)
	}
	if errors.As(err, &p) {
		return 0, p
	}
	return to.tenant.ID, nil
}

// checkWebhookSize refuses a body that would need more than its reservation when it is read.
func checkWebhookSize(body []byte) *problem.Problem {
	err := webhook.CheckSize(body)
	if err == nil {
		return nil
	}
	p := problem.BodyTooLarge.New("%s", adapterWords(err))
	p.Limit = webhook.MaxDecodedBytes
	return p
}
