// Package deploycmd has the commands that deploy a cluster:
//   - `cluster up`, and the commands `cluster bundle` and `install`, which each do one half of its work
//   - `cluster rotate`, which replaces a secret
//   - `tls`, for certificates
//   - `kek`, for the keys that encrypt webhooks
//   - `generate`, for systemd units, manifests and manual pages
//
// The tests of `generate` are in cmd/syllecta, because that package embeds the files that `generate` prints.
package deploycmd

import (
	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

// Commands returns the commands of this group.
func Commands(t *cli.Terminal, r Release) []*cobra.Command {
	return []*cobra.Command{newInstall(t), newTLS(t), newKEK(t), newGenerate(t, r)}
}

// Release is what `generate` needs to know about the program.
type Release struct {
	Version string
	// NewRoot returns a new tree of all commands, which `generate man` may modify.
	NewRoot func(*cli.Terminal) *cobra.Command

	// The other fields have the content of files in cmd/syllecta/packaging.
	Unit                            string
	Compose, Kubernetes, RecoverPod string
	Alerts, Dashboard               string
}
