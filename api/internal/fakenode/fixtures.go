package fakenode

import (
	"bytes"

	"github.com/syllecta/syllecta/api/internal/apikey"
	"github.com/syllecta/syllecta/fsm"
)

// Accept applies the command that accepts a webhook for a source, and returns the event. If the source has seen providerID
// before, the webhook is a duplicate.
func (n *Node) Accept(s *fsm.Source, providerID, kind string) *fsm.Event {
	return n.Apply(fsm.AcceptEvent{
		Tenant: s.Tenant, Source: s.ID, Nonce: n.Index + 1,
		ProviderID: providerID, RawType: "raw." + kind, Type: kind, Payload: []byte("sealed"),
	})[0].Event
}

// Report records the outcome of an event's next delivery attempt in the state machine, and returns the updated event. If the
// outcome calls for a retry, that retry is due after 5 s.
func (n *Node) Report(e *fsm.Event, a fsm.Attempt, v fsm.DeliveryResult) *fsm.Event {
	a.StartedAtMs = n.NowMs
	return n.Apply(fsm.ReportAttempt{
		Tenant: e.Tenant, Event: e.ID, Number: e.Attempts + 1, Attempt: a, Result: v, NextAtMs: n.NowMs + 5_000,
	})[0].Event
}

// SetPlan stores a plan, and assigns it to the first tenant.
func (n *Node) SetPlan(p fsm.Plan) {
	by := fsm.Actor{Name: "a", Role: "a"}
	n.Apply(fsm.PutPlan{Plan: p}, fsm.Audited{By: by, Command: fsm.UpdateTenant{Tenant: 1, SetPlan: true, Plan: p.Name}})
}

// AddKey creates an API key for the first tenant directly in the state machine, and returns the key's secret.
func (n *Node) AddKey(id string, scopes fsm.Scopes, expiresAtMs int64) (secret string) {
	random := bytes.Repeat([]byte(id+"0123456789"), 100)
	secret, hint := apikey.New(bytes.NewReader(random))
	n.Apply(fsm.Audited{By: fsm.Actor{Name: "a", Role: "a"}, Command: fsm.CreateKey{
		Tenant: 1, PublicID: id, Hash: apikey.Hash(KeySecret, secret), Hint: hint, Scopes: scopes, ExpiresAtMs: expiresAtMs,
	}})
	return secret
}
