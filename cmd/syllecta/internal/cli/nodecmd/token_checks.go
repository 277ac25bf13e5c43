package nodecmd

import (
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

// tokenChecks returns functions that read the tokens as the node's next start will.
func tokenChecks(s *settings.Node) (checks []func() error) {
	for _, token := range []struct{ what, path string }{{"admin token", s.AdminTokenFile}, {"operator token", s.OperatorTokenFile}} {
		if token.path != "" {
			checks = append(checks, func() error {
				_, err := cli.ReadSecret(token.what, token.path)
				return err
			})
		}
	}
	return checks
}
