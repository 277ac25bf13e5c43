package gatewaycmd

import (
	"net/netip"
	"net/url"
	"strings"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

// A command that creates a source, a destination or a signing secret begins its output with what the user must do next.
//
// Scripts extract the secret with `grep -o 'whsec_.*'`. So the secret must end its line, and no other line may mention that prefix.
// Other scripts take the last word. So unless standard output is a terminal, the step with the secret comes last.

// step is the lines of one thing that the user must do. It is empty if there is nothing to do.
type step []string

func (s step) text() string {
	var text strings.Builder
	for _, line := range s {
		text.WriteString(cli.Printable(line) + "\n")
	}
	return text.String()
}

// printSteps prints each step as a paragraph, with an empty line after it.
func printSteps(t *cli.Terminal, steps ...step) error {
	var text strings.Builder
	for _, lines := range steps {
		if len(lines) > 0 {
			text.WriteString(lines.text() + "\n")
		}
	}
	return t.PrintText(text.String())
}

// printNewSource prints the steps that put a new source to work, and then the source.
func printNewSource(f *cli.TenantFlags, x *types.Source) error {
	err := printSteps(f.Term, registerStep(x), leadingSecretStep(f.Term, x),
		providerSecretStep(x, f.WithTenant), destinationStep(x, f.WithTenant))
	if err != nil {
		return err
	}
	return printSourceWith(f, x, endingOf)
}

func registerStep(x *types.Source) step {
	if x.IngressURL == "" {
		return nil
	}
	where := "the provider"
	if p, known := webhook.ProviderNamed(x.Provider); known && p.Name != "generic" {
		where = p.Title + " (" + p.AddressAt + ")"
	}
	lines := step{"Register this URL with " + where + ":", "  " + x.IngressURL}
	if token := x.Options.Token; token != nil && token.Query != "" {
		lines = append(lines, "Add the provider's secret to the URL as the query parameter "+token.Query+".")
	}
	if isLocalURL(x.IngressURL) {
		lines = append(lines, "This address is local. A provider on the internet needs a public host name or a tunnel.")
	}
	return lines
}

// isLocalURL reports whether a URL's host is certainly unreachable from the internet.
func isLocalURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil {
		return false
	}
	address, err := netip.ParseAddr(u.Hostname())
	if err != nil {
		return u.Hostname() == "localhost"
	}
	return address.IsLoopback() || address.IsPrivate()
}

// leadingSecretStep returns the step with the signing secret for a terminal, and an empty step for a script.
func leadingSecretStep(t *cli.Terminal, x *types.Source) step {
	if !cli.IsTerminal(t.Out) {
		return nil
	}
	return signingSecretStep(x)
}

// printTrailingSecret prints the step with the signing secret for a script. The command must print nothing afterwards.
func printTrailingSecret(t *cli.Terminal, x *types.Source) error {
	if x.SigningSecret == "" || cli.IsTerminal(t.Out) {
		return nil
	}
	return t.PrintText("\n" + signingSecretStep(x).text())
}

// signingSecretStep is empty unless the response contains a new signing secret.
func signingSecretStep(x *types.Source) step {
	if x.SigningSecret == "" {
		return nil
	}
	advice := "Save the signing secret. Your service needs it to verify deliveries."
	if expiry := x.PreviousSigningSecretEndsAt; !expiry.IsZero() {
		advice = "Save the new signing secret, and configure it in your service before the old one expires at " + expiry.String() + "."
	}
	return step{advice, "Signing secret of deliveries, shown only once: " + x.SigningSecret}
}

func providerSecretStep(x *types.Source, withTenant func(string) string) step {
	p, known := webhook.ProviderNamed(x.Provider)
	if !known || !p.NeedsSecret || len(x.Secrets) > 0 {
		return nil
	}
	return step{
		"Add the provider's secret. Until then, the source rejects all webhooks:",
		"  " + withTenant("syllecta source secret add "+sourceTitle(x)+" --secret-file FILE"),
	}
}

func destinationStep(x *types.Source, withTenant func(string) string) step {
	if x.CallbackURL != "" {
		return nil
	}
	return step{
		"Set the URL to deliver events to:",
		"  " + withTenant("syllecta source update "+sourceTitle(x)+" --callback-url URL"),
	}
}
