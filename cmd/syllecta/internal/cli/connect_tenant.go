package cli

import (
	"cmp"
	"errors"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/syllecta/syllecta/api/client"
)

// TenantFlags are the flags of verbs that accept the admin token or a tenant's API key.
type TenantFlags struct {
	AdminFlags
	flags *pflag.FlagSet
}

var errNoCredentials = errors.New("no admin token and no API key: specify --admin-token-file or --api-key-file, " +
	"or set SYLLECTA_ADMIN_TOKEN_FILE or SYLLECTA_API_KEY")

// OneTenantUsage describes --tenant for verbs that are about one tenant.
const OneTenantUsage = "`slug` of the tenant; required with the admin token, unless SYLLECTA_API_KEY is set (on a terminal, " +
	"a command that changes something then asks first if the cluster has several tenants)"

// NewTenantFlags returns flags that are not yet part of a command. AddTo adds them to one.
func NewTenantFlags(t *Terminal) *TenantFlags { return &TenantFlags{AdminFlags: AdminFlags{Term: t}} }

// Tenant returns the slug that --tenant names, or "".
func (f *TenantFlags) Tenant() string { return f.tenant }

// AddTo adds the flags to a verb, or to a group of verbs.
func (f *TenantFlags) AddTo(cmd *cobra.Command, tenantUsage string) {
	f.AdminFlags.AddTo(cmd)
	flags := cmd.PersistentFlags()
	f.flags = flags
	flags.StringVar(&f.apiKeyFile, "api-key-file", "",
		"`file` containing an API key, to use instead of the admin token [or the key itself in SYLLECTA_API_KEY, which is used if no "+
			"admin token is set or a required --tenant is missing]")
	flags.StringVar(&f.tenant, "tenant", "", tenantUsage)
	CompleteFlag(cmd, "tenant", CompleteTenants(&f.AdminFlags))
}

// checkCredentials refuses flags that contradict each other, and an empty --tenant, which would otherwise count as not given.
func (f *TenantFlags) checkCredentials() error {
	switch {
	case f.tenant == "" && f.flags.Changed("tenant"):
		return UsageErrorf("--tenant must not be empty")
	case f.apiKeyFile != "" && f.tokenFile != "":
		return UsageErrorf("--api-key-file and --admin-token-file cannot be used together")
	case f.apiKeyFile != "" && f.tenant != "":
		return UsageErrorf("--tenant cannot be combined with --api-key-file, because an API key always acts on its own tenant")
	}
	return nil
}

// APIKey returns the API key to use, or "" if the admin token is to be used. It chooses the first of these that is present:
// a credential in the flags, an admin token in the environment, an API key in the environment, and the admin token of this
// machine's node. With --tenant, it always chooses the admin token. Once Client has fallen back to the API key, APIKey
// returns that key.
func (f *TenantFlags) APIKey() (string, error) {
	if err := f.checkCredentials(); err != nil {
		return "", err
	}
	key := f.Term.Variable("SYLLECTA_API_KEY")
	isAdmin := f.tokenFile != "" || f.hasAdminVariable()
	switch {
	case f.apiKeyFile != "":
		return ReadAPIKey(f.apiKeyFile)
	case f.keyForTenant:
		return key, nil
	case isAdmin || f.tenant != "":
		return "", nil
	case key != "":
		return key, nil
	default:
		_, err := f.localTokenFile(errNoCredentials)
		return "", err
	}
}

// KeyOrAdmin returns a client with the API key or the admin token. Unlike Client, it does not require --tenant with the
// admin token.
func (f *TenantFlags) KeyOrAdmin() (*client.Client, error) { return f.keyOr(f.AdminClient) }

// keyOr returns a client with the API key. If the admin token is to be used, it returns the client from asAdmin.
func (f *TenantFlags) keyOr(asAdmin func() (*client.Client, error)) (*client.Client, error) {
	key, err := f.APIKey()
	switch {
	case err != nil:
		return nil, err
	case key != "":
		f.Term.UsesAPIKey = true
		return f.connect(client.WithAPIKey(key))
	default:
		return asAdmin()
	}
}

// ForTenant returns the RunE of a verb that is about one tenant. It calls do with a client for that tenant.
//
// If Client has fallen back to the API key, the verb first names the tenant, and may ask whether that is the right one. It is
// assumed to change something unless it is marked with [ReadOnly], so that a new verb is safe by default.
func (f *TenantFlags) ForTenant(do Request) RunE {
	return Verb(func(cmd *cobra.Command, args []string) error {
		c, err := f.Client()
		if err != nil {
			return err
		}
		if f.keyForTenant {
			if err := f.confirmTenant(cmd, c); err != nil {
				return err
			}
		}
		return do(cmd.Context(), c, args)
	})
}

// Client returns a client for the tenant of the API key, or for the one that --tenant names.
//
// The admin token is useless here without --tenant. So if no flag selects a credential or a tenant, Client uses the API key
// in the environment, even if the environment also has an admin token, as it does after the exports of `syllecta dev`.
// Verbs use ForTenant, which tells the operator about that fallback.
func (f *TenantFlags) Client() (*client.Client, error) {
	selectedByFlag := cmp.Or(f.tenant, f.tokenFile, f.apiKeyFile) != ""
	f.keyForTenant = !selectedByFlag && f.hasAdminVariable() && f.Term.Variable("SYLLECTA_API_KEY") != ""
	return f.keyOr(f.adminForTenant)
}

func (f *TenantFlags) hasAdminVariable() bool {
	return cmp.Or(f.Term.Variable("SYLLECTA_ADMIN_TOKEN"), f.Term.Variable("SYLLECTA_ADMIN_TOKEN_FILE")) != ""
}

func (f *TenantFlags) adminForTenant() (*client.Client, error) {
	if f.tenant == "" {
		return nil, UsageErrorf("--tenant is required with the admin token; specify the tenant's slug")
	}
	c, err := f.AdminClient()
	if err != nil {
		return nil, err
	}
	return c.ForTenant(f.tenant), nil
}
