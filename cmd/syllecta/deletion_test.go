package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestDeletionVerbs(t *testing.T) {
	t.Parallel()
	const tenants = "/v1/admin/tenants/"
	deletion := func(of, status string) string {
		return `{"id":"del_1","tenant":"ten_1","of":"` + of + `","status":"` + status + `","records":2,"locks":1,"events":3,"keptLocks":1}`
	}
	answers := map[string]string{
		"GET " + tenants + "shop":             clitest.FullJSON[types.Tenant](`{"id":"ten_1","slug":"shop","status":"suspended","payloadPolicy":"metadata_only"}`),
		"GET " + tenants + "live":             clitest.FullJSON[types.Tenant](`{"id":"ten_2","slug":"live","status":"active","payloadPolicy":"metadata_only"}`),
		"GET " + tenants + "going":            clitest.Problem(404, "unknown_tenant"),
		"DELETE " + tenants + "ten_1":         deletion("tenant", "running"),
		"DELETE " + tenants + "going":         deletion("tenant", "running"),
		"GET /v1/deletions/del_1":             deletion("tenant", "done"),
		"POST " + tenants + "shop/deletions":  deletion("records", "done"),
		"POST " + tenants + "lost/deletions":  strings.Replace(deletion("records", "running"), "del_1", "del_2", 1),
		"POST " + tenants + "trial/deletions": `{"tenant":"ten_1","of":"records","status":"planned","records":2,"locks":0,"events":0,"keptLocks":0,"examples":["a1","a2"]}`,
	}
	for _, c := range []struct {
		args, words string
		requests    int
		code        int
	}{
		{"tenant delete shop --yes", "deleted tenant shop, including 2 results, 1 lock and 3 events", 3, cli.ExitOK},
		{"tenant delete going", "deleted tenant going,", 3, cli.ExitOK},
		{"tenant delete shop", "add --yes", 1, cli.ExitUsage},
		{"tenant delete live --yes", "first run: syllecta tenant suspend live", 1, cli.ExitConflict},
		{"record erase s --prefix a --tenant shop --yes", "deleted 2 results and 1 lapsed lock\nnot deleted: 1 active lock", 1, cli.ExitOK},
		{"record erase s --prefix a --tenant trial --dry-run", "would delete 2 results and 0 lapsed locks, such as:\n  a1\n  a2\n", 1, cli.ExitOK},
		{"record erase s --prefix a --tenant lost --yes", "GET /v1/deletions/del_2 shows the progress; " +
			"if the deletion has finished, running the command again starts a new one, which also deletes results saved in the meantime", 2, cli.ExitNotFound},
		{"record erase --help", "also removes the results saved since", 0, cli.ExitOK},
		{"record erase s --all --tenant trial", "add --yes", 1, cli.ExitUsage},
		{"record erase s --prefix= --tenant shop --yes", "either a non-empty --prefix", 0, cli.ExitUsage},
		{"record erase s --prefix a --all --tenant shop --yes", "either a non-empty --prefix", 0, cli.ExitUsage},
	} {
		api := clitest.NewAdminAPI(t, answers)
		out, errText, code := program.Run(t, api.Env(), strings.Fields(c.args)...)
		clitest.CheckExit(t, c.args, code, c.code, out+errText)
		assert.Contains(t, c.args+": output", out+errText, c.words)
		assert.Equal(t, fmt.Sprintf("%s: number of requests in %q", c.args, api.Requests), len(api.Requests), c.requests)
	}
}
