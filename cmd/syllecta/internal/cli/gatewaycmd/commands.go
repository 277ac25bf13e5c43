// Package gatewaycmd has the commands for webhooks. `syllecta source` manages sources with their destinations and secrets,
// `syllecta events` manages events, and `syllecta listen` delivers them to a service that the cluster cannot reach.
package gatewaycmd

import (
	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

// Commands returns the commands of this group.
func Commands(t *cli.Terminal) []*cobra.Command {
	return []*cobra.Command{newSource(t), newEvents(t), newListen(t)}
}
