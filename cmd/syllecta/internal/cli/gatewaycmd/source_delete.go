package gatewaycmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

func newSourceDelete(f *cli.TenantFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "delete SOURCE",
		Short: "Delete a source that has no events left to deliver",
		Long: `Delete a source. The source must have no queued events, held events or dead letters. You can still
view its past events afterward.

The cluster rejects webhooks for a deleted source, so turn them off at the provider first. To pause
deliveries instead, use "syllecta source disable".`,
		Example: `  syllecta source delete stripe --tenant shop
  syllecta source delete src_2Qx… --tenant shop --json`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteFirst(completeSources(f)),
		RunE: asSource(f, func(ctx context.Context, c *client.Client, id string, args []string) error {
			done, err := c.DeleteSource(ctx, id)
			return f.Print(done, err, func() error { return f.Term.Say("source %s was deleted", args[0]) })
		}),
	}
}
