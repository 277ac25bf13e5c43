package limiter

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/syllecta/syllecta/fsm"
)

func TestNoTenantTakesAllResultMemory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := NewMemory(func() int64 { return 100 })
		ctx, cancel := context.WithCancel(t.Context())
		ask := func(tenant fsm.TenantID, bytes int64, times int) {
			for range times {
				go m.Take(ctx, tenant, bytes)
				synctest.Wait()
			}
		}
		want := func(held ...int64) {
			t.Helper()
			synctest.Wait()
			m.mu.Lock()
			defer m.mu.Unlock()
			if got := []int64{m.byTenant[1], m.byTenant[2], m.byTenant[3]}; !slices.Equal(got, held) {
				t.Fatalf("the tenants hold %v, want %v", got, held)
			}
		}
		ask(1, 10, 20)
		ask(2, 10, 20)
		want(50, 20, 0)
		ask(3, 50, 1) // the others get no more until it fits
		m.Add(2, -10)
		want(50, 10, 0)
		m.Add(1, -10)
		want(40, 10, 50)
		cancel()
		want(40, 10, 50)
		if m.Wanted() {
			t.Error("requests that gave up still wait")
		}
	})
}
