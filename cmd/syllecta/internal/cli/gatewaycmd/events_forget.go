package gatewaycmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

func newEventsForget(f *cli.TenantFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "forget EVENT",
		Short: "Allow the provider's next resend of an event to be delivered",
		Long: `Allow the provider's next resend of an event to be delivered, instead of dropping it as a duplicate.

The resend becomes a new event with a new Idempotency-Key, so your service processes it again. It is
delivered only to this event's destination.`,
		Example: `  syllecta events forget evt_0000000000001c9n6bq1v3k2fg --tenant shop
  syllecta events forget evt_0000000000001c9n6bq1v3k2fg --api-key-file key --json`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteFirst(completeEvents(f)),
		RunE: f.ForTenant(func(ctx context.Context, c *client.Client, args []string) error {
			done, err := c.ForgetEvent(ctx, args[0])
			return f.Print(done, err, func() error {
				return f.Term.Say("the next resend of %s will be delivered as a new event; now have the provider send it again", args[0])
			})
		}),
	}
}
