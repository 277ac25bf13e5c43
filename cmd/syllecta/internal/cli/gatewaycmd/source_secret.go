package gatewaycmd

import (
	"context"
	"errors"
	"fmt"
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
		Short: "Replace the secret that signs deliveries, and print the new one once",
		Long:  rollHelp("source show"),
		Example: `  syllecta source roll-signing-secret stripe --tenant shop
  syllecta source roll-signing-secret stripe --tenant shop --overlap 72h --json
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
				return unknownRoll(err, "source show "+args[0])
			}
			return reportSource(f, rolled, err)
		})(cmd, args)
	})
	return cmd
}

// rollHelp explains the roll of a signing secret. show is the verb that shows its owner.
func rollHelp(show string) string {
	return "Replace the secret that signs deliveries, and print the new one. It cannot be shown again.\n\n" +
		"For the time of --overlap, deliveries carry two signatures, one with each secret. Give the new secret to the\n" +
		"destination in that time. `" + show + "` tells when the old one expires; until then you cannot replace the secret\n" +
		"again. If a secret has leaked, use --overlap 0s: all old secrets expire at once."
}

// addOverlap adds the flag of a roll, and returns the function that reads it.
func addOverlap(cmd *cobra.Command) func() (types.SigningSecretRoll, error) {
	overlap := cmd.Flags().Duration("overlap", defaultOverlap, "`time` for which the old secret stays valid, up to 168h; 0s ends it at once")
	cli.CompleteFlag(cmd, "overlap", cobra.NoFileCompletions)
	return func() (how types.SigningSecretRoll, err error) {
		if *overlap < 0 || *overlap > maxOverlap || *overlap%time.Second != 0 {
			return how, cli.UsageErrorf("--overlap: %v is not allowed; it must be a time of whole seconds from 0s to %v", *overlap, maxOverlap)
		}
		how.OverlapSeconds = cli.IfGiven(cmd, "overlap", new(int64(*overlap/time.Second)))
		return how, nil
	}
}

// unknownRoll says what to do after a roll whose outcome is unknown.
func unknownRoll(err error, show string) error {
	return fmt.Errorf("%w; check whether it was done with: syllecta %s; if so, the new secret is lost: roll again with --overlap 0s", err, show)
}

// maxSourceSecretBytes bounds a provider's secret, as the API does.
const maxSourceSecretBytes = 2 << 10

func newSourceSecret(f *cli.TenantFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "secret",
		Short: "Rotate the secrets of a provider",
		Long: fmt.Sprintf("Rotate the secrets with which a provider signs its webhooks. A source has up to %d, and accepts a signature\n"+
			"with any of them. Add the new secret, let the provider use it, then remove the old one.", fsm.MaxSourceSecrets),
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
		Short: "Add a secret of the provider",
		Long:  "Add a secret of the provider, from a file or from standard input. The source accepts signatures with it at once.",
		Example: `  syllecta source secret add stripe --tenant shop --secret-file new-whsec
  syllecta source secret add stripe --tenant shop --json < new-whsec`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteFirst(completeSources(f)),
	}
	cmd.Flags().StringVar(&file, "secret-file", "-", "`file` with the secret; - is standard input")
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
				return f.Term.Say("secret %s (%s) was added to %s", added.ID, endingOf(added), args[0])
			})
		})(cmd, args)
	})
	return cmd
}

// warnOfSecrets writes to standard error, so that a person sees the warnings with --json, too.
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
		Short: "Remove a secret of the provider",
		Long:  "Remove a secret of the provider, at once and on every node. A source without secrets rejects all webhooks.",
		Example: `  syllecta source secret remove stripe sec_2Qx… --tenant shop
  syllecta source secret remove stripe sec_2Qx… --tenant shop --json`,
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: completeSourceSecrets(f),
		RunE: asSource(f, func(ctx context.Context, c *client.Client, id string, args []string) error {
			done, err := c.RemoveSourceSecret(ctx, id, args[1])
			return f.Print(done, err, func() error { return f.Term.Say("secret %s was removed from %s", args[1], args[0]) })
		}),
	}
}

// readSourceSecrets reads a provider's secret from each file, - for standard input. A secret is never a flag: command
// lines can be seen by other users.
func readSourceSecrets(t *cli.Terminal, files []string) ([]string, error) {
	var secrets []string
	fromInput := false
	for _, file := range files {
		what, text, err := "standard input", []byte(nil), error(nil)
		if file == "-" {
			if fromInput {
				return nil, cli.UsageErrorf("--secret-file: standard input can be read only once")
			}
			fromInput = true
			text, err = input.Read(t.In, 2*maxSourceSecretBytes) // with room for what is trimmed
			if errors.Is(err, input.ErrTooLong) {
				text, err = nil, nil // refused below
			} else if err != nil {
				err = cli.UsageErrorf("%s: %w", what, err)
			}
		} else {
			what = "secret file " + file
			text, err = cli.ReadPrivateText("secret", file)
		}
		if err != nil {
			return nil, err
		}
		secret, quoted := input.Secret(string(text))
		if len(secret) == 0 || len(secret) > maxSourceSecretBytes || strings.ContainsAny(secret, "\r\n") {
			return nil, cli.UsageErrorf("%s: it must hold one line of 1 to %d bytes", what, maxSourceSecretBytes)
		}
		if err := input.CheckUTF8(text); err != nil {
			return nil, cli.UsageErrorf("%s: %w", what, err)
		}
		if quoted != nil { // some providers let people choose any secret
			fmt.Fprintf(t.Err, "syllecta: warning: %s: the secret has quotes around it; a webhook may be signed with them or without\n",
				cli.Printable(what))
		}
		if line := input.LineOf(string(text), secret); len(line) <= maxSourceSecretBytes {
			secret = line // its spaces may be part of it: a node tries it both ways
		}
		secrets = append(secrets, secret)
	}
	return secrets, nil
}

// completeSourceSecrets completes a source, and then one of its secrets.
func completeSourceSecrets(f *cli.TenantFlags) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) != 1 {
			return cli.CompleteFirst(completeSources(f))(cmd, args, typed)
		}
		source := func(c *client.Client, ctx context.Context) (*types.Source, error) { return findSource(ctx, c, args[0]) }
		return cli.CompleteWith(f.Client, source, func(found *types.Source) (offers []cobra.Completion) {
			for i := range found.Secrets {
				offers = append(offers, cli.Offer(found.Secrets[i].ID, endingOf(&found.Secrets[i])))
			}
			return offers
		})(cmd, args, typed)
	}
}
