// Package tenantcmd has the commands that administer tenants: tenant, plan, key, usage, audit, backoffice, link and apply.
package tenantcmd

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

// Commands returns the commands of this group.
func Commands(t *cli.Terminal, generate Generators) []*cobra.Command {
	return []*cobra.Command{
		newTenant(t), newPlan(t), newKey(t, generate), newUsage(t), newAudit(t), newBackoffice(t), newLink(t), newApply(t),
	}
}

// Generators make the secrets that `key generate` prints. The server defines the formats of those secrets. The caller passes
// the functions in, so that this package and its tests need not link the server.
type Generators struct {
	APIKey        func(random io.Reader) (secret, hint string)
	SigningSecret func() string
}
