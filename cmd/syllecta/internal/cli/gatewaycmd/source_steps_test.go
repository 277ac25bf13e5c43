package gatewaycmd

import (
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
)

// TestScriptsCanExtractTheSigningSecret covers `source create … | grep -o 'whsec_.*'`, which a released example runs. The
// descriptions of some providers mention that prefix, too.
func TestScriptsCanExtractTheSigningSecret(t *testing.T) {
	t.Parallel()
	const secret = "whsec_j4WW+vFz/C01="
	grep := regexp.MustCompile(`whsec_.*`)
	for _, p := range webhook.Providers() {
		stdout, stderr := runWithSource(t, `{"provider":"`+p.Name+`","name":"default","raw":true,"dedupe":"auto",`+
			`"ingressPath":"/in","signingSecret":"`+secret+`"}`, "create "+p.Name)
		if got := grep.FindAllString(stdout, -1); !slices.Equal(got, []string{secret}) {
			t.Errorf("%s: matches in standard output = %q, want only %q", p.Name, got, secret)
		}
		if strings.Contains(stderr, secret) {
			t.Errorf("%s: standard error = %q, want it without the secret", p.Name, stderr)
		}
	}
}

func TestCreateBeginsWithTheNextSteps(t *testing.T) {
	t.Parallel()
	const ready = `"callbackUrl":"listener","secrets":[{"id":"sec_1"}],`
	for name, c := range map[string]struct{ fields, want string }{
		"a complete source": {
			ready + `"provider":"stripe","ingressUrl":"https://in.example/s"`,
			"Register this URL with Stripe (Workbench → Webhooks → Add destination):\n  https://in.example/s\n\n",
		},
		"no secret and no destination": {
			`"provider":"generic","ingressUrl":"https://in.example/g"`,
			"Register this URL with the provider:\n  https://in.example/g\n\n" +
				"Add the provider's secret. Until then, the source rejects all webhooks:\n" +
				"  syllecta source secret add generic/eu --secret-file FILE --tenant shop\n\n" +
				"Set the URL to deliver events to:\n  syllecta source update generic/eu --callback-url URL --tenant shop\n\n",
		},
		"a local address": {
			ready + `"provider":"generic","ingressUrl":"http://127.0.0.1:4000/g"`,
			"Register this URL with the provider:\n  http://127.0.0.1:4000/g\n" +
				"This address is local. A provider on the internet needs a public host name or a tunnel.\n\n",
		},
		"a token in the URL": {
			ready + `"provider":"generic","ingressUrl":"https://in.example/g","options":{"token":{"query":"key"}}`,
			"Register this URL with the provider:\n  https://in.example/g\n" +
				"Add the provider's secret to the URL as the query parameter key.\n\n",
		},
		"the cluster's own warnings": {`"provider":"syllecta","callbackUrl":"listener"`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			stdout, _ := runWithSource(t, `{"name":"eu","signingSecret":"whsec_made",`+c.fields+`}`, "create any")
			if got, _, _ := strings.Cut(stdout, "FIELD"); got != c.want {
				t.Errorf("before the table, got\n%s\nwant\n%s", got, c.want)
			}
		})
	}
}

// secretCommands are the commands that print a new signing secret.
var secretCommands = []string{
	"source create generic",
	"source roll-signing-secret src_1",
	"source destination add src_1 billing --callback-url listener",
	"source destination roll-signing-secret src_1 billing",
}

// runSecretCommand runs one of secretCommands, and writes both of its streams to out.
func runSecretCommand(t *testing.T, command string, out io.Writer) {
	t.Helper()
	const (
		source      = `{"provider":"generic","name":"default","raw":true,"dedupe":"auto","signingSecret":"whsec_made"}`
		destination = `{"name":"billing","signingSecret":"whsec_made"}`
		post        = "POST " + shopSources
	)
	environ := clitest.NewAdminAPI(t, map[string]string{
		post:                           source,
		post + "/src_1/signing-secret": source,
		post + "/src_1/destinations":   destination,
		post + "/src_1/destinations/billing/signing-secret": destination,
	}).Env()
	terminal := &cli.Terminal{Out: out, Err: out, Env: func(name string) string { return environ[name] }}
	if code := program.RunAt(terminal, strings.Fields(command+" --tenant shop")); code != cli.ExitOK {
		t.Fatalf("%s: exit code = %d, want 0: %s", command, code, out)
	}
}

func TestScriptsGetTheSigningSecretLast(t *testing.T) {
	t.Parallel()
	for _, command := range secretCommands {
		var out strings.Builder
		runSecretCommand(t, command, &out)
		words := strings.Fields(out.String())
		if last := words[len(words)-1]; last != "whsec_made" {
			t.Errorf("%s: the last word = %q, want the secret", command, last)
		}
	}
}
