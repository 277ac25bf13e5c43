package gatewaycmd

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

const resignFlag = "resign-secret-file"

func (m *sourceFlags) addResignTo(cmd *cobra.Command) {
	cmd.Flags().StringVar(&m.resignFile, resignFlag, "",
		"re-sign each delivery of a raw source as the provider would, using the secret in this `file`, which must be in the "+
			"provider's format; \"\" turns re-signing off")
}

// readResignSecret returns nil if the flag was not given.
func (m *sourceFlags) readResignSecret(t *cli.Terminal, cmd *cobra.Command) (*string, error) {
	if m.resignFile == "" {
		return cli.IfGiven(cmd, resignFlag, new("")), nil
	}
	secretFiles, _ := cmd.Flags().GetStringArray("secret-file") // none if the command lacks the flag
	if m.resignFile == "-" && (m.headers.file == "-" || slices.Contains(secretFiles, "-")) {
		return nil, cli.UsageErrorf("--%s: standard input can be read only once", resignFlag)
	}
	secrets, err := readSourceSecrets(t, []string{m.resignFile})
	if err != nil {
		return nil, err
	}
	return &secrets[0], nil
}

// warnOfResignSecret prints the cluster's warning about a secret for re-signing, unless it is "".
func warnOfResignSecret(t *cli.Terminal, warning string) {
	if warning != "" {
		fmt.Fprintf(t.Err, "syllecta: warning: %s\n", cli.Printable(warning))
	}
}

// warnOfResignSecrets is warnOfResignSecret for all destinations of a source.
func warnOfResignSecrets(t *cli.Terminal, x *types.Source) {
	if len(x.Destinations) == 0 {
		warnOfResignSecret(t, x.ResignWarning)
	}
	for _, d := range x.Destinations {
		if d.ResignWarning != "" {
			warnOfResignSecret(t, d.Name+": "+d.ResignWarning)
		}
	}
}

// resignText says whether the attempts of a destination with a secret for re-signing are in fact re-signed.
func resignText(x *types.Source) string {
	// A server of 0.17.0 lacks ResignSkipped, but a source has the field Raw. A destination has neither Raw nor a provider.
	isNormalizedSource := x.Provider != "" && !x.Raw
	if x.ResignSkipped || isNormalizedSource {
		return "attempts are not re-signed with the current settings"
	}
	return "re-signed for each attempt"
}

// adviseOnRaw tells which signature to verify, when a source begins to deliver the provider's own bytes and headers.
func adviseOnRaw(t *cli.Terminal, x *types.Source) {
	if x.Resigns {
		return
	}
	t.Note("with --raw, verify Syllecta's webhook-signature with the signing secret, and not the provider's signature, " +
		"which a late delivery or a replay can fail. The svix library prefers forwarded svix-* headers, so pass it only the webhook-* headers")
	adapter := webhook.Source{Provider: x.Provider, HMAC: (*webhook.HMAC)(x.Options.HMAC), Token: (*webhook.Token)(x.Options.Token)}
	if webhook.CheckResign(adapter) == nil {
		t.Note("if your framework verifies the provider's signature, pass its secret with --" + resignFlag +
			" to re-sign each attempt")
	}
}
