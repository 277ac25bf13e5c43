package tenantcmd

import (
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

// completePlans completes the name of a plan. It omits the plans in except.
func completePlans(f *cli.AdminFlags, except ...string) cobra.CompletionFunc {
	return cli.CompleteWith(f.AdminClient, (*client.Client).Plans, func(all *types.PlanList) (offers []cobra.Completion) {
		for _, p := range all.Plans {
			limit := "no limit"
			if p.MonthlyClaims > 0 {
				limit = strconv.FormatInt(p.MonthlyClaims, 10) + " claims per month"
			}
			if !slices.Contains(except, p.Name) {
				offers = append(offers, cli.Offer(p.Name, limit))
			}
		}
		return offers
	})
}

// completeKeys completes the ids of the tenant's API keys that are not revoked.
func completeKeys(f *cli.TenantFlags) cobra.CompletionFunc {
	notRevoked := func(all *types.KeyList) (offers []cobra.Completion) {
		for _, k := range all.Keys {
			if k.RevokedAt.IsZero() {
				offers = append(offers, cli.Offer(k.ID, k.Name))
			}
		}
		return offers
	}
	return cli.CompleteFirst(cli.CompleteWith(f.Client, (*client.Client).Keys, notRevoked))
}
