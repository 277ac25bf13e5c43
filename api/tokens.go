package api

import (
	"errors"
	"fmt"
	"strings"
)

// SetTokens replaces Config.AdminToken and Config.OperatorToken while the server runs. After an error, the old tokens stay
// in use. A new admin token ends all sessions and sign-in links of the Backoffice. A new operator token ends the sessions
// that were opened with the old operator token. SetTokens is safe for concurrent use.
func (s *Server) SetTokens(admin, operator string) error {
	if err := CheckTokens(admin, operator); err != nil {
		return err
	}
	// The function New has turned the Backoffice on or off, depending on whether there was an admin token. That cannot
	// change later.
	if (admin != "") != s.pipeline.HasAdminToken() {
		return errors.New("enabling or disabling the admin API requires a restart")
	}
	s.pipeline.SetTokens(admin, operator)
	return nil
}

// CheckTokens returns an error unless a server accepts these as Config.AdminToken and Config.OperatorToken. The error contains no token.
func CheckTokens(admin, operator string) error {
	errs := []error{checkToken("admin token", admin), checkToken("operator token", operator)}
	switch {
	case operator == "":
	case admin == "":
		errs = append(errs, errors.New("the operator token requires an admin token, because the admin API is disabled without one"))
	case operator == admin:
		errs = append(errs, errors.New("the operator token is the same as the admin token; generate a different one"))
	}
	return errors.Join(errs...)
}

func checkToken(what, token string) error {
	var errs []error
	if token != "" && len(token) < MinAdminTokenBytes {
		errs = append(errs, fmt.Errorf("the %s is shorter than %d bytes", what, MinAdminTokenBytes))
	}
	if strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r == ',' || r > '~' }) {
		errs = append(errs, fmt.Errorf("the %s contains characters that are not allowed in a bearer token", what))
	}
	return errors.Join(errs...)
}
