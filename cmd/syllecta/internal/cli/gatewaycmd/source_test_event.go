package gatewaycmd

import (
	"context"
	"encoding/base64"
	"errors"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/internal/input"
)

// maxTestPayloadBytes bounds a user's own payload, as the API does.
const maxTestPayloadBytes = 1 << 20

func newSourceTest(f *cli.TenantFlags) *cobra.Command {
	var file, destination string
	var payload types.TestPayload
	cmd := &cobra.Command{
		Use:   "test SOURCE",
		Short: "Send a test event through a source to its destination",
		Long: `Send a test event of type ` + webhook.TestType + `, signed with the source's secret in the same way as the
provider would sign it. The event is verified, stored and delivered like any other. This does not
work for providers that sign with a private key.

The test cannot tell you whether the secret is correct, because it signs and verifies with the same
copy. Only a real webhook from the provider can confirm that. Run "syllecta source show" to see
whether one was accepted or rejected.

To send your own payload to one destination, use --file and --destination. This works for every
provider. The event is marked as a test, has a new ID each time, and is not signed with the source's
secrets.`,
		Example: `  syllecta source test stripe --tenant shop
  syllecta source test stripe --tenant shop --file invoice-paid.json --destination default
  syllecta source test adyen/eu --tenant shop --json`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteFirst(completeSources(f)),
	}
	cmd.Flags().StringVar(&file, "file", "", "`file` containing a webhook body of up to 1 MiB, or - for standard input")
	cmd.Flags().StringVar(&destination, "destination", "", "`name` of the destination to send --file to, such as \"default\"")
	cmd.Flags().StringVar(&payload.Type, "type", "", "event `type` for --file, if the provider sends the type in a header")
	cli.CompleteFlag(cmd, "destination", cobra.NoFileCompletions)
	cli.CompleteFlag(cmd, "type", cobra.NoFileCompletions)

	cmd.RunE = cli.Verb(func(cmd *cobra.Command, args []string) error {
		if !slices.ContainsFunc([]string{"file", "destination", "type"}, cmd.Flags().Changed) {
			return sendEmptyTest(f)(cmd, args)
		}
		if file == "" || destination == "" {
			return cli.UsageErrorf("a custom payload requires both --file and --destination; a source's first destination is named default")
		}
		body, err := readTestPayload(f.Term, file)
		if err != nil {
			return err
		}
		payload.Body = base64.StdEncoding.EncodeToString(body)
		return asSource(f, func(ctx context.Context, c *client.Client, id string, _ []string) error {
			f.HintAtList("destinations", "source destination list "+args[0])
			sent, err := c.TestDestination(ctx, id, destination, payload)
			return f.Print(sent, err, func() error { return sayAccepted(f, sent) })
		})(cmd, args)
	})
	return cmd
}

func sendEmptyTest(f *cli.TenantFlags) cli.RunE {
	return asSource(f, func(ctx context.Context, c *client.Client, id string, _ []string) error {
		sent, err := c.TestSource(ctx, id)
		return f.Print(sent, err, func() error {
			if err := sayAccepted(f, sent); err != nil {
				return err
			}
			return f.Term.Say("this test does not verify the provider's secret or the source's options; send a real webhook to check them")
		})
	})
}

func sayAccepted(f *cli.TenantFlags, sent *types.TestEvent) error {
	show := f.WithTenant("syllecta events show " + sent.EventID)
	return f.Term.Say("the test event was accepted; see its attempts with: %s", show)
}

// readTestPayload reads the value of --file. It undoes the byte order mark or the UTF-16 of an editor, which no provider sends.
func readTestPayload(t *cli.Terminal, file string) ([]byte, error) {
	from := t.In
	if file != "-" {
		opened, err := os.Open(file)
		if err != nil {
			return nil, cli.UsageErrorf("--file: %w", err)
		}
		defer opened.Close()
		from = opened
	}
	body, err := input.Read(from, maxTestPayloadBytes)
	switch {
	case errors.Is(err, input.ErrTooLong):
		return nil, cli.UsageErrorf("--file: it is larger than 1 MiB")
	case err != nil:
		return nil, cli.UsageErrorf("--file: %w", err)
	case len(body) == 0:
		return nil, cli.UsageErrorf("--file: it is empty")
	}
	return body, nil
}
