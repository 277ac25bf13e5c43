package gatewaycmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/input"
)

func newSourceRoll(f *cli.TenantFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "roll-signing-secret SOURCE",
		Short: "Rotate a source's signing secret and print the new one",
		Long:  rollHelp("source show"),
		Example: `  syllecta source roll-signing-secret stripe --tenant shop
  syllecta source roll-signing-secret stripe --tenant shop --overlap 72h --json

  # If a secret has leaked:
  syllecta source roll-signing-secret stripe --tenant shop --overlap 0s`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteFirst(completeSources(f)),
	}
	readOverlap := addOverlap(cmd)
	cmd.RunE = cli.Verb(func(cmd *cobra.Command, args []string) error {
		how, err := readOverlap()
		if err != nil {
			return err
		}
		return asSource(f, func(ctx context.Context, c *client.Client, id string, args []string) error {
			rolled, err := c.RollSigningSecret(ctx, id, how)
			if client.CodeOf(err) == cli.CodeOutcomeUnknown {
				return unknownRoll(err, f.WithTenant("source show "+args[0]))
			}
			return reportSource(f, rolled, err)
		})(cmd, args)
	})
	return cmd
}

// rollHelp returns the help text of a command that replaces (rolls) a signing secret. The parameter `show` names the command
// that shows the source or destination with that secret.
func rollHelp(show string) string {
	return `Rotate the secret that signs deliveries, and print the new secret. It is shown only once.

During the --overlap period, each delivery is signed with both the old and the new secret. Configure
your service with the new secret within that period. You cannot rotate the secret again until the
old one expires. To see when it expires, run "syllecta ` + show + `".

If a secret has leaked, use "--overlap 0s", which expires all old secrets immediately.`
}

// addOverlap adds the flag --overlap, and returns a function that checks it and builds the request.
func addOverlap(cmd *cobra.Command) func() (types.SigningSecretRoll, error) {
	overlap := cmd.Flags().Duration("overlap", defaultOverlap,
		"length of `time` that the old secret remains valid, up to 168h; 0s expires it immediately")
	cli.CompleteFlag(cmd, "overlap", cobra.NoFileCompletions)
	return func() (how types.SigningSecretRoll, err error) {
		if !isWholeSeconds(*overlap, 0, maxOverlap) {
			return how, cli.UsageErrorf("--overlap: invalid value %v; it must be a duration in whole seconds from 0s to %v",
				*overlap, maxOverlap)
		}
		seconds := int64(*overlap / time.Second)
		how.OverlapSeconds = cli.IfGiven(cmd, "overlap", &seconds)
		return how, nil
	}
}

// unknownRoll adds advice to the error of a request whose outcome is unknown: it may or may not have replaced the signing
// secret.
func unknownRoll(err error, show string) error {
	return fmt.Errorf("%w; check whether the secret was rotated with: syllecta %s; if so, the new secret is lost: roll again with --overlap 0s",
		err, show)
}

// maxSourceSecretBytes bounds a provider's secret, as the API does.
const maxSourceSecretBytes = 2 << 10

func newSourceSecret(f *cli.TenantFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "secret",
		Short: "Rotate a source's provider secrets",
		Long: fmt.Sprintf(`Rotate the secrets that a provider uses to sign its webhooks. A source can have up to %d secrets,
and accepts a signature that matches any of them.

To rotate a secret, add the new one, switch the provider to it, and then remove the old one.`, fsm.MaxSourceSecrets),
		Example: `  syllecta source secret add stripe --tenant shop --secret-file new-whsec
  syllecta source secret remove stripe sec_2Qx… --tenant shop`,
	}
	cmd.AddCommand(newSourceSecretAdd(f), newSourceSecretRemove(f))
	return cmd
}

func newSourceSecretAdd(f *cli.TenantFlags) *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "add SOURCE",
		Short: "Add a provider secret to a source",
		Long: `Add a provider secret to a source, from a file or standard input. The source immediately accepts
webhooks that are signed with it.

If the source already has the secret, the command adds nothing, and prints the existing secret's ID.
When you rotate a secret, do not remove the old ID if the command prints the same ID.`,
		Example: `  syllecta source secret add stripe --tenant shop --secret-file new-whsec
  syllecta source secret add stripe --tenant shop --json < new-whsec`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteFirst(completeSources(f)),
	}
	cmd.Flags().StringVar(&file, "secret-file", "-", "`file` containing the secret, or - for standard input")
	cmd.RunE = cli.Verb(func(cmd *cobra.Command, args []string) error {
		secrets, err := readSourceSecrets(f.Term, []string{file})
		if err != nil {
			return err
		}
		return asSource(f, func(ctx context.Context, c *client.Client, id string, args []string) error {
			added, err := c.AddSourceSecret(ctx, id, types.NewSourceSecret{Secret: secrets[0]})
			if err == nil {
				warnOfSecrets(f.Term, *added)
			}
			return f.Print(added, err, func() error {
				if added.Existed {
					return f.Term.Say("%s already has this secret as %s (%s); nothing was added", args[0], added.ID, endingOf(added))
				}
				return f.Term.Say("secret %s (%s) was added to %s", added.ID, endingOf(added), args[0])
			})
		})(cmd, args)
	})
	return cmd
}

// warnOfSecrets prints the cluster's warnings about a provider's secrets. They go to standard error, so that they are also
// visible with --json.
func warnOfSecrets(t *cli.Terminal, secrets ...types.SourceSecret) {
	for _, s := range secrets {
		if s.Warning != "" {
			fmt.Fprintf(t.Err, "syllecta: warning: %s\n", cli.Printable(s.ID+": "+s.Warning))
		}
	}
}

func newSourceSecretRemove(f *cli.TenantFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "remove SOURCE SECRETID",
		Short: "Remove a provider secret from a source",
		Long: `Remove a provider secret from a source. The change takes effect immediately on all nodes. A source
that has no secrets rejects all webhooks.

If the source has another copy of the secret, it keeps accepting webhooks that match that copy, and
the command prints a warning.`,
		Example: `  syllecta source secret remove stripe sec_2Qx… --tenant shop
  syllecta source secret remove stripe sec_2Qx… --tenant shop --json`,
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: completeSourceSecrets(f),
		RunE: asSource(f, func(ctx context.Context, c *client.Client, id string, args []string) error {
			before, err := c.Source(ctx, id, types.SourceQuery{})
			if err != nil {
				return f.WithHint(err)
			}
			done, err := c.RemoveSourceSecret(ctx, id, args[1])
			if err == nil {
				warnOfCopies(f, before, args[0], args[1])
			}
			return f.Print(done, err, func() error { return f.Term.Say("secret %s was removed from %s", args[1], args[0]) })
		}),
	}
}

// warnOfCopies names the remaining copies of a removed secret. before is the source before the removal, and named is the
// user's name for that source.
func warnOfCopies(f *cli.TenantFlags, before *types.Source, named, removedID string) {
	i := slices.IndexFunc(before.Secrets, func(s types.SourceSecret) bool { return s.ID == removedID })
	if i < 0 {
		return
	}
	for _, id := range before.Secrets[i].Copies {
		remove := f.WithTenant("syllecta source secret remove " + cli.ShellWord(named) + " " + id)
		warning := "the source still accepts this secret through the copy " + id + "; if you want to reject its webhooks, also run: " + remove
		fmt.Fprintf(f.Term.Err, "syllecta: warning: %s\n", cli.Printable(warning))
	}
}

// readSourceSecrets reads one secret of a provider from each file. The name "-" stands for standard input. No flag takes
// the secret itself, because other users can see a command line.
func readSourceSecrets(t *cli.Terminal, files []string) ([]string, error) {
	var secrets []string
	for i, file := range files {
		if file == "-" && slices.Contains(files[:i], "-") {
			return nil, cli.UsageErrorf("--secret-file: standard input can be read only once")
		}
		text, origin, err := readSecretText(t, file)
		if err != nil {
			return nil, err
		}
		secret, err := parseSourceSecret(t, text, origin)
		if err != nil {
			return nil, err
		}
		secrets = append(secrets, secret)
	}
	return secrets, nil
}

// readSecretText reads a file, or standard input for "-". origin names the input in messages.
func readSecretText(t *cli.Terminal, file string) (text []byte, origin string, err error) {
	if file != "-" {
		text, err = cli.ReadPrivateText("secret", file)
		return text, "secret file " + file, err
	}

	origin = "standard input"
	// Allow more than maxSourceSecretBytes, because there may be white space around the secret.
	text, err = input.Read(t.In, 2*maxSourceSecretBytes)
	if errors.Is(err, input.ErrTooLong) {
		// Return an empty text, and leave the error to parseSourceSecret. It refuses an empty secret and a secret that is
		// too long with the same message, which names the size limit.
		return nil, origin, nil
	}
	if err != nil {
		return nil, origin, cli.UsageErrorf("%s: %w", origin, err)
	}
	return text, origin, nil
}

// parseSourceSecret checks that text holds one secret, and returns that secret.
func parseSourceSecret(t *cli.Terminal, text []byte, origin string) (string, error) {
	secret, quotedErr := input.Secret(string(text))
	if len(secret) == 0 || len(secret) > maxSourceSecretBytes || strings.ContainsAny(secret, "\r\n") {
		return "", cli.UsageErrorf("%s: it must contain one line of 1 to %d bytes", origin, maxSourceSecretBytes)
	}
	if err := input.CheckUTF8(text); err != nil {
		return "", cli.UsageErrorf("%s: %w", origin, err)
	}

	// Quotes get only a warning, because some providers let their users choose any secret.
	if quotedErr != nil {
		fmt.Fprintf(t.Err, "syllecta: warning: %s: the secret is enclosed in quotes; webhooks are verified both with and without them\n",
			cli.Printable(origin))
	}

	// The spaces around the secret may be part of it, so keep them unless that exceeds the size limit. A node tries the
	// secret with and without them.
	if line := input.LineOf(string(text), secret); len(line) <= maxSourceSecretBytes {
		return line, nil
	}
	return secret, nil
}

// completeSourceSecrets returns the shell completion for two arguments: a source, and then one of its secrets.
func completeSourceSecrets(f *cli.TenantFlags) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) != 1 {
			return cli.CompleteFirst(completeSources(f))(cmd, args, typed)
		}
		source := func(c *client.Client, ctx context.Context) (*types.Source, error) {
			return findSource(ctx, f, c, args[0])
		}
		return cli.CompleteWith(f.Client, source, func(found *types.Source) (offers []cobra.Completion) {
			for i := range found.Secrets {
				offers = append(offers, cli.Offer(found.Secrets[i].ID, endingOf(&found.Secrets[i])))
			}
			return offers
		})(cmd, args, typed)
	}
}
