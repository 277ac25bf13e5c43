package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

const (
	// deletionPoll is the time between two questions about a deletion's progress.
	deletionPoll = 250 * time.Millisecond
	// deletionPatience is how long a command waits for a cluster that does not respond, as during an election or a restart.
	deletionPatience = time.Minute
	// eraseAgain warns of running `record erase` again in order to see the progress.
	eraseAgain = "once a deletion has ended, the same command begins a new one, which also removes the results saved since"
)

func newTenantDelete(f *adminFlags) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "delete SLUG",
		Short: "Delete a suspended tenant with all of its data",
		Long: "Delete a suspended tenant with its records, events, sources, keys, usage and audit entries. Nothing stops or\n" +
			"undoes this. The cluster goes on if the command is interrupted; run it again to see the progress. Backups keep\n" +
			"the data. The tenant's id is never used again, and its slug is free afterwards.",
		Example: `  syllecta tenant delete shop
  syllecta tenant delete shop --yes --json`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: onlyOne(completeTenants(f)),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	cmd.RunE = f.asAdmin(func(ctx context.Context, c *client.Client, args []string) error {
		name := args[0]
		found, err := c.ForTenant(name).Tenant(ctx)
		switch {
		case client.CodeOf(err) == "unknown_tenant": // its deletion may have begun
		case err != nil:
			return f.withHint(err)
		case found.Status != tenantSuspended:
			return &failure{code: exitConflict, err: fmt.Errorf("%s is not suspended, and nothing was changed; first run: syllecta tenant suspend %[1]s", found.Slug)}
		default:
			name = found.ID // the slug may belong to another tenant once the question is answered
			if !yes {
				if err := f.t.confirmByName(ctx, found.Slug, deleteQuestion(found)); err != nil {
					return err
				}
			}
		}
		x, err := c.ForTenant(name).DeleteTenant(ctx)
		x, err = f.t.awaitDeletion(ctx, c, x, err, "")
		return f.print(x, err, func() error {
			return f.t.say("%s is deleted, with %s; backups keep the data", args[0], deletedText(x))
		})
	})
	return cmd
}

func deleteQuestion(tenant *types.Tenant) question {
	return question{
		Stakes: "deleting " + tenant.Slug + " is for good",
		Prompt: fmt.Sprintf("This deletes all records, events, sources, keys, usage and audit entries of %s (%s), for good.\nType %[1]s to delete it: ",
			printable(tenant.Slug), printable(tenant.ID)),
		Unchanged: tenant.Slug + " is not deleted",
	}
}

func newRecordErase(f *tenantFlags) *cobra.Command {
	var which types.NewDeletion
	var yes bool
	cmd := &cobra.Command{
		Use:   "erase SCOPE",
		Short: "Delete the records of a scope whose keys have a prefix",
		Long: "Delete the saved results and lapsed locks that a scope has now, if their keys have a prefix. Live locks stay, and\n" +
			"so does all that is saved later. The next caller of a deleted key does the work again. The audit log has the\n" +
			"scope, and not the prefix.\n\n" +
			"The cluster goes on if the command is interrupted, and GET /v1/deletions/{id} shows the progress. Once a deletion\n" +
			"has ended, the same command begins a new one, which also removes the results saved since.",
		Example: `  syllecta record erase signups --prefix ann@example.com/ --tenant shop --dry-run
  syllecta record erase signups --prefix ann@example.com/ --tenant shop
  syllecta record erase trials --all --api-key-file key --yes --json`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().StringVar(&which.Prefix, "prefix", "", "`text` with which the keys begin")
	cmd.Flags().BoolVar(&which.All, "all", false, "delete the whole scope")
	cmd.Flags().BoolVar(&which.DryRun, "dry-run", false, "count the records and show examples, and delete nothing")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	cmd.RunE = f.forTenant(func(ctx context.Context, c *client.Client, args []string) error {
		which.Scope = args[0]
		switch {
		case which.All == (which.Prefix != ""), which.All && cmd.Flags().Changed("prefix"):
			return usageErrorf("give either --prefix with some text, or --all for the whole scope")
		case len(which.Prefix) > fsm.MaxKeyBytes:
			return usageErrorf("--prefix: it has %d bytes, and a key has at most %d", len(which.Prefix), fsm.MaxKeyBytes)
		}
		if which.DryRun || !yes {
			trial := which
			trial.DryRun = true
			plan, err := c.DeleteRecords(ctx, trial)
			if err != nil || which.DryRun {
				return f.print(plan, err, func() error { return f.t.write(planText(plan)) })
			}
			if err := f.t.confirm(ctx, eraseQuestion(plan)); err != nil {
				return err
			}
		}
		x, err := c.DeleteRecords(ctx, which)
		x, err = f.t.awaitDeletion(ctx, c, x, err, "; "+eraseAgain)
		return f.print(x, err, func() error { return f.t.write("deleted " + deletedText(x) + "\n" + keptLocksText(x)) })
	})
	return cmd
}

// eraseQuestion is asked even if the dry run has found nothing: a record may be saved before the deletion begins.
func eraseQuestion(plan *types.Deletion) question {
	return question{
		Stakes:    deletedText(plan) + " would be deleted",
		Prompt:    planText(plan) + "The next caller of a deleted key does the work again.",
		Unchanged: "nothing is deleted",
	}
}

func planText(plan *types.Deletion) string {
	text := "would delete " + deletedText(plan)
	if len(plan.Examples) > 0 {
		text += ", such as:"
	}
	for _, key := range plan.Examples {
		text += "\n  " + printable(key)
	}
	return text + "\n" + keptLocksText(plan)
}

func deletedText(x *types.Deletion) string {
	results := countOf(x.Records, "result")
	switch {
	case x.Of == "tenant":
		return fmt.Sprintf("%s, %s and %s", results, countOf(x.Locks, "lock"), countOf(x.Events, "event"))
	case x.More:
		results = "at least " + results
	}
	return results + " and " + countOf(x.Locks, "lapsed lock")
}

func keptLocksText(x *types.Deletion) string {
	if x.KeptLocks == 0 {
		return ""
	}
	return "not deleted: " + countOf(x.KeptLocks, "live lock") + "; run the command again when that work has ended,\n" +
		"which also removes the results saved since\n"
}

// awaitDeletion shows the progress of a deletion until it is done. err is that of the request that began it. caveat follows
// the advice in an error.
func (t *terminal) awaitDeletion(ctx context.Context, c *client.Client, x *types.Deletion, err error, caveat string) (*types.Deletion, error) {
	if client.CodeOf(err) == codeOutcomeUnknown { // no list shows whether it began
		return nil, &failure{code: exitCode(err), err: fmt.Errorf("%s; run the command again%s", err.Error(), caveat)}
	}
	if err != nil {
		return nil, err
	}
	advice := "GET /v1/deletions/" + x.ID + " shows the progress" + caveat
	var latest atomic.Pointer[types.Deletion]
	latest.Store(x)
	defer t.startMeter(func(time.Duration) string { return "deleted so far: " + deletedText(latest.Load()) })()
	for heard := time.Now(); x.Status != "done"; {
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("the cluster goes on with the deletion %s: %w; %s", x.ID, ctx.Err(), advice)
		case <-time.After(deletionPoll):
		}
		switch next, err := c.Deletion(ctx, x.ID); {
		case err == nil:
			x, heard = next, time.Now()
			latest.Store(x)
		case !errors.Is(err, client.ErrUnavailable) && !errors.Is(err, client.ErrRateLimited) || time.Since(heard) > deletionPatience:
			return nil, fmt.Errorf("the deletion %s has begun, and its progress is unknown: %w; %s", x.ID, err, advice)
		}
	}
	return x, nil
}
