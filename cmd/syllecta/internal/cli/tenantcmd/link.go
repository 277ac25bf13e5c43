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
		Short: "List and revoke sign-in links of the Backoffice",
		Long:  "List and revoke the sign-in links that syllecta backoffice, the Backoffice or a program has made.",
		Example: `  syllecta link list --tenant shop
  syllecta link revoke lnk_2Qx…`,
	}
	f := cli.NewTenantFlags(t)
	f.AddTo(cmd, "`slug` of the tenant that has the links; by default all links")
	cmd.AddCommand(newLinkList(f), newLinkRevoke(f))
	return cmd
}

func newLinkList(f *cli.TenantFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List the sign-in links that work, or whose sessions do",
		Long:  "List the sign-in links that work, or whose sessions do. A link that an API key has made is listed once it is used.",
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
		Short: "Revoke a sign-in link, and end its session",
		Long:  "Revoke a sign-in link, used or not, on every node. Its session ends. API keys that were created in the session stay.",
		Example: `  syllecta link revoke lnk_2Qx…
  syllecta link revoke lnk_2Qx… --json`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: cli.WithClient(f.KeyOrAdmin, func(ctx context.Context, c *client.Client, args []string) error {
			id := args[0]
			// The user may have pasted the link's URL instead of its id. The URL is a secret, and must not be sent as the
			// id, because the audit log would keep it.
			if !strings.HasPrefix(id, "lnk_") {
				return cli.UsageErrorf("the id of a link begins with lnk_; find it with: syllecta link list")
			}
			list, err := c.SignInLinks(ctx, types.SignInLinkQuery{Tenant: f.Tenant()})
			if err != nil {
				return err
			}
			done, err := c.EndSignInLink(ctx, id, types.SignInLinkUse{})
			wasListed := slices.ContainsFunc(list.Links, func(l types.OpenSignInLink) bool { return l.ID == id })
			if err == nil && !wasListed {
				fmt.Fprintln(f.Term.Err, "note: this id was not among the open links; "+
					"check it, unless an API key made the link and nobody has used it")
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
