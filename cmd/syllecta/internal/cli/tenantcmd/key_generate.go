package tenantcmd

import (
	"crypto/rand"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

func newKeyGenerate(t *cli.Terminal, generate Generators) *cobra.Command {
	var signing bool
	cmd := &cobra.Command{
		Use:   "generate",
		Short: "Print a new secret for syllecta apply",
		Long: "Print a new API key, or a signing secret, to keep in a file or a secret manager. This needs no cluster. The secret\n" +
			"works once syllecta apply has given it to one.",
		Example: `  (umask 077; syllecta key generate > shop.key)
  syllecta key generate --signing-secret`,
	}
	cmd.Flags().BoolVar(&signing, "signing-secret", false, "print a secret that signs deliveries, instead of an API key")
	cmd.RunE = cli.Verb(func(*cobra.Command, []string) error {
		secret, _ := generate.APIKey(rand.Reader)
		if signing {
			secret = generate.SigningSecret()
		}
		return t.Print(map[string]string{"secret": secret}, func() error { return t.PrintText(secret + "\n") })
	})
	return cmd
}
