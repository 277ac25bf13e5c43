// Package recordcmd has the commands that work with records: `record`, `once`, `proxy` and `bench`. It imports no package of
// the webhook gateway.
package recordcmd

import (
	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

// Commands returns the commands of this group.
func Commands(t *cli.Terminal) []*cobra.Command {
	return []*cobra.Command{newRecord(t), newOnce(t), newProxy(t), newBench(t)}
}
