// Package backupcmd implements `syllecta snapshot`, which saves, lists, inspects and restores backups.
package backupcmd

import (
	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

// Commands returns the commands of this group.
func Commands(t *cli.Terminal) []*cobra.Command {
	return []*cobra.Command{newSnapshot(t)}
}
