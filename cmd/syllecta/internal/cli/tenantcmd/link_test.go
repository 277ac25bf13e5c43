package tenantcmd

import (
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestLinkListAndRevoke(t *testing.T) {
	t.Parallel()
	api := clitest.NewAdminAPI(t, map[string]string{
		"GET /v1/sign-in-links":          `{"links":[{"id":"lnk_1","tenant":"shop","name":"anna","scopes":["events:read"],"used":true,"expiresAt":"2026-12-17T12:05:00.000Z"}]}`,
		"DELETE /v1/sign-in-links/lnk_1": `{"ok":true}`,
		"DELETE /v1/sign-in-links/lnk_2": `{"ok":true}`,
	})
	out, errText, code := program.Run(t, api.Env(), "link", "list")
	if !strings.Contains(strings.Join(strings.Fields(out), " "), "lnk_1 shop anna events:read signed in") || code != cli.ExitOK {
		t.Errorf("got %q, %q and %d", out, errText, code)
	}
	out, errText, code = program.Run(t, api.Env(), "link", "revoke", "lnk_1")
	assert.Equal(t, "exit code", code, cli.ExitOK)
	assert.Equal(t, "stdout", out, "revoked lnk_1\n")
	assert.Equal(t, "stderr", errText, "")
	if !slices.ContainsFunc(api.Requests, func(r string) bool { return strings.HasPrefix(r, "DELETE /v1/sign-in-links/lnk_1") }) {
		t.Errorf("sent %q", api.Requests)
	}
	if _, errText, _ := program.Run(t, api.Env(), "link", "revoke", "lnk_2"); !strings.Contains(errText, "no active link had this ID") {
		t.Errorf("an unknown id: %q", errText)
	}
	if _, errText, code := program.Run(t, api.Env(), "link", "revoke", "https://shop.example/backoffice/in/x"); code != cli.ExitUsage || strings.Contains(errText, "/in/x") {
		t.Errorf("a URL: %q and %d", errText, code)
	}
}
