package tenantcmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

func TestBackofficeLink(t *testing.T) {
	t.Parallel()
	const made = `{"id":"lnk_1","url":"https://shop.example/backoffice/in/x","expiresAt":"2026-12-17T12:05:00.000Z"}`
	api := clitest.NewAdminAPI(t, map[string]string{"POST /v1/admin/sign-in-links": made, "POST /v1/sign-in-links": made})
	out, errText, code := program.Run(t, api.Env(), "backoffice", "--tenant", "shop", "--scope", "events:read", "--name", "anna")
	assert.Equal(t, "exit code", code, 0)
	assert.Equal(t, "stdout", out, "https://shop.example/backoffice/in/x\n")
	assert.Equal(t, "stderr", errText, "")
	if want := `POST /v1/admin/sign-in-links {"tenant":"shop","scopes":["events:read"],"name":"anna"}`; api.Requests[0] != want {
		t.Errorf("sent %s, want %s", api.Requests[0], want)
	}
	environ := map[string]string{"SYLLECTA_SERVER": api.URL, "SYLLECTA_API_KEY": "ck_0123456789abcdef"}
	if _, errText, code := program.Run(t, environ, "backoffice"); code != 0 || api.Requests[1] != "POST /v1/sign-in-links {}" {
		t.Errorf("%d %s, sent %v", code, errText, api.Requests)
	}
	for _, scope := range []string{"", "events"} {
		if _, _, code := program.Run(t, api.Env(), "backoffice", "--scope", scope); code != int(cli.ExitUsage) {
			t.Errorf("--scope %q: exit code %d", scope, code)
		}
	}
}

func TestBackofficeOpens(t *testing.T) {
	testcluster.Need(t, "cp")
	dir := t.TempDir()
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	t.Setenv("XDG_CACHE_HOME", dir)
	browser := filepath.Join(dir, "xdg-open")
	if err := os.WriteFile(browser, []byte("#!/bin/sh\n"+`cp "$1" "$0.page"`), 0o700); err != nil {
		t.Fatal(err)
	}
	api := clitest.NewAdminAPI(t, map[string]string{"POST /v1/admin/sign-in-links": `{"url":"https://shop.example/in/x"}`})
	_, errText, _ := program.Run(t, api.Env(), "backoffice", "--open")
	if page, err := os.ReadFile(browser + ".page"); !strings.Contains(string(page), "url=https://shop.example/in/x") {
		t.Errorf("the browser got %q: %v %s", page, err, errText)
	}
}
