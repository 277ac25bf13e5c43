package backoffice_test

import (
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
)

func TestStorageSaysThatItOmitsTheHistory(t *testing.T) {
	t.Parallel()
	g, b := signedInGateway(t)
	g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_1", "charge.succeeded"))
	b.Want(b.Send("GET", "/backoffice/t/demo", nil), 200, "Storage without event history")
}
