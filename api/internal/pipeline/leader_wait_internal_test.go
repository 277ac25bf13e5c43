package pipeline

import (
	"testing"

	"github.com/syllecta/syllecta/fsm"
)

// TestPlacesOfThoseWhoWait: there are so many, and nobody takes those of the others.
func TestPlacesOfThoseWhoWait(t *testing.T) {
	t.Parallel()
	s := bareServer(t, nil)
	by := func(tenant fsm.TenantID) *Caller {
		return &Caller{s: s, principal: principal{role: RoleTenant, tenant: &fsm.Tenant{ID: tenant}}, bodyBytes: leaderWaitBytes}
	}
	stranger, admin := &Caller{s: s}, &Caller{s: s, principal: principal{role: RoleAdmin}}
	var ends []func()
	fill := func(x *Caller) (requests int) {
		for {
			done, ok := x.takeLeaderWait()
			if !ok {
				return requests
			}
			ends = append(ends, done)
			requests++
		}
	}
	for _, c := range []struct {
		what string
		x    *Caller
		want int
	}{
		{"a tenant, with a body that takes a place of its own", by(1), maxLeaderWaits / 4}, {"the same again", by(1), 0},
		{"another tenant", by(2), maxLeaderWaits / 8}, {"callers that are not known", stranger, maxLeaderWaits / 8},
		{"the admin", admin, maxLeaderWaits / 16},
	} {
		if got := fill(c.x); got != c.want {
			t.Errorf("%s: %d requests wait, not %d", c.what, got, c.want)
		}
	}
	for _, done := range ends {
		done()
	}
	if total, tenants := s.leaderWaits.Held(); total != 0 || tenants != 0 {
		t.Errorf("%d places are still taken", total)
	}
}
