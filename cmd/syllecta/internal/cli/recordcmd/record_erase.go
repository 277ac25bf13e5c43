package recordcmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/fsm"
)

// eraseAgain is a warning for users who would run `record erase` again just to see the progress.
const eraseAgain = "if the deletion has finished, running the command again starts a new one, which also deletes results saved in the meantime"

func newRecordErase(f *cli.TenantFlags) *cobra.Command {
	var which types.NewDeletion
	var yes bool
	cmd := &cobra.Command{
		Use:   "erase SCOPE",
		Short: "Delete the records in a scope by key prefix",
		Long: `Delete all saved results and lapsed locks in a scope whose keys start with a prefix. Active locks,
and anything that is saved after the deletion starts, are not affected. The next caller of a deleted
key does the work again. The audit log records the scope, but not the prefix.

If the command is interrupted, the cluster continues the deletion, and GET /v1/deletions/{id}
returns its progress. If you run the same command after a deletion has finished, it starts a new
deletion, which also removes the results saved since the first one.`,
		Example: `  syllecta record erase signups --prefix ann@example.com/ --tenant shop --dry-run

  # If the dry run shows the right records:
  syllecta record erase signups --prefix ann@example.com/ --tenant shop

  # Or delete a whole scope, without confirmation:
  syllecta record erase trials --all --api-key-file key --yes --json`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().StringVar(&which.Prefix, "prefix", "", "delete only keys that start with this `text`")
	cmd.Flags().BoolVar(&which.All, "all", false, "delete all keys in the scope")
	cmd.Flags().BoolVar(&which.DryRun, "dry-run", false, "count the matching records and show examples, without deleting anything")
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	cmd.RunE = f.ForTenant(func(ctx context.Context, c *client.Client, args []string) error {
		which.Scope = args[0]
		switch {
		case which.All && cmd.Flags().Changed("prefix"), !which.All && which.Prefix == "":
			return cli.UsageErrorf("specify either a non-empty --prefix, or --all for the whole scope")
		case len(which.Prefix) > fsm.MaxKeyBytes:
			return cli.UsageErrorf("--prefix is %d bytes long, but the maximum key length is %d", len(which.Prefix), fsm.MaxKeyBytes)
		}
		if which.DryRun || !yes {
			trial := which
			trial.DryRun = true
			plan, err := c.DeleteRecords(ctx, trial)
			if err != nil || which.DryRun {
				return f.Print(plan, err, func() error { return f.Term.PrintText(planText(plan)) })
			}
			if err := f.Term.Confirm(ctx, eraseQuestion(plan)); err != nil {
				return err
			}
		}
		x, err := c.DeleteRecords(ctx, which)
		x, err = f.Term.AwaitDeletion(ctx, c, x, err, "; "+eraseAgain)
		return f.Print(x, err, func() error { return f.Term.PrintText("deleted " + cli.DeletedText(x) + "\n" + keptLocksText(x)) })
	})
	return cmd
}

// eraseQuestion returns the question with which the command asks the user to confirm a deletion. The command asks it even if
// the dry run has found nothing, because a record may be saved between the dry run and the deletion.
func eraseQuestion(plan *types.Deletion) cli.Question {
	return cli.Question{
		Stakes:    cli.DeletedText(plan) + " would be deleted",
		Prompt:    planText(plan) + "The next caller of a deleted key does the work again.",
		Unchanged: "nothing was deleted",
	}
}

func planText(plan *types.Deletion) string {
	text := "would delete " + cli.DeletedText(plan)
	if len(plan.Examples) > 0 {
		text += ", such as:"
	}
	for _, key := range plan.Examples {
		text += "\n  " + cli.Printable(key)
	}
	return text + "\n" + keptLocksText(plan)
}

func keptLocksText(x *types.Deletion) string {
	if x.KeptLocks == 0 {
		return ""
	}
	return "not deleted: " + cli.Count(x.KeptLocks, "active lock") + "; run the command again after that work has finished,\n" +
		"which also deletes results saved in the meantime\n"
}
