package api_test

import (
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
)

func TestNewTokensEndTheSessionsOfTheOldOnes(t *testing.T) {
	t.Parallel()
	const oldOperator, newOperator, newAdmin = "the-old-operator-token", "the-new-operator-token", "the-new-admin-token"
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, func(c *api.Config) { c.OperatorToken = oldOperator })
	admin := apitest.SignedIn(t, s, fakenode.AdminToken)
	operator := apitest.SignedIn(t, s, oldOperator)
	_, link := apitest.NewLink(t, s, apitest.AdminLinks, apitest.AsAdmin, "")

	if err := s.SetTokens(fakenode.AdminToken, newOperator); err != nil {
		t.Fatal(err)
	}
	operator.Want(operator.Send("GET", "/backoffice/cluster", nil), 403, "Sign in")
	admin.Want(admin.Send("GET", "/backoffice/cluster", nil), 200)
	invited := &apitest.Browser{T: t, Server: s}
	invited.Want(invited.Send("GET", link, nil), 200)

	if err := s.SetTokens(newAdmin, newOperator); err != nil {
		t.Fatal(err)
	}
	admin.Want(admin.Send("GET", "/backoffice/cluster", nil), 403, "Sign in")
	invited.Want(invited.Send("GET", link, nil), 410)
	for _, token := range []string{fakenode.AdminToken, oldOperator} {
		apitest.WantProblem(t, apitest.Call(t, s, "GET", "/v1/admin/status", "", "Authorization: Bearer "+token), problem.InvalidAPIKey)
	}
	for _, token := range []string{newAdmin, newOperator} {
		b := apitest.SignedIn(t, s, token)
		b.Want(b.Send("GET", "/backoffice/cluster", nil), 200)
	}
}

func TestRefusedTokensLeaveTheOldOnes(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	for _, c := range []struct{ admin, operator, want string }{
		{"short", "", "shorter than"},
		{"one-token-for-both", "one-token-for-both", "the same as"},
		{"", "", "requires a restart"},
	} {
		if err := s.SetTokens(c.admin, c.operator); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q and %q: got %v, want %q", c.admin, c.operator, err, c.want)
		}
		if w := apitest.Call(t, s, "GET", "/v1/admin/status", "", apitest.AsAdmin); w.Code != 200 {
			t.Errorf("after %q and %q, the old token gets %d, want 200", c.admin, c.operator, w.Code)
		}
	}
}
