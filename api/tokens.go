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
		return errors.New("only a new server can turn the admin API on or off")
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
		errs = append(errs, errors.New("the operator token needs an admin token beside it, without which the admin API is off"))
	case operator == admin:
		errs = append(errs, errors.New("the operator token is the same as the admin token; make another one"))
	}
	return errors.Join(errs...)
}

func checkToken(what, token string) error {
	var errs []error
	if token != "" && len(token) < MinAdminTokenBytes {
		errs = append(errs, fmt.Errorf("the %s is shorter than %d bytes", what, MinAdminTokenBytes))
	}
	if strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r == ',' || r > '~' }) {
		errs = append(errs, fmt.Errorf("the %s has characters that cannot be sent after Bearer", what))
	}
	return errors.Join(errs...)
}
