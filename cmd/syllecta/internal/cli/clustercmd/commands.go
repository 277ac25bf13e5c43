// Package clustercmd has the commands that watch a running cluster and change its members: cluster, doctor and ready.
package clustercmd

import (
	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

// Commands returns the commands of this group. belowCluster are commands of other groups that stand below `cluster`.
func Commands(t *cli.Terminal, belowCluster ...*cobra.Command) []*cobra.Command {
	cluster := newCluster(t)
	cluster.AddCommand(belowCluster...)
	return []*cobra.Command{cluster, newDoctor(t), newReady(t)}
}
