package gatewaycmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/words"
)

func newSourceDestination(f *cli.TenantFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "destination",
		Short: "Manage the destinations of a source",
		Long: fmt.Sprintf(`Manage the destinations of a source. A source can deliver to up to %d destinations. Each one
receives the events that match its --event-types, and has its own retries, circuit breaker and
signing secret.

The first destination is named "default", and is the source's own --callback-url.`, fsm.MaxDestinations),
		Example: `  syllecta source destination add stripe billing --tenant shop --callback-url https://billing.example/in --event-types 'invoice.*'
  syllecta source destination list stripe --tenant shop`,
	}
	cmd.AddCommand(cli.ReadOnly(newDestinationList(f), newDestinationShow(f))...)
	cmd.AddCommand(newDestinationAdd(f), newDestinationUpdate(f),
		newDestinationSwitch(f, "enable", "Resume deliveries to a destination, starting with its held events", true),
		newDestinationSwitch(f, "disable", "Pause deliveries to a destination and hold its events", false),
		newDestinationRemove(f), newDestinationRoll(f))
	return cmd
}

// destinationVerb returns a subcommand whose arguments name a source and one of its destinations. The parameter `flags` is
// appended to the example in the subcommand's help.
func destinationVerb(f *cli.TenantFlags, name, short, flags string) *cobra.Command {
	example := "  syllecta source destination " + name + " stripe billing --tenant shop" + flags
	return &cobra.Command{
		Use: name + " SOURCE NAME", Short: short, Example: example + "\n" + example + " --json",
		Args: cobra.ExactArgs(2), ValidArgsFunction: completeDestinations(f),
	}
}

// asDestination is like asSource, for a subcommand whose second argument names a destination. The hints in its errors
// recommend the command that lists the source's destinations.
func asDestination(f *cli.TenantFlags, do func(ctx context.Context, c *client.Client, id, name string) error) cli.RunE {
	return asSource(f, func(ctx context.Context, c *client.Client, id string, args []string) error {
		f.HintAtList("destinations", "source destination list "+args[0])
		return do(ctx, c, id, args[1])
	})
}

func newDestinationList(f *cli.TenantFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "list SOURCE",
		Short: "List the destinations of a source",
		Example: `  syllecta source destination list stripe --tenant shop
  syllecta source destination list stripe --tenant shop --json`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteFirst(completeSources(f)),
		RunE: asSource(f, func(ctx context.Context, c *client.Client, id string, _ []string) error {
			list, err := c.Destinations(ctx, id)
			return f.Print(list, err, func() error {
				defer f.Term.Note(viewOf(ctx, f, c).note())
				return f.Term.PrintTable(destinationTable(f.Term, list.Destinations))
			})
		}),
	}
}

func newDestinationShow(f *cli.TenantFlags) *cobra.Command {
	cmd := destinationVerb(f, "show", "Show a destination's settings and delivery status", "")
	cmd.RunE = asDestination(f, func(ctx context.Context, c *client.Client, id, name string) error {
		destination, err := c.Destination(ctx, id, name)
		return reportDestination(f, destination, err)
	})
	return cmd
}

func newDestinationAdd(f *cli.TenantFlags) *cobra.Command {
	var flags sourceFlags
	cmd := destinationVerb(f, "add", "Add a destination and print its signing secret",
		" --callback-url https://billing.example/in --event-types 'invoice.*'")
	cmd.Long = `Add a destination, and print the signing secret for its deliveries. The destination receives the
events that arrive from now on.

The secret is shown only once. If you lose it, replace it with
"syllecta source destination roll-signing-secret".`
	cmd.ValidArgsFunction = cli.CompleteFirst(completeSources(f))
	flags.addDestinationTo(cmd)
	cmd.Flags().Lookup("callback-url").Usage = "`url` to deliver events to, or \"listener\" for \"syllecta listen\" (required)"
	cmd.RunE = cli.Verb(func(cmd *cobra.Command, args []string) error {
		var given types.SourceSettings
		if err := flags.read(f.Term, cmd, &given); err != nil {
			return err
		}
		if flags.callbackURL == "" {
			return cli.UsageErrorf("--callback-url is required: the URL to deliver events to")
		}
		return asDestination(f, func(ctx context.Context, c *client.Client, id, name string) error {
			destination, err := c.CreateDestination(ctx, id, types.NewDestination{Name: name, DestinationSettings: given.OfDestination()})
			return reportDestination(f, destination, err)
		})(cmd, args)
	})
	return cmd
}

func newDestinationUpdate(f *cli.TenantFlags) *cobra.Command {
	var flags sourceFlags
	cmd := destinationVerb(f, "update", "Update the specified settings of a destination",
		" --event-types 'invoice.*,refund.*'")
	flags.addDestinationTo(cmd)
	cmd.Flags().Lookup("callback-url").Usage = "`url` to deliver events to, or \"listener\" for \"syllecta listen\""
	cmd.RunE = cli.Verb(func(cmd *cobra.Command, args []string) error {
		var given types.SourceSettings
		if err := flags.read(f.Term, cmd, &given); err != nil {
			return err
		}
		if err := needChange(cmd); err != nil {
			return err
		}
		return changeDestination(f, given.OfDestination())(cmd, args)
	})
	return cmd
}

// needChange returns a usage error if an update command was given no flag that changes a setting. sourceFlagNames lists all
// such flags, but the command for destinations has only some of them. So the error names only the flags that cmd has.
func needChange(cmd *cobra.Command) error {
	if slices.ContainsFunc(sourceFlagNames, cmd.Flags().Changed) {
		return nil
	}
	var names []string
	for _, name := range sourceFlagNames {
		if cmd.Flags().Lookup(name) != nil {
			names = append(names, "--"+name)
		}
	}
	return cli.UsageErrorf("nothing to change; specify %s", words.OneOf(names))
}

func newDestinationSwitch(f *cli.TenantFlags, name, short string, enabled bool) *cobra.Command {
	cmd := destinationVerb(f, name, short, "")
	cmd.RunE = changeDestination(f, types.DestinationSettings{Enabled: &enabled})
	return cmd
}

func changeDestination(f *cli.TenantFlags, change types.DestinationSettings) cli.RunE {
	return asDestination(f, func(ctx context.Context, c *client.Client, id, name string) error {
		destination, err := c.UpdateDestination(ctx, id, name, types.DestinationChange{DestinationSettings: change})
		return reportDestination(f, destination, err)
	})
}

func newDestinationRemove(f *cli.TenantFlags) *cobra.Command {
	cmd := destinationVerb(f, "remove", "Remove a destination", "")
	cmd.Long = `Remove a destination. You can still view its past events afterward.

If the destination has queued, held or failed events, as it usually does while it is receiving
traffic, you must pass --force. Those events are then never delivered to it. The "default"
destination can only be removed together with its source.`
	force := cmd.Flags().Bool("force", false, "remove the destination even if it has undelivered events, and mark those events as ignored")
	cmd.RunE = asDestination(f, func(ctx context.Context, c *client.Client, id, name string) error {
		remove := c.DeleteDestination
		if *force {
			remove = c.ForceDeleteDestination
		}
		done, err := remove(ctx, id, name)
		return f.Print(done, err, func() error { return f.Term.Say("destination %s was removed", name) })
	})
	return cmd
}

func newDestinationRoll(f *cli.TenantFlags) *cobra.Command {
	cmd := destinationVerb(f, "roll-signing-secret",
		"Rotate a destination's signing secret and print the new one", " --overlap 72h")
	cmd.Long = rollHelp("source destination show")
	readOverlap := addOverlap(cmd)
	cmd.RunE = cli.Verb(func(cmd *cobra.Command, args []string) error {
		how, err := readOverlap()
		if err != nil {
			return err
		}
		return asDestination(f, func(ctx context.Context, c *client.Client, id, name string) error {
			rolled, err := c.RollDestinationSecret(ctx, id, name, how)
			if client.CodeOf(err) == cli.CodeOutcomeUnknown {
				return unknownRoll(err, f.WithTenant("source destination show "+args[0]+" "+name))
			}
			return reportDestination(f, rolled, err)
		})(cmd, args)
	})
	return cmd
}

// completeDestinations provides shell completion: sources for the first argument, and that source's destinations for the
// second.
func completeDestinations(f *cli.TenantFlags) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) != 1 {
			return cli.CompleteFirst(completeSources(f))(cmd, args, typed)
		}
		source := func(c *client.Client, ctx context.Context) (*types.Source, error) {
			return findSource(ctx, f, c, args[0])
		}
		return cli.CompleteWith(f.Client, source, func(found *types.Source) (offers []cobra.Completion) {
			offers = append(offers, cli.Offer(fsm.DefaultDestination, found.CallbackURL))
			// Destinations is empty, or begins with the default destination.
			for _, d := range found.Destinations[min(1, len(found.Destinations)):] {
				offers = append(offers, cli.Offer(d.Name, d.CallbackURL))
			}
			return offers
		})(cmd, args, typed)
	}
}
