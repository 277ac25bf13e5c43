package fsm

import "github.com/syllecta/syllecta/fsm/store"

// WaitsFor says what is expected to end a lapsed lock. The values are those of the HTTP API.
type WaitsFor string

const (
	// WaitsForRetry is an unprotected lock, which the next claim takes over.
	WaitsForRetry WaitsFor = "retry"
	// WaitsForReconcile is a protected lock that a claim with Reconcile is expected to take over.
	WaitsForReconcile WaitsFor = "reconcile"
	// WaitsForExpiry is a protected lock of the middleware, whose caller has not come back.
	WaitsForExpiry WaitsFor = "expiry"
	// WaitsForPerson is a lock that no caller is expected to take over. Its key counts as blocked.
	WaitsForPerson WaitsFor = "person"
)

// waitsFor classifies a lapsed lock. It returns "" below Level18, where nothing marks a blocked key, so that no value
// suggests that all is well. A protected lock from that time has not recorded whether its holder could reconcile. Once the
// level has risen, it waits for a reconciler until it has refused a claim, unless it is the middleware's.
func (m *Machine) waitsFor(lapsed *store.Lock, key string) WaitsFor {
	switch {
	case !m.directory.HasLevel(Level18):
		return ""
	case lapsed.NeedsPerson:
		return WaitsForPerson
	case !lapsed.AtMostOnce:
		return WaitsForRetry
	case !lapsed.Reconciles && isMiddlewares(key, lapsed.Fingerprint):
		return WaitsForExpiry
	default:
		return WaitsForReconcile
	}
}

// isMiddlewares reports whether a key and a fingerprint have the shape that the middleware and the proxy give them. Such keys
// come from outside callers, and any 500 blocks one, so nobody is told of the block until a caller runs into it.
func isMiddlewares[T string | []byte](key string, fingerprint T) bool {
	return len(fingerprint) > 0 && principalOf(key) != ""
}

// protect marks l as the lock of the claim c, which has AtMostOnce or Reconcile. It does not store l.
func (m *Machine) protect(l *store.Lock, c *claimView) {
	l.AtMostOnce = m.directory.HasLevel(Level17)
	if !m.directory.HasLevel(Level18) {
		return
	}
	if c.reconcile {
		l.Reconciles = true
	} else if !isMiddlewares(string(c.id.key), l.Fingerprint) {
		l.NeedsPerson = true
	}
}

// noteRefusal records that a lapsed lock has refused a claim, which shows that its callers cannot take it over.
func (m *Machine) noteRefusal(lapsed *store.Lock) {
	if m.directory.HasLevel(Level18) && !lapsed.NeedsPerson {
		lapsed.NeedsPerson = true
		m.locks.SaveFlags(lapsed)
	}
}
