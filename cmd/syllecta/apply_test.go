package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestApplyTheManual follows docs/SETUP.md. No webhook arrives, so nothing is delivered.
func TestApplyTheManual(t *testing.T) {
	testcluster.Long(t)
	n := newOneNode(t)
	page, err := os.ReadFile("../../docs/SETUP.md")
	n.check(err)
	block := func(language string) string {
		return string(regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindSubmatch(page)[1])
	}
	save := func(text string) { n.check(os.WriteFile(filepath.Join(n.dir, "setup.toml"), []byte(text), 0o600)) }
	defer n.start(n.example, "ready to use")()
	n.env = append(n.env, "SYLLECTA_SERVER="+n.url, "SYLLECTA_ADMIN_TOKEN_FILE=secrets/admin-token",
		"STRIPE_WEBHOOK_SECRET=whsec_hidden0123456789", "CRM_AUTHORIZATION=Bearer hidden")
	run := func(script string, code int, want ...string) string {
		t.Helper()
		cmd := n.command("sh -e")
		cmd.Stdin = strings.NewReader(script)
		out, _ := cmd.CombinedOutput()
		for _, text := range want {
			if !strings.Contains(string(out), text) {
				t.Errorf("%s: %q is missing", script, text)
			}
		}
		if t.Failed() || cmd.ProcessState.ExitCode() != code || regexp.MustCompile(`hidden|(ck|whsec)_\S{20}`).Match(out) {
			t.Fatalf("%s: %s\n%s", script, cmd.ProcessState, out)
		}
		return string(out)
	}

	save(block("toml"))
	run(block("sh"), cli.ExitOK, "5 to create", "5 created", "create destination shop stripe/default crm")
	audited := func() string { // the node adds an entry about itself at some time
		all := run("syllecta audit list --json", cli.ExitOK, "destination.create")
		return strings.Join(regexp.MustCompile(`"action":"(plan|tenant|key|source|destination)\.\w+"`).FindAllString(all, -1), " ")
	}
	before := audited()
	save("\ufeff" + strings.ReplaceAll(block("toml"), "\n", "\r\n"))
	run("syllecta apply setup.toml", cli.ExitOK, "The cluster matches the file")

	save(strings.NewReplacer("Blue", "Red", `plan = "gold"`, `plan = "gould"`, `"records:read"`, `"read"`, "https://crm", "ftp://crm",
		`["customer.*"]`, `["a,b"]`, "STRIPE_WEBHOOK_SECRET", "UNSET").Replace(block("toml")))
	run("syllecta apply setup.toml", cli.ExitUsage, "setup.toml:9: plan \"gould\"", "did you mean gold?", "setup.toml:14: scopes[0]",
		"setup.toml:18: an element of secrets needs the variable UNSET", "setup.toml:24: callbackUrl", "setup.toml:25: eventTypes[0]", "5 faults")
	if after := audited(); after != before {
		t.Errorf("the audit log was\n%s\nand is\n%s", before, after)
	}

	save(block("toml"))
	run("syllecta key generate --signing-secret > crm.signing; syllecta apply - < setup.toml", cli.ExitOK, "signingSecret: new value", "1 updated")
}
