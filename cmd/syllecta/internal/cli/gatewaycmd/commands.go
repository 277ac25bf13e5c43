// Package gatewaycmd has the two commands for webhooks. `syllecta source` manages sources with their destinations and
// secrets, and `syllecta events` manages events.
package gatewaycmd

import (
	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

// Commands returns the commands of this group.
func Commands(t *cli.Terminal) []*cobra.Command {
	return []*cobra.Command{newSource(t), newEvents(t)}
}
