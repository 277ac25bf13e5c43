package gatewaycmd

import (
	"bytes"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
)

// runWithSource runs a command against an API that responds with the given source.
func runWithSource(t *testing.T, source, args string) (stdout, stderr string) {
	t.Helper()
	environ := clitest.NewAdminAPI(t, map[string]string{"POST " + shopSources: source, "GET " + shopSources + "/src_1": source}).Env()
	var out, remarks bytes.Buffer
	terminal := &cli.Terminal{Out: &out, Err: &remarks, Env: func(name string) string { return environ[name] }}
	if code := program.RunAt(terminal, strings.Fields("source "+args+" --tenant shop")); code != cli.ExitOK {
		t.Fatalf("exit code = %d, want 0: %s", code, &remarks)
	}
	return out.String(), remarks.String()
}

func TestCreateExplainsDeduplicationByContent(t *testing.T) {
	t.Parallel()
	const note = "note: this source drops a webhook as a duplicate if it has the same content as one from the last 7 days; " +
		"if your sender posts the same content for different events, as Plaid, Dropbox and Mollie do, " +
		"turn that off with: syllecta source update generic/plaid --dedupe off --tenant shop\n"
	for _, c := range []struct{ name, fields, args, want string }{
		{"the defaults", `"provider":"generic","dedupe":"auto"`, "create generic", note},
		{"JSON", `"provider":"generic","dedupe":"auto"`, "create generic --json", ""},
		{"show", `"provider":"generic","dedupe":"auto"`, "show src_1", ""},
		{"off", `"provider":"generic","dedupe":"off"`, "create generic", ""},
		{"an id", `"provider":"generic","dedupe":"auto","options":{"token":{"idPointer":"/uuid"}}`, "create generic", ""},
		{"another provider", `"provider":"stripe","dedupe":"auto"`, "create stripe", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			stdout, stderr := runWithSource(t, `{"name":"plaid","dedupeWindowSeconds":604800,`+c.fields+`}`, c.args)
			if stderr != c.want {
				t.Errorf("standard error = %q, want %q", stderr, c.want)
			}
			if strings.Contains(stdout, "--dedupe") {
				t.Errorf("standard output = %q, want it without the note", stdout)
			}
		})
	}
}

func TestShowNamesTheOptionToCheck(t *testing.T) {
	t.Parallel()
	const text = "the signature is in base64; set hmac.encoding to base64"
	stdout, _ := runWithSource(t, `{"intake":{"refusals":[{"option":"hmac.encoding","text":"`+text+`"}]}}`, "show src_1")
	for _, want := range []string{text, "syllecta manual webhooks/other-senders.md"} {
		if !strings.Contains(stdout, want) {
			t.Errorf("got\n%s\nwant it to contain %q", stdout, want)
		}
	}
}

func TestAdviceKeepsTheAPIKeyFile(t *testing.T) {
	t.Parallel()
	keyFile := clitest.WriteFile(t, clitest.APIKey, 0o600)
	_, errText, _ := program.Run(t, clitest.NewAdminAPI(t, sourceAnswers).Env(), "source", "show", "adyen", "--api-key-file", keyFile)
	if want := "syllecta source list --api-key-file " + keyFile; !strings.Contains(errText, want) {
		t.Errorf("standard error = %q, want the advice %q", errText, want)
	}
}
