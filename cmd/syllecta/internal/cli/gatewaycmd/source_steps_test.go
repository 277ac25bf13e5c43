package gatewaycmd

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/webhook"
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
	const (
		ready = `"callbackUrl":"listener","secrets":[{"id":"sec_1"}],`
		save  = "Save the signing secret. Your service needs it to verify deliveries.\n" +
			"Signing secret of deliveries, shown only once: whsec_made\n\n"
	)
	for name, c := range map[string]struct{ fields, want string }{
		"a complete source": {
			ready + `"provider":"stripe","ingressUrl":"https://in.example/s"`,
			"Register this URL with Stripe (Workbench → Webhooks → Add destination):\n  https://in.example/s\n\n" + save,
		},
		"no secret and no destination": {
			`"provider":"generic","ingressUrl":"https://in.example/g"`,
			"Register this URL with the provider:\n  https://in.example/g\n\n" + save +
				"Add the provider's secret. Until then, the source rejects all webhooks:\n" +
				"  syllecta source secret add generic/eu --secret-file FILE --tenant shop\n\n" +
				"Set the URL to deliver events to:\n  syllecta source update generic/eu --callback-url URL --tenant shop\n\n",
		},
		"a local address": {
			ready + `"provider":"generic","ingressUrl":"http://127.0.0.1:4000/g"`,
			"Register this URL with the provider:\n  http://127.0.0.1:4000/g\n" +
				"This address is local. A provider on the internet needs a public host name or a tunnel.\n\n" + save,
		},
		"a token in the URL": {
			ready + `"provider":"generic","ingressUrl":"https://in.example/g","options":{"token":{"query":"key"}}`,
			"Register this URL with the provider:\n  https://in.example/g\n" +
				"Add the provider's secret to the URL as the query parameter key.\n\n" + save,
		},
		"the cluster's own warnings": {`"provider":"syllecta","callbackUrl":"listener"`, save},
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
