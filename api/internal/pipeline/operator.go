package pipeline

import (
	"crypto/subtle"
	"encoding/hex"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/internal/signin"
)

// The operator token opens the routes that are marked with Route.Operator, and no others.

func refuseOperator(rt *RouteInfo) *problem.Problem {
	needed := "the admin token"
	if rt.Role == RoleTenant {
		needed = "an API key"
	}
	return problem.Forbidden.New("this needs %s: the operator token only serves doctor, cluster status and the Cluster page; "+
		"nothing was changed", needed)
}

// OperatorID stands for the operator token in a session's cookie, so that a new token ends the sessions of the old one. It is ""
// if the node has no such token.
func (s *Server) OperatorID() string {
	operator := s.tokens.Load().operator
	if !operator.set {
		return ""
	}
	return hex.EncodeToString(s.BackofficeKey("operator " + string(operator.hash[:])))
}

// admitOperator makes a person who signed in with the operator token the principal.
func (x *exchange) admitOperator(by *signin.Caller) *problem.Problem {
	if id := x.s.OperatorID(); id == "" || subtle.ConstantTimeCompare([]byte(id), []byte(by.Key)) != 1 {
		return problem.InvalidAPIKey.New("the session has ended; sign in again")
	}
	x.principal = principal{role: RoleOperator}
	return nil
}
