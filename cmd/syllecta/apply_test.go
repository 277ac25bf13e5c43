package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/internal/mdtest"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestApplyTheManual follows docs/tasks/tenants-as-code.md. No webhook arrives, so nothing is delivered.
func TestApplyTheManual(t *testing.T) {
	testcluster.Long(t)
	testcluster.NotUnderRace(t, "it only drives another program")
	n := newOneNode(t)
	page := mdtest.Read(t, "docs/tasks/tenants-as-code.md")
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
		assert.Equal(t, script+": exit code", cmd.ProcessState.ExitCode(), code)
		assert.Equal(t, script+": secret in the output", string(regexp.MustCompile(`hidden|(ck|whsec)_\S{20}`).Find(out)), "")
		if t.Failed() {
			t.Fatalf("%s: %s\n%s", script, cmd.ProcessState, out)
		}
		return string(out)
	}

	save(page.Code("toml"))
	run(page.CodeWith("sh", "key generate"), cli.ExitOK)
	run(page.CodeWith("sh", "--dry-run"), cli.ExitOK, "5 to create")
	run(page.CodeWith("sh", "apply setup.toml\n"), cli.ExitOK, "5 created", "create destination shop stripe/default crm")
	audited := func() string { // the node adds an entry about itself at some time
		all := run("syllecta audit list --json", cli.ExitOK, "destination.create")
		return strings.Join(regexp.MustCompile(`"action":"(plan|tenant|key|source|destination)\.\w+"`).FindAllString(all, -1), " ")
	}
	before := audited()
	save("\ufeff" + strings.ReplaceAll(page.Code("toml"), "\n", "\r\n"))
	run("syllecta apply setup.toml", cli.ExitOK, "The cluster matches the file")

	save(strings.NewReplacer("Blue", "Red", `plan = "gold"`, `plan = "gould"`, `"records:read"`, `"read"`, "https://crm", "ftp://crm",
		`["customer.*"]`, `["a,b"]`, "STRIPE_WEBHOOK_SECRET", "UNSET").Replace(page.Code("toml")))
	run("syllecta apply setup.toml", cli.ExitUsage, "setup.toml:9: plan \"gould\"", "did you mean gold?", "setup.toml:14: scopes[0]",
		"setup.toml:18: an element of secrets refers to the environment variable UNSET", "setup.toml:24: callbackUrl", "setup.toml:25: eventTypes[0]", "5 errors")
	if after := audited(); after != before {
		t.Errorf("the audit log was\n%s\nand is\n%s", before, after)
	}

	save(page.Code("toml"))
	run("syllecta key generate --signing-secret > crm.signing; syllecta apply - < setup.toml", cli.ExitOK, "signingSecret: new value", "1 updated")
}

func TestApplyListsWhatTheFileLacks(t *testing.T) {
	n := newOneNode(t)
	defer n.start(n.example, "ready to use")()
	env := map[string]string{
		"SYLLECTA_SERVER": n.url, "SYLLECTA_ADMIN_TOKEN_FILE": filepath.Join(n.dir, "secrets/admin-token"), "S": "whsec_hidden0123456789",
	}
	env["A"], _, _ = program.Run(t, nil, "key", "generate")
	env["B"], _, _ = program.Run(t, nil, "key", "generate")
	// The lines that begin with a space are deleted later.
	const whole = `[[plans]]
name = "gold"
 monthlyClaims = 5
[[tenants]]
slug = "shop"
 plan = "gold"
[[tenants.keys]]
name = "checkout"
secret = { env = "A" }
 scopes = ["records:read"]
 [[tenants.keys]]
 name = "checkout before"
 secret = { env = "B" }
[[tenants.sources]]
provider = "stripe"
 secrets = [{ env = "S" }]
raw = true
callbackUrl = "https://shop.example/"
 filter = { "/livemode" = ["true"] }
[[tenants.sources.destinations]]
name = "crm"
callbackUrl = "https://crm.example/"
 headers = { Authorization = { env = "S" } }
 [[tenants.sources.destinations]]
 name = "mail"
 callbackUrl = "https://mail.example/"
 [[tenants.sources]]
 provider = "github"
`
	apply := func(text string) string {
		file := filepath.Join(n.dir, "setup.toml")
		n.check(os.WriteFile(file, []byte(text), 0o600))
		out, errText, code := program.Run(t, env, "apply", file)
		if code != cli.ExitOK {
			t.Fatalf("exit code %d: %s%s", code, out, errText)
		}
		return regexp.MustCompile(`_\w{22}`).ReplaceAllString(out, "_ID")
	}
	apply(whole)
	const want = `keep plan gold
  not in the file: setting monthlyClaims
keep tenant shop
  not in the file: setting plan
  not in the file: key checkout before key_ID
  not in the file: source github/default
keep key shop checkout
  not in the file: setting scopes
keep source shop stripe/default
  not in the file: setting filter
  not in the file: destination mail
  not in the file: secret sec_ID
keep destination shop stripe/default crm
  not in the file: setting headers
The cluster matches the file, except for 9 items not in the file; nothing was changed.
`
	if got := apply(regexp.MustCompile(`(?m)^ .*\n`).ReplaceAllString(whole, "")); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := apply(whole); got != "The cluster matches the file; nothing was changed.\n" {
		t.Errorf("with the whole file again:\n%s", got)
	}
}
