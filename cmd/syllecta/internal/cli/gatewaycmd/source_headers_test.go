package gatewaycmd

import (
	"bytes"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestHeaderFlags(t *testing.T) {
	t.Parallel()
	const update = "source update src_1 --header-file - "
	file := clitest.WriteFile(t, "\ufeff# the shop\r\nA: canary\r\n\r\nB:x: y\r\n", 0o600)
	answer := strings.TrimSuffix(stripeSource, "}") + `,"headerNames":["A","B"],"clearedHeaders":["Old"],"timeoutSeconds":60}`
	for _, c := range []struct{ args, in, sends, says string }{
		{"source update src_1 --header-file " + file, "", `{"headers":{"A":"canary","B":"x: y"}}`, "A, B\ntimeout"},
		{update + "--header B:1,2 --timeout 1m", "A: canary\n", `{"headers":{"A":"canary","B":"1,2"},"timeoutSeconds":60}`, "1 min"},
		{"source update src_1 --no-headers --timeout 0", "", `{"headers":{},"timeoutSeconds":0}`, ""},
		{"source update src_1 --callback-url https://x --json", "", `{"callbackUrl":"https://x"}`, "headers were removed: Old"},
		{"source destination update src_1 b --header-file - --timeout 1m", "A: canary", `{"headers":{"A":"canary"},"timeoutSeconds":60}`, "removed: Old"},
		{update, "", "", "it is empty"},
		{update, "A: 1\ncanary", "", "--header-file: line 2 must be"},
		{update, "A: 1\nA: canary", "", "line 2 repeats"},
		{update + "--header A:1", "A: canary", "", "set the same header"},
		{update + "--no-headers", "A: canary", "", "cannot be used with"},
		{"source create stripe --header-file - --secret-file -", "A: canary", "", "cannot both read"},
		{"source update src_1 --header-file " + clitest.WriteFile(t, "A: canary", 0o644), "", "", "can be read by others"},
		{"source update src_1 --timeout 6m", "", "", "--timeout: invalid value 6m0s"},
	} {
		const patch = "PATCH " + shopSources + "/src_1"
		api := clitest.NewAdminAPI(t, map[string]string{patch: answer, patch + "/destinations/b": answer})
		environ := api.Env()
		var out bytes.Buffer
		code := program.RunAt(&cli.Terminal{In: strings.NewReader(c.in), Out: &out, Err: &out, Env: func(name string) string { return environ[name] }},
			strings.Fields(c.args+" --tenant shop"))
		wantCode := cli.ExitOK
		if c.sends == "" {
			wantCode = cli.ExitUsage
		}
		_, sent, _ := strings.Cut(strings.TrimPrefix(strings.Join(api.Requests, "\n"), patch), " ")
		sent = strings.Replace(sent, `"B":"x: y","A":"canary"`, `"A":"canary","B":"x: y"`, 1) // the order of a map
		sent = strings.Replace(sent, `"B":"1,2","A":"canary"`, `"A":"canary","B":"1,2"`, 1)
		clitest.CheckExit(t, c.args, code, wantCode, out.String())
		assert.Equal(t, c.args+": sent", sent, c.sends)
		assert.Contains(t, c.args+": output", out.String(), c.says)
		assert.Lacks(t, c.args+": output", out.String(), "canary")
	}
}
