// Package gatewaycmd has the commands for webhooks: source, with its destinations and secrets, and events.
package gatewaycmd

import (
	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

// Commands returns the commands of this group.
func Commands(t *cli.Terminal) []*cobra.Command {
	return []*cobra.Command{newSource(t), newEvents(t)}
}
