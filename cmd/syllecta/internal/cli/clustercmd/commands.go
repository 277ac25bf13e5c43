// Package clustercmd has the commands `cluster`, `doctor` and `ready`, which watch a running cluster and change its members.
package clustercmd

import (
	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

// Commands returns the commands of this group. The first is `cluster`.
func Commands(t *cli.Terminal) []*cobra.Command {
	return []*cobra.Command{newCluster(t), newDoctor(t), newReady(t)}
}
