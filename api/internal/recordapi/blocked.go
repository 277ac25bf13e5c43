package recordapi

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/syllecta/syllecta/fsm"
)

// countBlocked counts a claim that a lapsed lock has refused. A lapsed lock alone is normal, because the next claim takes it over.
// This claim could not take the lock over. With at most once, the caller now waits for a person. A caller with Reconcile claims again
// with the lock's fingerprint, but the node cannot tell the two callers apart, and counts both.
func (a *API) countBlocked(claim *fsm.Result) {
	if claim.Outcome == fsm.FingerprintMismatch && claim.State == fsm.StateLapsed {
		a.blockedClaims.Add(1)
	}
}

func (a *API) newBlockedClaims() prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "syllecta_blocked_claims_total",
		Help: "Claims that a lapsed lock has refused, because they use at most once or have another fingerprint.",
	}, func() float64 { return float64(a.blockedClaims.Load()) })
}
