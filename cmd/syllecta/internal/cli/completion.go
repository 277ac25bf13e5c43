package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
)

// tabTimeout bounds how long a shell waits for the cluster after the user presses Tab.
const tabTimeout = 1500 * time.Millisecond

// CompleteWith returns a completion function that fetches a list from the cluster, and calls the function offers to turn
// that list into suggestions. After an error, or if the cluster does not respond within tabTimeout, it suggests nothing. A
// shell cannot show an error during completion, so the user sees the error only when the command runs.
func CompleteWith[L any](connect func() (*client.Client, error), list func(*client.Client, context.Context) (*L, error),
	offers func(*L) []cobra.Completion,
) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
		parent := cmd.Context()
		if parent == nil {
			parent = context.Background() // cobra has a context during completion only if its caller has set one
		}
		ctx, cancel := context.WithTimeout(parent, tabTimeout)
		defer cancel()
		c, err := connect()
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		found, err := list(c, ctx)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return offers(found), cobra.ShellCompDirectiveNoFileComp
	}
}

// CompleteFirst completes only the first argument.
func CompleteFirst(complete cobra.CompletionFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return complete(cmd, args, typed)
	}
}

// CompleteFlag sets the completion of a flag.
func CompleteFlag(cmd *cobra.Command, name string, complete cobra.CompletionFunc) {
	// The call fails only for a flag that does not exist or was registered twice, which a test would show.
	_ = cmd.RegisterFlagCompletionFunc(name, complete)
}

// CompleteTenants completes the slug of a tenant.
func CompleteTenants(f *AdminFlags) cobra.CompletionFunc {
	return CompleteWith(f.AdminClient, allTenants, func(all *types.TenantList) (offers []cobra.Completion) {
		for _, t := range all.Tenants {
			offers = append(offers, Offer(t.Slug, t.Name))
		}
		return offers
	})
}

// Offer returns a completion with its description. It escapes characters that would control the terminal.
func Offer(value, description string) cobra.Completion {
	if description == "" {
		return Printable(value)
	}
	return cobra.CompletionWithDesc(Printable(value), Printable(description))
}

func allTenants(c *client.Client, ctx context.Context) (*types.TenantList, error) {
	return c.Tenants(ctx, types.TenantQuery{})
}
