package tenantcmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

func newTenantDelete(f *cli.AdminFlags) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "delete SLUG",
		Short: "Permanently delete a suspended tenant and all of its data",
		Long: `Permanently delete a suspended tenant, including its records, events, sources, API keys, usage and
audit log entries. The deletion cannot be canceled or undone. Existing backups still contain the
data.

If the command is interrupted, the cluster continues the deletion. Run the command again to see its
progress. Afterward, you can reuse the tenant's slug, but its ID is never reused.`,
		Example: `  syllecta tenant delete shop
  syllecta tenant delete shop --yes --json`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteFirst(cli.CompleteTenants(f)),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	cmd.RunE = f.AsAdmin(func(ctx context.Context, c *client.Client, args []string) error {
		name := args[0]
		found, err := c.ForTenant(name).Tenant(ctx)
		switch {
		case client.CodeOf(err) == "unknown_tenant":
			// The tenant's deletion may have begun already. Repeating the request then shows its progress.
		case err != nil:
			return f.WithHint(err)
		case found.Status != tenantSuspended:
			return cli.Fail(cli.ExitConflict, fmt.Errorf(
				"tenant %s is not suspended, so it was not deleted; first run: syllecta tenant suspend %[1]s", found.Slug))
		default:
			// Delete by id, because the slug may belong to another tenant by the time that the user has confirmed.
			name = found.ID
			if !yes {
				if err := f.Term.ConfirmByName(ctx, found.Slug, deleteQuestion(found)); err != nil {
					return err
				}
			}
		}
		x, err := c.ForTenant(name).DeleteTenant(ctx)
		x, err = f.Term.AwaitDeletion(ctx, c, x, err, "")
		return f.Print(x, err, func() error {
			return f.Term.Say("deleted tenant %s, including %s; existing backups still contain the data", args[0], cli.DeletedText(x))
		})
	})
	return cmd
}

func deleteQuestion(tenant *types.Tenant) cli.Question {
	return cli.Question{
		Stakes: "deleting " + tenant.Slug + " cannot be undone",
		Prompt: fmt.Sprintf("This permanently deletes all records, events, sources, API keys, usage and audit log entries of %s (%s).\n"+
			"Type %[1]s to delete it: ", cli.Printable(tenant.Slug), cli.Printable(tenant.ID)),
		Unchanged: tenant.Slug + " was not deleted",
	}
}
