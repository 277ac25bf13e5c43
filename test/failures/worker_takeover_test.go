package failures

import (
	"fmt"
	"time"

	"github.com/syllecta/syllecta/test/internal/history"
	"github.com/syllecta/syllecta/test/testcluster"
)

// The names under which the history counts what a worker reads after it has released a protected takeover.
const (
	takeoverLapsed = "released takeover lapsed"
	takeoverFreed  = "released takeover freed"
)

// enoughTakeovers is how often a history must have each case of rule L8.
const enoughTakeovers = 3

// takeOverOrAbandon keeps one protected lock lapsing at all times, and takes it over when it is due. Random requests alone rarely
// get that far, because a shared key is deleted or completed long before its lease expires.
func (w *worker) takeOverOrAbandon() {
	if time.Now().Before(w.abandoned.lapsesAt) {
		return
	}
	if w.abandoned.key != "" {
		w.takeOver(w.abandoned.key)
	}

	request := w.newClaim(fmt.Sprintf("abandoned-%d-%d", w.id, w.owners))
	request.AtMostOnce = true
	request.Fingerprint = "f"
	request.LockMs = new(time.Second.Milliseconds())
	w.sendClaim(request)
	w.abandoned.key = request.Key
	w.abandoned.lapsesAt = time.Now().Add(time.Second)
}

// takeOver takes a lapsed lock over and releases it, with or without a new attempt. The other workers use the key from then on.
func (w *worker) takeOver(key string) {
	request := w.newClaim(key)
	request.Reconcile = true
	request.Fingerprint = ""
	request.LockMs = new(time.Minute.Milliseconds())
	lock := w.sendClaim(request)
	if lock.Result != history.Granted {
		return
	}
	w.pool.share(w.rng.IntN(activeKeys), key)
	w.old.key = key
	w.old.token = lock.GotToken

	newAttempt := w.rng.IntN(3) == 0
	if newAttempt || w.rng.IntN(2) == 0 {
		w.renew(key, lock.GotToken, newAttempt)
	}
	w.release(key, lock.GotToken)
	switch read := w.get(key); {
	case read == history.Lapsed && !newAttempt:
		w.history.Count(takeoverLapsed)
	case read == history.Absent && newAttempt:
		w.history.Count(takeoverFreed)
	}

	// This claim shows whether the lock still has the fingerprint of its first holder.
	other := w.newClaim(key)
	other.Fingerprint = "g"
	w.sendClaim(other)
}

// awaitTakeovers waits until the history has enough cases of rule L8.
func (f *trial) awaitTakeovers() {
	f.t.Helper()
	testcluster.Eventually(f.t, "the history has released takeovers and refused deletions", func() bool {
		return f.history.HasAtLeast(enoughTakeovers, takeoverLapsed, takeoverFreed, "delete conflict", "claim mismatch")
	}, f.history.Summary)
}
