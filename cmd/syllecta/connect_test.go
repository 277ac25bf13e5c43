package main

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

func TestOperatorTokenFile(t *testing.T) {
	const token = "operator-token-0123456789"
	file := clitest.WriteFile(t, token+"\n", 0o600)
	node := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/readyz" && r.Header.Get("Authorization") != "Bearer "+token {
			t.Errorf("%s came without the operator token", r.URL.Path)
		}
		w.Write([]byte("{}"))
	})
	byFlag := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_ADMIN_TOKEN": "admin-token-0123456789"}
	byVariable := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_OPERATOR_TOKEN_FILE": file}
	for _, verb := range []string{"doctor --json", "cluster status --json"} {
		if _, errText, code := program.Run(t, byFlag, append(strings.Fields(verb), "--operator-token-file", file)...); code != cli.ExitOK {
			t.Errorf("%s with the flag: %d %s", verb, code, errText)
		}
		if _, errText, code := program.Run(t, byVariable, strings.Fields(verb)...); code != cli.ExitOK {
			t.Errorf("%s with the variable: %d %s", verb, code, errText)
		}
	}
	for _, verb := range []string{"tenant list", "cluster promote n2", "key list --tenant shop"} {
		if _, errText, code := program.Run(t, byVariable, strings.Fields(verb)...); code != cli.ExitNotAuthorised || !strings.Contains(errText, "operator token works only with") {
			t.Errorf("%s: %d %s", verb, code, errText)
		}
	}
}

func TestUnreachableServer(t *testing.T) {
	t.Parallel()
	api := clitest.NewAdminAPI(t, nil)
	api.URL = "http://" + testcluster.FreeAddress(t)
	_, errText, code := program.Run(t, api.Env(), "tenant", "list")
	if code != cli.ExitUnreachable || !strings.HasPrefix(errText, "syllecta: cannot reach 127.0.0.1:") {
		t.Errorf("got exit code %d, %q", code, errText)
	}
}

func TestServerFlag(t *testing.T) {
	t.Parallel()
	api := clitest.NewAdminAPI(t, clitest.CannedAnswers)
	environ := map[string]string{"SYLLECTA_SERVER": "http://127.0.0.1:1", "SYLLECTA_ADMIN_TOKEN": clitest.Token}
	if _, errText, code := program.Run(t, environ, "tenant", "list", "--server", api.URL); code != cli.ExitOK {
		t.Errorf("the flag does not win over the environment: %s", errText)
	}
	if _, errText, code := program.Run(t, environ, "tenant", "create", "shop", "--server", "localhost:1, "+api.Listener.Addr().String()); code != cli.ExitOK {
		t.Errorf("two addresses without a scheme, the first one down: %s", errText)
	}
	for _, bad := range []string{"localhost", "ftp://h", "http://", "::"} {
		if _, _, code := program.Run(t, environ, "tenant", "list", "--server", bad); code != cli.ExitUsage {
			t.Errorf("%q: got exit code %d, want %d", bad, code, cli.ExitUsage)
		}
	}
}

func TestTokenSources(t *testing.T) {
	t.Parallel()
	file := clitest.WriteFile(t, "token-of-the-flag-file\n", 0o600)
	other := clitest.WriteFile(t, "token-of-the-env-file", 0o600)
	both := map[string]string{"SYLLECTA_ADMIN_TOKEN": clitest.Token, "SYLLECTA_ADMIN_TOKEN_FILE": other}
	named := map[string]string{"SYLLECTA_ADMIN_TOKEN_FILE": other}
	for name, c := range map[string]struct {
		env  map[string]string
		args []string
		want string
	}{
		"flag":                          {both, []string{"--admin-token-file", file}, "token-of-the-flag-file"},
		"environment":                   {both, nil, clitest.Token},
		"file named by the environment": {named, nil, "token-of-the-env-file"},
	} {
		api := clitest.NewAdminAPI(t, clitest.CannedAnswers)
		args := append([]string{"tenant", "list", "--server", api.URL}, c.args...)
		_, errText, code := program.Run(t, c.env, args...)
		clitest.CheckExit(t, name, code, cli.ExitOK, errText)
		assert.SliceEqual(t, name+": tokens", api.Tokens, []string{"Bearer " + c.want})
	}
	if _, _, code := program.Run(t, nil, "tenant", "list"); code != cli.ExitNotAuthorised {
		t.Errorf("no token: got exit code %d, want %d", code, cli.ExitNotAuthorised)
	}
}

// An unknown token and a token that a proxy has removed have the same code. The details are those that every release sends.
func TestOnlyAnUnknownTokenIsBlamed(t *testing.T) {
	t.Parallel()
	for detail, want := range map[string]string{
		"the cluster does not know this admin token":      "the cluster does not know the admin token in SYLLECTA_ADMIN_TOKEN",
		"send the admin token as Authorization: Bearer …": "send the admin token as Authorization",
	} {
		node := clitest.NewNode(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprintf(w, `{"status":403,"code":"invalid_api_key","detail":%q}`, detail)
		})
		environ := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_ADMIN_TOKEN": clitest.Token}
		_, errText, code := program.Run(t, environ, "tenant", "list")
		if code != cli.ExitNotAuthorised || !strings.Contains(errText, want) {
			t.Errorf("%s: got exit code %d and %q, want %d and %q", detail, code, errText, cli.ExitNotAuthorised, want)
		}
	}
}
