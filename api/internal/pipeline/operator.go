package pipeline

import (
	"crypto/subtle"
	"encoding/hex"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/internal/signin"
)

// refuseOperator returns the problem for a request that uses the operator token on a route that is not marked with
// Route.Operator.
func refuseOperator(rt *RouteInfo) *problem.Problem {
	needed := "the admin token"
	if rt.Role == RoleTenant {
		needed = "an API key"
	}
	return problem.Forbidden.New("this request requires %s: the operator token works only for doctor, cluster status "+
		"and the Cluster page; nothing was changed", needed)
}

// OperatorID returns the value that represents the operator token in a session's cookie. The value depends on the token, so
// replacing the token ends the sessions that were opened with it. OperatorID returns "" if the node has no operator token.
func (s *Server) OperatorID() string {
	operator := s.tokens.Load().operator
	if !operator.set {
		return ""
	}
	return hex.EncodeToString(s.BackofficeKey("operator " + string(operator.hash[:])))
}

// admitOperator authenticates the request of a person who signed in with the operator token, and gives the request the
// operator's role.
func (x *exchange) admitOperator(by *signin.Caller) *problem.Problem {
	if id := x.s.OperatorID(); id == "" || subtle.ConstantTimeCompare([]byte(id), []byte(by.Key)) != 1 {
		return problem.InvalidAPIKey.New("the session has ended; sign in again")
	}
	x.principal = principal{role: RoleOperator}
	return nil
}
