package deploycmd

import (
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/rollout"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
	"github.com/syllecta/syllecta/internal/input"
)

func newClusterRotate(t *cli.Terminal) *cobra.Command {
	var dir clusterDir
	var finish bool
	secrets := slices.Sorted(maps.Keys(rollout.Secrets))
	cmd := &cobra.Command{
		Use:   "rotate SECRET",
		Short: "Rotate the CA, gossip key, key-encryption key or admin token",
		Long: `Rotate a secret on all machines in cluster.toml, over SSH and without restarting the nodes. SECRET
is ca, gossip-key, kek (the key-encryption key) or admin-token. All members must be running, with
the exceptions below. If the command is interrupted, run it again.

The admin token can be rotated while a machine is down. The command then exits with an error,
because that machine still accepts the old token. Run it again when the machine is back.

When you rotate the key-encryption key, the nodes keep the old keys, because earlier backups need
them. Use --finish to move the old keys to the file kek.retired in --dir.

Rotating the CA takes two steps. First, run "syllecta cluster rotate ca", and distribute the new
ca.pem to every client and load balancer. Then run it again with --finish, which issues node
certificates from the new CA and removes the old CA.

If ca.key is missing from --dir, you can rotate the CA even while the cluster is broken, unless you
supplied the CA yourself. Such a rotation skips machines that are down or have no data, and remains
unfinished until they are replaced, removed or back online. If expired certificates have stopped the
cluster, it performs both steps at once, and every client then needs the new ca.pem.`,
		Example: `  syllecta cluster rotate admin-token

  # Or begin to rotate the CA:
  syllecta cluster rotate ca

  # After every client and load balancer has the new ca.pem:
  syllecta cluster rotate ca --finish`,
		Args:      cobra.ExactArgs(1),
		ValidArgs: secrets,
	}
	addDirFlag(cmd, &dir)
	cmd.Flags().BoolVar(&finish, "finish", false, "complete the rotation by retiring the old CA or the old key-encryption keys")
	cmd.RunE = cli.Verb(func(cmd *cobra.Command, args []string) error {
		secret, known := input.Choice(args[0], secrets...)
		if !known {
			return cli.UsageErrorf("unknown secret %q; use %s", cli.Shorten(args[0]), settings.OneOf(secrets))
		}
		if finish && secret != "ca" && secret != "kek" {
			return cli.UsageErrorf("--finish applies only to ca and kek; the %s is rotated in a single step", secret)
		}
		if err := refuseConnectionFlags(cmd); err != nil {
			return err
		}
		filePath, err := dir.filePath()
		if err != nil {
			return err
		}
		defer dir.close()
		return rollout.Rotate(cmd.Context(), t, &dir, filePath, secret, finish)
	})
	return cmd
}
