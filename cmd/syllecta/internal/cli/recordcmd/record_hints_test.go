package recordcmd

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
)

// TestAPIKeyReplacesAMissingTenant runs with both credentials in the environment, as after the exports of `syllecta dev`.
func TestAPIKeyReplacesAMissingTenant(t *testing.T) {
	t.Parallel()
	tokenFile := clitest.WriteFile(t, clitest.Token, 0o600)
	for flags, want := range map[string][]string{
		"":                                {"Bearer " + clitest.APIKey},
		"--tenant shop":                   {"Bearer " + clitest.Token},
		"--admin-token-file " + tokenFile: nil, // a flag that asks for the admin token still needs --tenant
	} {
		api := clitest.NewAdminAPI(t, nil)
		env := api.Env()
		env["SYLLECTA_API_KEY"] = clitest.APIKey
		program.Run(t, env, strings.Fields("record show orders order-1 "+flags)...)
		if !slices.Equal(api.Tokens, want) {
			t.Errorf("%q: got tokens %q, want %q", flags, api.Tokens, want)
		}
	}
}

func TestRejectedAPIKeyPointsToTheTenantFlag(t *testing.T) {
	t.Parallel()
	node := clitest.NewNode(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
		io.WriteString(w, `{"status":403,"code":"forbidden","detail":"no such permission"}`)
	})
	env := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_ADMIN_TOKEN": clitest.Token, "SYLLECTA_API_KEY": clitest.APIKey}
	_, errText, _ := program.Run(t, env, "record", "show", "orders", "order-1")
	if want := "the command used SYLLECTA_API_KEY; add --tenant to use the admin token"; !strings.Contains(errText, want) {
		t.Errorf("stderr = %q, want it to contain %q", errText, want)
	}
}

func TestEmptyListSaysWhatWasSearched(t *testing.T) {
	t.Parallel()
	node := clitest.NewNode(t, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"records":[]}`) })
	env := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_ADMIN_TOKEN": clitest.Token}
	for flags, want := range map[string]string{
		"--scope orders": "note: only lapsed locks were searched, and none was found; to include active locks and saved results, " +
			"run: syllecta record list --state any --scope orders --tenant shop\n",
		"--state lapsed": "",
		"--json":         "",
	} {
		_, errText, _ := program.Run(t, env, strings.Fields("record list --tenant shop "+flags)...)
		if errText != want {
			t.Errorf("%s: stderr = %q, want %q", flags, errText, want)
		}
	}
}

// TestIgnoredNamesAreReportedOnce uses `record find`, because it sends several requests.
func TestIgnoredNamesAreReportedOnce(t *testing.T) {
	t.Parallel()
	node := clitest.NewNode(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Syllecta-Ignored", `"?scope", "options.note", more`)
		io.WriteString(w, `{"records":[{"scope":"s","key":"k"}]}`)
	})
	env := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_API_KEY": clitest.APIKey}
	out, errText, code := program.Run(t, env, "record", "find", "k", "--json")
	if code != cli.ExitOK {
		t.Errorf("exit code = %d, want 0", code)
	}
	if strings.Contains(out, "warning") {
		t.Errorf("stdout has a warning: %s", out)
	}
	for text, want := range map[string]int{"warning:": 2, `parameter "scope"`: 1, `field "options.note"`: 1} {
		if got := strings.Count(errText, text); got != want {
			t.Errorf("stderr has %s %d times, want %d:\n%s", text, got, want, errText)
		}
	}
}

// An operator who forgets --tenant must learn whose records a command is about to delete.
func TestFallbackToTheAPIKeyIsAnnounced(t *testing.T) {
	t.Parallel()
	node := clitest.NewNode(t, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{}`) })
	for _, c := range []struct {
		adminToken, flags string
		want              bool
	}{{clitest.Token, "", true}, {clitest.Token, "--tenant shop", false}, {"", "", false}} {
		env := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_ADMIN_TOKEN": c.adminToken, "SYLLECTA_API_KEY": clitest.APIKey}
		_, errText, _ := program.Run(t, env, strings.Fields("record erase orders --all "+c.flags)...)
		if got := strings.HasPrefix(errText, "note: using the tenant of SYLLECTA_API_KEY"); got != c.want {
			t.Errorf("%+v: stderr = %q", c, errText)
		}
	}
}
