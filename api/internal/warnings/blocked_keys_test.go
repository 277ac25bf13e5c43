package warnings

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestEachBlockedKeyIsInOneSeries(t *testing.T) {
	t.Parallel()
	const tenants, scopes = 12, fsm.MaxCountedScopes + 3
	n, _ := fakenode.New(t, "n1")
	for i := range tenants {
		slug := fmt.Sprintf("shop-%02d", i)
		tenant := n.Apply(fsm.CreateTenant{PublicID: "ten_" + slug, Slug: slug})[0].Tenant
		for scope := range scopes {
			id := fsm.RecordID{Tenant: tenant.ID, Scope: fmt.Sprintf("scope %02d", scope), Key: "k"}
			n.Apply(fsm.Claim{ID: id, Owner: "o:a", Token: fsm.Token{1}, LeaseMs: 1_000, TTLMs: 3_600_000, AtMostOnce: true})
		}
	}
	gauge := newTenantView(View{Node: n}).countBlockedKeys()
	assert.Equal(t, "the series while the leases run", testutil.CollectAndCount(gauge), 1)
	assert.Equal(t, "its value", testutil.ToFloat64(gauge), 0)

	n.Advance(time.Second)
	gauge = newTenantView(View{Node: n}).countBlockedKeys()
	registry := prometheus.NewRegistry()
	registry.MustRegister(gauge)
	families, err := registry.Gather()
	assert.Must(t, err)
	var sum float64
	for _, series := range families[0].Metric {
		sum += series.Gauge.GetValue()
	}
	assert.Equal(t, "the sum of all series", sum, tenants*scopes)
	assert.AtMost(t, "the series", len(families[0].Metric), maxBlockedSeries+1)
	assert.Equal(t, "a scope", testutil.ToFloat64(gauge.WithLabelValues("shop-00", "scope 00")), 1)
	assert.Equal(t, "a tenant's other scopes", testutil.ToFloat64(gauge.WithLabelValues("shop-00", "")), 3)
	assert.Equal(t, "the other tenants", testutil.ToFloat64(gauge.WithLabelValues("", "")), 3*scopes)
}
