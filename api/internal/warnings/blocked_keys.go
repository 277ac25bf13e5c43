package warnings

import (
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/words"
)

// keysBlocked suggests a listing and never a release, because only a person can find out whether the work was done.
func (v *tenantView) keysBlocked() []types.Warning {
	blocked := v.lapsed[v.tenant.ID].Blocked
	if blocked.Count == 0 {
		return nil
	}
	text := fmt.Sprintf("%s blocked, because the work may have been done; the oldest is in scope %q, and its block expires on %s",
		words.Count(blocked.Count, "key is", "keys are"), blocked.Scope, types.Date(time.UnixMilli(blocked.ExpiresAtMs)))
	return []types.Warning{{
		Count:  blocked.Count,
		Since:  types.TimeOf(blocked.SinceMs),
		Text:   text,
		Action: v.command("record list --waits-for person"),
	}}
}

// maxBlockedSeries bounds the series of syllecta_blocked_keys that name a tenant, because callers choose their scopes.
const maxBlockedSeries = 200

func newBlockedGauge() *prometheus.GaugeVec {
	return prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "syllecta_blocked_keys",
		Help: "Keys that are blocked until a person resolves them. Beyond 20 scopes of a tenant or 200 series, keys are counted under empty labels.",
	}, []string{"tenant", "scope"})
}

// countBlockedKeys returns a gauge in which each blocked key is counted exactly once, so that the limits on the series hide no
// key from the alert.
func (v *tenantView) countBlockedKeys() *prometheus.GaugeVec {
	gauge := newBlockedGauge()
	ofOtherTenants := gauge.WithLabelValues("", "")
	series := 0
	for _, tenant := range v.dir.Tenants() {
		blocked := v.lapsed[tenant.ID].Blocked
		mostNeeded := len(blocked.ByScope) + 1
		if series+mostNeeded > maxBlockedSeries {
			ofOtherTenants.Add(float64(blocked.Count))
			continue
		}

		inOtherScopes := blocked.Count
		for _, c := range blocked.ByScope {
			gauge.WithLabelValues(tenant.Slug, c.Scope).Set(float64(c.Count))
			series++
			inOtherScopes -= c.Count
		}
		if inOtherScopes > 0 {
			gauge.WithLabelValues(tenant.Slug, "").Set(float64(inOtherScopes))
			series++
		}
	}
	return gauge
}
