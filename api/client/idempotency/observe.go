package idempotency

import (
	"context"
	"time"

	"github.com/syllecta/syllecta/api/client"
)

// visit collects the Observation of one protected request. The request's goroutine owns the visit. If Echo responds after the
// middleware has returned, the goroutine of reportLate becomes the owner.
type visit struct {
	client.Observation
	lock *client.Lock // the lock under which the handler runs, or nil
}

func (m *middleware) newVisit(key string) *visit {
	return &visit{Observation: client.Observation{Scope: m.Scope, Key: key, Outcome: client.OutcomeRefused, StartedAt: time.Now()}}
}

// beginHandler notes that the handler begins. lock is nil if the handler runs unprotected.
func (v *visit) beginHandler(lock *client.Lock) {
	v.lock = lock
	v.Outcome = client.OutcomeInDoubt
	v.WorkStartedAt = time.Now()
}

// endVisit logs a key that the request leaves blocked, and tells the client's observer of the request.
func (m *middleware) endVisit(ctx context.Context, v *visit) {
	v.EndedAt = time.Now()
	if v.lock != nil {
		v.Outcome = v.lock.Outcome()
	}
	if m.AtMostOnce && v.lock != nil && v.Outcome == client.OutcomeInDoubt {
		m.Logger.ErrorContext(ctx, "the key is blocked, because its request has no saved response; "+
			"if the lock lapses, find out what the handler did, then complete or delete the record", "key", v.Key, "owner", v.lock.Owner())
	}
	m.client.Observe(ctx, v.Observation)
}
