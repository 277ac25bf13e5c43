package fsm

import (
	"fmt"
	"testing"
)

func TestUseLink(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	use := func(atMs int64, id string, endsAtMs int64, want Outcome) {
		t.Helper()
		if got := j.apply(atMs, UseLink{ID: id, EndsAtMs: endsAtMs}); got.Outcome != want {
			t.Errorf("%s: %v, want %v", id, got.Outcome, want)
		}
	}
	use(noon2026, "a", noon2026+1_000, OK)
	use(noon2026, "a", noon2026+1_000, Conflict)
	use(noon2026, "b", noon2026+2_000, OK)
	j = &journal{tb: t, m: mustRestore(t, written(t, j.m.Snapshot()))}
	use(noon2026+999, "a", noon2026+1_000, Conflict)
	use(noon2026+1_000, "a", noon2026+1_000, NotFound) // it has ended
	use(noon2026+1_000, "c", noon2026+2_000, OK)
	if got := len(j.m.directory.usedLinks); got != 2 {
		t.Errorf("%d links are remembered, want b and c", got)
	}
}

func TestUsedLinksAreBounded(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	for i := range MaxUsedLinks {
		j.m.directory.usedLinks = append(j.m.directory.usedLinks, usedLink{fmt.Sprint(i), 0, noon2026 + 1_000})
	}
	if r := j.apply(noon2026, UseLink{ID: "one more", EndsAtMs: noon2026 + 1_000}); r.Outcome != LimitReached {
		t.Errorf("got %+v", r)
	}
	if r := j.apply(noon2026+1_000, UseLink{ID: "later", EndsAtMs: noon2026 + 2_000}); r.Outcome != OK {
		t.Errorf("after the others have ended: %+v", r)
	}
}

// TestTenantsShareUsedLinks: a tenant that uses up many links keeps neither the admin nor other tenants from signing in.
func TestTenantsShareUsedLinks(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	use := func(id string, tenant TenantID) Outcome {
		return j.apply(noon2026, UseLink{ID: id, Tenant: tenant, EndsAtMs: noon2026 + 1_000}).Outcome
	}
	for i := range MaxUsedLinksOfTenant {
		if got := use(fmt.Sprint(i), 1); got != OK {
			t.Fatalf("link %d: %v", i, got)
		}
	}
	j = &journal{tb: t, m: mustRestore(t, written(t, j.m.Snapshot()))}
	if got := use("one more", 1); got != LimitReached {
		t.Errorf("got %v", got)
	}
	if a, b := use("of the admin", 0), use("of another", 2); a != OK || b != OK {
		t.Errorf("the admin gets %v, another tenant %v", a, b)
	}
}
