package client

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// noteHolder records the other holder's lease, unless an earlier round of the claim has done so.
func (r *claimRequest) noteHolder(leaseRemainingMs int64) {
	r.holdersLease = cmp.Or(r.holdersLease, time.Duration(leaseRemainingMs)*time.Millisecond)
}

// inProgress returns the error for a claim whose wait has ended. Programs compare that error with ==, so it cannot carry the
// scope, the key or any advice. The client logs those instead, once for each scope, if the wait could not outlast a dead holder.
func (c *Client) inProgress(r *claimRequest) error {
	waitWasTooShort := r.wait > 0 && r.wait < r.holdersLease
	if waitWasTooShort && c.shortWaits.add(r.Scope) {
		warnAbout(r.Scope, r.Key, "syllecta: the wait ended before the holder's lease could expire; use a shorter lease or a "+
			"longer wait, or retry later", "waitMs", r.wait.Milliseconds(), "leaseRemainingMs", r.holdersLease.Milliseconds())
	}
	return ErrInProgress
}

// warnedScopes is the set of scopes about which a client has warned. mu guards scopes, which has at most maxWarnedScopes
// entries.
type warnedScopes struct {
	mu     sync.Mutex
	scopes []string
}

const maxWarnedScopes = 100

// add adds a scope to the set, and reports whether the caller should warn. It returns false if the scope is known or the set
// is full.
func (w *warnedScopes) add(scope string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	due := len(w.scopes) < maxWarnedScopes && !slices.Contains(w.scopes, scope)
	if due {
		w.scopes = append(w.scopes, scope)
	}
	return due
}
