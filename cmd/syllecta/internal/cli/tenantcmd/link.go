package tenantcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

func newLink(t *cli.Terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "link",
		Short: "List and revoke Backoffice sign-in links",
		Long: `List and revoke sign-in links for the Backoffice (the web UI), whether they were created with
"syllecta backoffice", in the Backoffice, or through the API.`,
		Example: `  syllecta link list --tenant shop
  syllecta link revoke lnk_2Qx…`,
	}
	f := cli.NewTenantFlags(t)
	f.AddTo(cmd, "only links of the tenant with this `slug` (default all links)")
	cmd.AddCommand(newLinkList(f), newLinkRevoke(f))
	return cmd
}

func newLinkList(f *cli.TenantFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List sign-in links that are valid or have an active session",
		Long: `List the sign-in links that are still valid or have an active session. A link that was created with
an API key appears only after it has been used.`,
		Example: `  syllecta link list
  syllecta link list --tenant shop --json`,
		RunE: cli.WithClient(f.KeyOrAdmin, func(ctx context.Context, c *client.Client, _ []string) error {
			list, err := c.SignInLinks(ctx, types.SignInLinkQuery{Tenant: f.Tenant()})
			return f.Print(list, err, func() error { return printLinks(f.Term, list.Links...) })
		}),
	}
}

func newLinkRevoke(f *cli.TenantFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "revoke LINKID",
		Short: "Revoke a sign-in link and end its session",
		Long: `Revoke a sign-in link on all nodes, whether or not it has been used, and end its session. API keys
that were created during the session remain valid.`,
		Example: `  syllecta link revoke lnk_2Qx…
  syllecta link revoke lnk_2Qx… --json`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: cli.WithClient(f.KeyOrAdmin, func(ctx context.Context, c *client.Client, args []string) error {
			id := args[0]
			// The user may have pasted the link's URL instead of its id. The URL is a secret, and must not be sent as the
			// id, because the audit log would keep it.
			if !strings.HasPrefix(id, "lnk_") {
				return cli.UsageErrorf("a link ID must start with lnk_; find the ID with: %s", f.WithTenant("syllecta link list"))
			}
			list, err := c.SignInLinks(ctx, types.SignInLinkQuery{Tenant: f.Tenant()})
			if err != nil {
				return err
			}
			done, err := c.EndSignInLink(ctx, id, types.SignInLinkUse{})
			wasListed := slices.ContainsFunc(list.Links, func(l types.OpenSignInLink) bool { return l.ID == id })
			if err == nil && !wasListed {
				fmt.Fprintln(f.Term.Err, "note: no active link had this ID; "+
					"check the ID, unless the link was created with an API key and never used")
			}
			return f.Print(done, err, func() error { return f.Term.PrintText("revoked " + id + "\n") })
		}),
	}
}

func printLinks(t *cli.Terminal, links ...types.OpenSignInLink) error {
	w := t.NewTable("ID", "TENANT", "NAME", "SCOPES", "STATE", "EXPIRES")
	for _, l := range links {
		state := "unused"
		if l.Used {
			state = "signed in"
		}
		w.AppendRow(cli.Row(l.ID, l.Tenant, l.Name, cmp.Or(strings.Join(l.Scopes, " "), "admin"), state, l.ExpiresAt.String()))
	}
	return t.PrintTable(w)
}
