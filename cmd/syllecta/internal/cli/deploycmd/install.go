package deploycmd

import (
	"context"
	"errors"
	"os"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
)

func newInstall(t *cli.Terminal) *cobra.Command {
	var survey bool
	cmd := &cobra.Command{
		Use:   "install BUNDLE",
		Short: "Set up this machine as a node from a bundle",
		Long: `Set up this machine as a node, using a bundle from "syllecta cluster bundle". Install the package
first, and run this command as root. Specify "-" as BUNDLE to read from standard input.

The command validates the bundle, writes its files to /etc/syllecta, starts the service, and enables
it at boot. It does not wait for the other nodes. To wait for them, run "syllecta ready --wait 2m".

Existing settings and secrets are never changed. On a node that is already set up, the command only
adds missing files and replaces older certificates, without restarting the node.`,
		Example: `  syllecta install node1.tar
  syllecta install --json - < node1.tar`,
		Args: func(cmd *cobra.Command, args []string) error {
			if survey {
				return nil
			}
			return cobra.ExactArgs(1)(cmd, args)
		},
	}
	cmd.Flags().BoolVar(&survey, "survey", false, "describe this machine to \"cluster up\", and change nothing")
	cmd.Flags().Lookup("survey").Hidden = true
	t.AddJSON(cmd.Flags())
	cmd.RunE = cli.Verb(func(cmd *cobra.Command, args []string) error {
		if survey {
			return machine.Survey(cmd.Context(), t.In, t.Out)
		}
		return installBundle(cmd.Context(), t, args[0])
	})
	return cmd
}

// installBundle installs the bundle at path, and prints the result. The path "-" stands for standard input.
func installBundle(ctx context.Context, t *cli.Terminal, path string) error {
	in := t.In
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		defer file.Close()
		in = file
	}
	bundle, err := machine.ReadBundle(in)
	if err != nil {
		return cli.UsageErrorf("%s is not a valid bundle from \"syllecta cluster bundle\": %w", path, err)
	}

	if os.Geteuid() != 0 {
		return cli.Fail(cli.ExitNotAuthorised, errors.New("only root can install a node; use sudo"))
	}
	node, err := machine.Install(ctx, bundle)
	if err != nil {
		return err
	}

	return t.Print(node, func() error {
		for _, file := range node.Kept {
			t.Note(file + " differs from the file in the bundle, and was left unchanged")
		}
		outcome := "Nothing was changed for"
		if node.Changed {
			outcome = "Installed"
		}
		return t.Say("%s %s at %s: %s", outcome, node.NodeID, node.URL, node.Status)
	})
}
