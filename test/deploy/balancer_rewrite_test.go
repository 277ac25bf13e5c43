package deploy

import (
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

func TestBalancerRewritesAndRetriesWebhookWithoutQuery(t *testing.T) {
	t.Parallel()
	withEachBalancer(t, func(t *testing.T, program string) {
		s := newMockedSite(t, program, reject, hangUp, echo)
		thrice(func(int) {
			got := s.call(t, "POST", "/hooks/my-shop/wise_2/aB-7_c", "body")
			assert.MustMatch(t, got, `^200 POST /v1/t/my-shop/webhooks/generic\?source=wise_2&key=aB-7_c body$`)
		})
	})
}

func TestBalancerRewritesNoOtherPath(t *testing.T) {
	t.Parallel()
	withEachBalancer(t, func(t *testing.T, program string) {
		s := newMockedSite(t, program, echo, echo, echo)
		for _, path := range []string{"/hooks/shop/wise", "/hooks/shop/wise/a/b", "/hooks/shop/wise/a&source=b", "/v1/hooks/a/b/c"} {
			assert.MustMatch(t, s.call(t, "POST", path, "body"), `^200 POST `+path+` body$`)
		}
	})
}
