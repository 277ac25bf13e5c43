package gatewayapi

import (
	"cmp"
	"context"

	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/fsm"
)

// simulateChargeback simulates a chargeback. Syllecta sends signed events that are verified, stored and delivered like real
// webhooks. They are signed with the source's stored secret, so a successful simulation does not prove that the provider uses the
// same secret.
func simulateChargeback(ctx context.Context, req *request, in types.Simulation) (*types.SimulatedEvents, error) {
	t, err := req.Tenant(ctx)
	if err != nil {
		return nil, err
	}
	return pipeline.FromLeader(ctx, &req.Caller, func() (*types.SimulatedEvents, error) { return req.simulate(ctx, t, &in) })
}

// simulate makes the webhooks of a dispute, and signs them with the source's first secret. It then processes them as if the
// provider had sent them.
func (req *request) simulate(ctx context.Context, t *fsm.Tenant, in *types.Simulation) (*types.SimulatedEvents, error) {
	source, p := sourceFor(req.Node().Directory(), t, in.Provider, cmp.Or(in.Source, fsm.DefaultSourceName))
	if p != nil {
		return nil, p
	}
	adapter, _, p := req.openSource(t, source)
	if p != nil {
		return nil, p
	}
	if err := adapter.Validate(); err != nil {
		return nil, req.problemOfWebhook(source, err)
	}

	requests, err := webhook.Simulate(in.Provider, adapter.Secrets[0], webhook.Dispute{
		Seed:          req.ID(),
		Amount:        in.Amount,
		Currency:      in.Currency,
		TransactionID: in.TransactionID,
		Lifecycle:     in.SimulateLifecycle == nil || *in.SimulateLifecycle,
		Final:         webhook.DisputeEnd(in.FinalStatus),
		At:            req.Date(),
	})
	if err != nil {
		req.NoteCause(err)
		return nil, problem.SourceNotReady.New("the source's first secret cannot be used for signing")
	}

	out := &types.SimulatedEvents{OK: true, Provider: in.Provider}
	for i, request := range requests {
		got, err := req.receiveEvents(ctx, &ingress{
			tenant:    t,
			source:    source,
			request:   request,
			kept:      keptFields(request.Header),
			synthetic: true,
			seed:      req.ID() + string(rune('a'+i)),
		})
		if err != nil {
			return nil, req.AfterPart(err, i > 0)
		}
		for j := range got.results {
			out.Events = append(out.Events, simulatedEventOf(&got.receipt.Events[j], &got.results[j]))
		}
	}
	return out, nil
}

func simulatedEventOf(e *webhook.Event, r *fsm.Result) types.SimulatedEvent {
	out := types.SimulatedEvent{
		Type:            e.Type,
		ProviderRawType: e.RawType,
		EventID:         e.ID,
		Cached:          r.Outcome == fsm.EventDuplicate,
	}
	if r.Event != nil {
		out.ID = r.Event.ID.String()
	}
	return out
}
