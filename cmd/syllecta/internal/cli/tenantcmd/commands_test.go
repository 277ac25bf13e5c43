package tenantcmd

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

var program = clitest.ProgramOf(func(t *cli.Terminal) []*cobra.Command { return Commands(t, Generators{}) })

func TestMain(m *testing.M) {
	testcluster.CleanEnvironment()
	m.Run()
}

func TestVerbs(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		args    []string
		request string
		want    string
	}{
		{[]string{"tenant", "create", "shop", "--name", "The Shop", "--monthly-claims", "1000"},
			`POST /v1/admin/tenants {"slug":"shop","name":"The Shop","monthlyClaims":1000}`, `
ID     SLUG  NAME      PLAN     STATUS  CLAIMS PER MONTH  PAYLOADS       CREATED
ten_1  shop  The Shop  starter  active  1000              metadata_only  2026-11-23T10:00:00.000Z
`},
		{[]string{"tenant", "create", "shop", "--json"}, `POST /v1/admin/tenants {"slug":"shop"}`, `
` + clitest.ShopTenant + `
`},
		{[]string{"tenant", "list"}, `GET /v1/admin/tenants`, `
ID     SLUG  NAME      PLAN       STATUS     CLAIMS PER MONTH  PAYLOADS          CREATED
ten_1  shop  The Shop  starter    active     1000              metadata_only     2026-11-23T10:00:00.000Z
ten_2  demo            unlimited  suspended  no limit          redacted_payload  2026-11-23T11:00:00.000Z
`},
		{[]string{"tenant", "list", "--json"}, `GET /v1/admin/tenants`, `
{"tenants":[` + clitest.ShopTenant + `,` + clitest.DemoTenant + `]}
`},
		{[]string{"key", "create", "--tenant", "shop", "--name", "checkout"},
			`POST /v1/admin/tenants/shop/keys {"name":"checkout"}`, `
ID     NAME      ENDS IN  SCOPES                      CREATED                   EXPIRES                   LAST USED  REVOKED
key_1  checkout  x7Qz     records:read records:write  2026-11-23T10:00:00.000Z  2027-01-01T00:00:00.000Z

API key, shown only once: ck_secret
`},
		{[]string{"key", "create", "--tenant", "shop", "--json"}, `POST /v1/admin/tenants/shop/keys {}`, `
` + clitest.KeyOneMade + `
`},
		{[]string{"key", "list", "--tenant", "shop"}, `GET /v1/admin/tenants/shop/keys`, `
ID     NAME      ENDS IN  SCOPES                      CREATED                   EXPIRES                   LAST USED                 REVOKED
key_1  checkout  x7Qz     records:read records:write  2026-11-23T10:00:00.000Z  2027-01-01T00:00:00.000Z  2026-11-24T10:00:00.000Z
key_2            9aBc     all                         2026-11-23T10:05:00.000Z                                                      2026-11-23T11:00:00.000Z
`},
		{[]string{"key", "list", "--tenant", "empty", "--json"}, `GET /v1/admin/tenants/empty/keys`, `
{"keys":[]}
`},
		{[]string{"key", "revoke", "--tenant", "shop", "key_2"}, `DELETE /v1/admin/tenants/shop/keys/key_2`, `
ID     NAME  ENDS IN  SCOPES  CREATED                   EXPIRES  LAST USED  REVOKED
key_2        9aBc     all     2026-11-23T10:05:00.000Z                      2026-11-23T11:00:00.000Z
`},
		{[]string{"key", "revoke", "--tenant", "a/b", "k?x", "--json"}, `DELETE /v1/admin/tenants/a%2Fb/keys/k%3Fx`, `
` + clitest.KeyTwo + `
`},
		{[]string{"key", "list", "--tenant", "\x1b[31mred\x1b"}, `GET /v1/admin/tenants/%1B%5B31mred%1B/keys`, `
ID        NAME  ENDS IN  SCOPES  CREATED  EXPIRES  LAST USED  REVOKED
` + "\uFFFD[31mred  a\uFFFDb" + `
`},
	} {
		t.Run(strings.Join(c.args, " "), func(t *testing.T) {
			t.Parallel()
			api := clitest.NewAdminAPI(t, clitest.CannedAnswers)
			out, errText, code := program.Run(t, api.Env(), c.args...)
			assert.Equal(t, "exit code", code, cli.ExitOK)
			assert.Equal(t, "stdout", out, strings.TrimPrefix(c.want, "\n"))
			assert.Equal(t, "stderr", errText, "")
			if len(api.Requests) != 1 || api.Requests[0] != c.request {
				t.Errorf("got requests %q, want %q", api.Requests, c.request)
			}
			if len(api.Tokens) != 1 || api.Tokens[0] != "Bearer "+clitest.Token {
				t.Errorf("got tokens %q", api.Tokens)
			}
		})
	}
}

func TestVerbFailures(t *testing.T) {
	t.Parallel()
	api := clitest.NewAdminAPI(t, clitest.CannedAnswers)
	for slug, want := range map[string]struct {
		code    int
		message string
	}{
		"absent":    {cli.ExitNotFound, "syllecta: no such thing (not_found); list the API keys with: syllecta key list --tenant absent\n"},
		"full":      {cli.ExitQuota, "syllecta: full (limit_reached)\n"},
		"forbidden": {cli.ExitNotAuthorised, "syllecta: no (forbidden)\n"},
		"taken":     {cli.ExitConflict, "syllecta: Conflict (conflict)\n"},
		"bad":       {cli.ExitUsage, "syllecta: Bad (invalid_field)\n"},
		"broken":    {cli.ExitFailure, "syllecta: Broken (internal)\n"},
	} {
		out, errText, code := program.Run(t, api.Env(), "key", "list", "--tenant", slug)
		assert.Equal(t, slug+": exit code", code, want.code)
		assert.Equal(t, slug+": stdout", out, "")
		assert.Equal(t, slug+": stderr", errText, want.message)
	}
}
