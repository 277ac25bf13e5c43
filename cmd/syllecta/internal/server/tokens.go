package server

import (
	"log/slog"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
	"github.com/syllecta/syllecta/internal/input"
)

// ReadTokens gives the API the admin token and the operator token from their files.
func ReadTokens(s *settings.Node, log *slog.Logger) (err error) {
	if s.AdminTokenFile != "" {
		if s.API.AdminToken, err = cli.ReadAdminToken(s.AdminTokenFile); err != nil {
			return err
		}
		if _, err := input.Secret(s.API.AdminToken); err != nil {
			log.Warn("the quotes around the admin token count as part of it", "file", s.AdminTokenFile)
		}
	}
	if s.OperatorTokenFile != "" {
		if s.API.OperatorToken, err = cli.ReadSecret("operator token", s.OperatorTokenFile); err != nil {
			return err
		}
	}
	return nil
}
