package fairshare

import "testing"

func TestEachTenantGetsHalfOfWhatIsFree(t *testing.T) {
	var held Held[int]
	free := int64(16)
	for tenant, want := range []int64{8, 4, 2, 1, 0} {
		for held.Take(tenant, 1, free) {
			free--
		}
		if held[tenant] != want {
			t.Errorf("tenant %d holds %d, want %d", tenant, held[tenant], want)
		}
	}
	for tenant, n := range held {
		held.Add(tenant, -n)
	}
	if len(held) != 0 {
		t.Errorf("tenants that hold nothing are still counted: %v", held)
	}
}
