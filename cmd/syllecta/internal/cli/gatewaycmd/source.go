package gatewaycmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/input"
)

func newSource(t *cli.Terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "source",
		Short: "Manage webhook sources and their destinations",
		Long: `Manage webhook sources. A source represents one account at a provider, such as Stripe. It stores the
provider's secrets and the destinations for its events. Syllecta receives the source's webhooks,
drops duplicates, and delivers the events.

Specify a source by its ID, by its provider (such as stripe), or as stripe/NAME if it is not the
provider's default source.

If you use the admin token, specify the tenant with --tenant. An API key always acts on its own
tenant, and needs the webhooks:read permission to view sources and webhooks:write to change them.`,
		Example: `  syllecta source create stripe --tenant shop --callback-url https://shop.example/hooks --secret-file whsec
  syllecta source secret add stripe --tenant shop --secret-file new-whsec
  syllecta source list --api-key-file key --json`,
	}
	f := cli.NewTenantFlags(t)
	f.HintAtList("sources", "source list")
	f.AddTo(cmd, cli.OneTenantUsage)
	cmd.AddCommand(cli.ReadOnly(newSourceList(f), newSourceShow(f))...)
	cmd.AddCommand(newSourceCreate(f), newSourceUpdate(f), newSourceEnable(f),
		newSourceDisable(f), newSourceDelete(f), newSourceDestination(f), newSourceSecret(f), newSourceRoll(f), newSourceTest(f))
	return cmd
}

// asSource returns the RunE of a subcommand whose first argument names a source. That RunE looks up the source's id, and
// passes it to the function `do`.
func asSource(f *cli.TenantFlags, do func(ctx context.Context, c *client.Client, id string, args []string) error) cli.RunE {
	return f.ForTenant(func(ctx context.Context, c *client.Client, args []string) error {
		id, err := sourceID(ctx, f, c, args[0])
		if err != nil {
			return f.WithHint(err)
		}
		return do(ctx, c, id, args)
	})
}

// sourceIDPrefix begins the id of each source. A name cannot be mistaken for an id, because names contain no underscore.
const sourceIDPrefix = "src_"

// sourceID returns the id of the source that the user has named. The name is the id itself, PROVIDER for the provider's
// default source, or PROVIDER/NAME.
func sourceID(ctx context.Context, f *cli.TenantFlags, c *client.Client, named string) (string, error) {
	if strings.HasPrefix(named, sourceIDPrefix) {
		return named, nil
	}
	found, err := findSource(ctx, f, c, named)
	if err != nil {
		return "", err
	}
	return found.ID, nil
}

func findSource(ctx context.Context, f *cli.TenantFlags, c *client.Client, named string) (*types.Source, error) {
	all, err := c.Sources(ctx, types.SourceQuery{})
	if err != nil {
		return nil, err
	}
	provider, _, _ := strings.Cut(named, "/")
	title := providerName(provider) + named[len(provider):]
	for i := range all.Sources {
		if x := &all.Sources[i]; x.ID == named || sourceTitle(x) == title || x.Provider+"/"+x.Name == title {
			return x, nil
		}
	}
	return nil, cli.Fail(cli.ExitNotFound, fmt.Errorf(
		"the tenant has no source %q; list its sources with: %s", cli.Shorten(named), f.WithTenant("syllecta source list")))
}

// providerName returns the API's name of a provider. The user may type the name or an alias, in upper or lower case.
func providerName(typed string) string {
	name := strings.ToLower(input.Value(typed))
	if p, known := webhook.ProviderNamed(name); known {
		return p.Name
	}
	return name
}

// sourceTitle returns the name of a source for display: PROVIDER for the default source, and otherwise PROVIDER/NAME.
func sourceTitle(x *types.Source) string {
	if x.Name == "default" {
		return x.Provider
	}
	return x.Provider + "/" + x.Name
}

func newSourceList(f *cli.TenantFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List the sources of one tenant or all tenants",
		Example: `  syllecta source list
  syllecta source list --tenant shop --json`,
		RunE: cli.Verb(func(cmd *cobra.Command, _ []string) error {
			key, err := f.APIKey()
			if err != nil {
				return err
			}
			allTenants := key == "" && f.Tenant() == ""
			c, err := f.KeyOrAdmin()
			if err != nil {
				return f.WithHint(err)
			}
			list, err := listSources(cmd.Context(), f, c, allTenants)
			response := map[string]any{"sources": cli.OrEmpty(list)}
			return f.Print(response, err, func() error {
				return viewOf(cmd.Context(), f, c, list...).printSources(f.Term, list, allTenants)
			})
		}),
	}
}

func listSources(ctx context.Context, f *cli.TenantFlags, c *client.Client, allTenants bool) (list []listedSource, err error) {
	if !allTenants {
		return appendSources(ctx, nil, c.ForTenant(f.Tenant()), "")
	}
	all, err := c.Tenants(ctx, types.TenantQuery{})
	if err != nil {
		return nil, err
	}
	for _, tenant := range all.Tenants {
		if list, err = appendSources(ctx, list, c.ForTenant(tenant.Slug), tenant.Slug); err != nil {
			return nil, err
		}
	}
	return list, nil
}

func appendSources(ctx context.Context, list []listedSource, c *client.Client, slug string) ([]listedSource, error) {
	found, err := c.Sources(ctx, types.SourceQuery{})
	if err != nil {
		return nil, err
	}
	for _, x := range found.Sources {
		list = append(list, listedSource{slug, x})
	}
	return list, nil
}

func newSourceShow(f *cli.TenantFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "show SOURCE",
		Short: "Show a source's details",
		Long:  "Show a source's details. For long secrets, only the last few characters are shown.",
		Example: `  syllecta source show stripe --tenant shop
  syllecta source show stripe/eu --tenant shop --json`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteFirst(completeSources(f)),
		RunE: asSource(f, func(ctx context.Context, c *client.Client, id string, _ []string) error {
			found, err := c.Source(ctx, id, types.SourceQuery{})
			return reportSourceWith(f, found, err, func(f *cli.TenantFlags, x *types.Source) error {
				return viewOf(ctx, f, c, listedSource{Source: *x}).printSource(f, x)
			})
		}),
	}
}

func newSourceCreate(f *cli.TenantFlags) *cobra.Command {
	var spec types.NewSource
	var settings sourceFlags
	var files []string
	cmd := &cobra.Command{
		Use:   "create PROVIDER",
		Short: "Create a source and print its signing secret",
		Long: `Create a source, and print the signing secret for its deliveries. The secret is shown only once. If
you lose it, replace it with "syllecta source roll-signing-secret". Configure the provider to send
its webhooks to the printed URL. The same path works on every node.

Use --secret-file to read the provider's own secret from a file, or from standard input ("-"). Some
providers reveal their secret only after you register the URL, so you can also add it later. The
source rejects all webhooks until you do.

For a sender that is not a built-in provider, use the "generic" provider with --options. If the
sender signs its webhooks, describe the signature with the "hmac" option. For example, for a header
such as "X-Signature: sha256=4a5a…" that contains the HMAC-SHA256 of the body in hex:

  {"hmac":{"header":"X-Signature","prefix":"sha256="}}

For a sender that does not sign its webhooks, or that expects a response to a challenge:

  {"token":{"header":"Authorization","prefix":"Bearer"}}
  {"token":{"query":"key"},"challenge":{"query":"challenge"}}
  {"token":{"basic":true}}, with a secret in the form user:password

The guide "Connect another sender" explains these options, and lists them for popular senders. Read
it with: syllecta manual webhooks/other-senders.md`,
		Example: `  syllecta source create stripe --tenant shop --callback-url https://shop.example/hooks --secret-file whsec
  syllecta source create square --tenant shop --options '{"notificationUrl":"https://in.example/v1/t/shop/webhooks/square"}'
  syllecta source create github --tenant shop --name ci --secret-file - --json < secret`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteFirst(cobra.FixedCompletions(providerCompletions(), cobra.ShellCompDirectiveNoFileComp)),
	}
	cmd.Flags().StringVar(&spec.Name, "name", "", `name of the source, to distinguish several sources of the same provider (default "default")`)
	cmd.Flags().StringArrayVar(&files, "secret-file", nil,
		"`file` containing a provider secret, or - for standard input; can be repeated")
	settings.addTo(cmd)
	cli.CompleteFlag(cmd, "name", cobra.NoFileCompletions)
	cmd.RunE = f.ForTenant(func(ctx context.Context, c *client.Client, args []string) error {
		if err := settings.read(f.Term, cmd, &spec.SourceSettings); err != nil {
			return err
		}
		var err error
		if spec.Secrets, err = readSourceSecrets(f.Term, files); err != nil {
			return err
		}
		spec.Provider = providerName(args[0])
		made, err := c.CreateSource(ctx, spec)
		if err := reportSourceWith(f, made, err, printNewSource); err != nil {
			return err
		}
		// The notes follow the source, so that a terminal shows the next steps first.
		if made.Raw {
			adviseOnRaw(f.Term, made)
		}
		if f.Term.JSON {
			return nil
		}
		return printTrailingSecret(f.Term, made)
	})
	return cmd
}

func newSourceUpdate(f *cli.TenantFlags) *cobra.Command {
	var settings sourceFlags
	cmd := &cobra.Command{
		Use:   "update SOURCE",
		Short: "Update a source's destination and delivery settings",
		Long: `Update a source. Only the settings that you specify are changed, and they take effect immediately on
all nodes.

If the source has several destinations, the destination flags apply to the first one, which is named
"default".`,
		Example: `  syllecta source update stripe --tenant shop --callback-url https://shop.example/v2/hooks
  syllecta source update stripe --tenant shop --retry-delays 10s,1m,10m,1h --max-concurrency 4
  syllecta source update stripe --tenant shop --raw=false --json`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteFirst(completeSources(f)),
	}
	settings.addTo(cmd)
	cmd.RunE = cli.Verb(func(cmd *cobra.Command, args []string) error {
		var change types.SourceChange
		if err := settings.read(f.Term, cmd, &change.SourceSettings); err != nil {
			return err
		}
		if err := needChange(cmd); err != nil {
			return err
		}
		return asSource(f, func(ctx context.Context, c *client.Client, id string, _ []string) error {
			changed, err := c.UpdateSource(ctx, id, change)
			if err == nil && settings.raw {
				adviseOnRaw(f.Term, changed)
			}
			return reportSource(f, changed, err)
		})(cmd, args)
	})
	return cmd
}

func newSourceEnable(f *cli.TenantFlags) *cobra.Command {
	enabled := true
	return &cobra.Command{
		Use:   "enable SOURCE",
		Short: "Resume a source's deliveries, starting with its held events",
		Example: `  syllecta source enable stripe --tenant shop
  syllecta source enable stripe --tenant shop --json`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteFirst(completeSources(f)),
		RunE:              changeSource(f, types.SourceChange{SourceSettings: types.SourceSettings{Enabled: &enabled}}),
	}
}

func newSourceDisable(f *cli.TenantFlags) *cobra.Command {
	enabled := false
	return &cobra.Command{
		Use:   "disable SOURCE",
		Short: "Pause a source's deliveries",
		Long: `Pause a source's deliveries. The cluster continues to accept the source's events, and holds them
until you enable the source again. Disabling or enabling a source applies to all of its
destinations.`,
		Example: `  syllecta source disable stripe --tenant shop
  syllecta source disable stripe --tenant shop --json`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteFirst(completeSources(f)),
		RunE:              changeSource(f, types.SourceChange{SourceSettings: types.SourceSettings{Enabled: &enabled}}),
	}
}

// changeSource returns the RunE of a subcommand that changes a source and prints it.
func changeSource(f *cli.TenantFlags, change types.SourceChange) cli.RunE {
	return asSource(f, func(ctx context.Context, c *client.Client, id string, _ []string) error {
		changed, err := c.UpdateSource(ctx, id, change)
		return reportSource(f, changed, err)
	})
}

// sourceFlags are the flags that set the fields of a source.
type sourceFlags struct {
	callbackURL    string
	eventTypes     []string
	options        string
	raw            bool
	dedupe         string
	dedupeWindow   time.Duration
	retryDelays    []string
	maxConcurrency int64
	maxPerSecond   int64
	resignFile     string
	headers        headerFlags
	routing        routingFlags
}

func (m *sourceFlags) addTo(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&m.options, "options", "",
		"provider options as a JSON `object`, such as {\"toleranceSeconds\":60}; {} removes all options")
	flags.BoolVar(&m.raw, "raw", false,
		"deliver the provider's original body and headers instead of normalized JSON; your service should still verify Syllecta's "+
			"signature, not the provider's")
	flags.StringVar(&m.dedupe, "dedupe", "",
		"`rule` for detecting duplicates: \"id\" compares event IDs; \"content\" also compares the content and query; \"auto\" uses "+
			"\"id\" if the ID is guaranteed to be unique, and \"content\" otherwise; \"off\" disables deduplication; "+
			"a generic event without an ID is a duplicate only with \"content\"")
	cli.CompleteFlag(cmd, "dedupe", cobra.FixedCompletions(dedupeRules, cobra.ShellCompDirectiveNoFileComp))
	flags.DurationVar(&m.dedupeWindow, "dedupe-window", 0, "length of `time` during which a resent event is recognized as a duplicate, such as 7d")
	m.routing.addOrderTo(cmd)
	m.addDestinationTo(cmd)
}

// addDestinationTo adds the flags for the fields that each destination has.
func (m *sourceFlags) addDestinationTo(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&m.callbackURL, "callback-url", "",
		"`url` to deliver events to, or \"listener\" for \"syllecta listen\"; without a URL, events are not delivered")
	m.addEventTypesTo(cmd)
	m.addResignTo(cmd)
	flags.StringSliceVar(&m.retryDelays, "retry-delays", nil,
		"wait `times` between delivery attempts, such as 5s,5m,1h; \"\" uses the default schedule")
	flags.Int64Var(&m.maxConcurrency, "max-concurrency", 0, "maximum `number` of concurrent deliveries; 0 uses the default of 4")
	flags.Int64Var(&m.maxPerSecond, "max-per-second", 0, "maximum `number` of deliveries per second; 0, the default, means no limit")
	m.headers.addTo(cmd)
	m.routing.addFilterTo(cmd)

	for _, name := range sourceFlagNames {
		switch name {
		case "raw", "no-headers", "dedupe", "header-file", resignFlag:
			continue // these flags take no value, have their own choices, or take a file
		}
		if flags.Lookup(name) != nil {
			cli.CompleteFlag(cmd, name, cobra.NoFileCompletions)
		}
	}
}

func (m *sourceFlags) addEventTypesTo(cmd *cobra.Command) {
	// A StringSlice would remove the quotes that mark a type with a space.
	cmd.Flags().StringArrayVar(&m.eventTypes, "event-types", nil,
		"deliver only event types that match these `patterns`, such as 'invoice.*,refund.created'; a type with a space needs "+
			"its own quotes, as in '\"Order Created\"'; \"\" matches all types")
}

var dedupeRules = []string{"auto", "id", "content", "off"}

// sourceFlagNames are the names of all sourceFlags. The subcommands for destinations have only some of these flags.
var sourceFlagNames = []string{
	"callback-url", "event-types", "options", "raw", "dedupe", "dedupe-window", "retry-delays", "max-concurrency", "max-per-second",
	"header-file", "header", "no-headers", "filter", "order-by", "timeout", resignFlag,
}

// read checks the flags that were given, and copies their values.
func (m *sourceFlags) read(t *cli.Terminal, cmd *cobra.Command, to *types.SourceSettings) (err error) {
	if err := m.check(cmd); err != nil {
		return err
	}
	if to.ResignSecret, err = m.readResignSecret(t, cmd); err != nil {
		return err
	}
	if to.Headers, to.TimeoutSeconds, err = m.headers.read(cmd); err != nil {
		return err
	}
	if err := m.routing.read(cmd, to); err != nil {
		return err
	}

	to.CallbackURL = cli.IfGiven(cmd, "callback-url", &m.callbackURL)
	to.Raw = cli.IfGiven(cmd, "raw", &m.raw)
	to.MaxConcurrency = cli.IfGiven(cmd, "max-concurrency", &m.maxConcurrency)
	to.MaxPerSecond = cli.IfGiven(cmd, "max-per-second", &m.maxPerSecond)
	to.Dedupe = m.dedupe
	to.DedupeWindowSeconds = int64(m.dedupeWindow / time.Second)
	if cmd.Flags().Changed("options") {
		if to.Options, err = parseOptions(m.options); err != nil {
			return err
		}
	}
	if cmd.Flags().Changed("event-types") {
		if to.EventTypes, err = parseEventTypes(m.eventTypes); err != nil {
			return err
		}
	}
	if cmd.Flags().Changed("retry-delays") {
		to.RetryDelaysSeconds = make([]int64, len(m.retryDelays))
		for i, text := range m.retryDelays {
			if to.RetryDelaysSeconds[i], err = delaySeconds(text); err != nil {
				return err
			}
		}
	}
	return nil
}

// parseOptions parses the JSON of --options. It refuses unknown fields.
func parseOptions(text string) (*types.SourceOptions, error) {
	options := new(types.SourceOptions)
	err := input.Object(text, options)
	if errors.Is(err, input.ErrNotObject) {
		return nil, cli.UsageErrorf(`--options: %w such as {"toleranceSeconds":60}`, err)
	}
	if err != nil {
		return nil, cli.UsageErrorf("--options: %w", err)
	}
	return options, nil
}

// parseEventTypes returns the patterns of --event-types. Without an error it never returns nil, because nil would leave the
// setting unchanged, whereas an empty list selects all types.
func parseEventTypes(values []string) ([]string, error) {
	patterns, err := input.Patterns(strings.Join(values, ","))
	if errors.Is(err, input.ErrSpaceInPattern) {
		return nil, cli.UsageErrorf(`--event-types: %w (in a shell, '"Order Created"')`, err)
	}
	if err != nil {
		return nil, cli.UsageErrorf("--event-types: %w", err)
	}
	return patterns, nil
}

// isWholeSeconds reports whether d is a whole number of seconds from low to high.
func isWholeSeconds(d, low, high time.Duration) bool {
	return low <= d && d <= high && d%time.Second == 0
}

// delaySeconds parses the delay before an attempt.
func delaySeconds(text string) (int64, error) {
	const longest = fsm.MaxRetryDelayMs * time.Millisecond
	d, err := input.Duration(text)
	if err != nil {
		return 0, cli.UsageErrorf("--retry-delays: invalid value %q: %w", cli.Shorten(text), err)
	}
	if !isWholeSeconds(d, 0, longest) {
		return 0, cli.UsageErrorf("--retry-delays: invalid value %q; it must be a duration in whole seconds up to %v, such as 5m",
			cli.Shorten(text), longest)
	}
	return int64(d / time.Second), nil
}

// check refuses invalid values.
func (m *sourceFlags) check(cmd *cobra.Command) error {
	if cmd.Flags().Changed("dedupe") && fsm.DedupeNamed(m.dedupe) == fsm.DedupeUnset {
		return cli.UsageErrorf("--dedupe: invalid value %q; it must be one of %s",
			cli.Shorten(m.dedupe), strings.Join(dedupeRules, ", "))
	}
	const low, high = fsm.MinDedupeWindowMs * time.Millisecond, fsm.MaxDedupeWindowMs * time.Millisecond
	if w := m.dedupeWindow; cmd.Flags().Changed("dedupe-window") && !isWholeSeconds(w, low, high) {
		return cli.UsageErrorf("--dedupe-window: invalid value %v; it must be a duration in whole seconds from %v to %v", w, low, high)
	}
	if len(m.retryDelays) > fsm.MaxRetryDelays {
		return cli.UsageErrorf("--retry-delays: at most %d are allowed", fsm.MaxRetryDelays)
	}
	if err := cli.InRange("max-concurrency", m.maxConcurrency, 0, fsm.MaxSourceConcurrency); err != nil {
		return err
	}
	return cli.InRange("max-per-second", m.maxPerSecond, 0, fsm.MaxSourceRate)
}

// These are the default and the limit of --overlap, the time for which a replaced signing secret stays valid.
const (
	defaultOverlap = fsm.DefaultSigningOverlapMs * time.Millisecond
	maxOverlap     = fsm.MaxSigningOverlapMs * time.Millisecond
)

// providerCompletions returns the known providers.
func providerCompletions() []cobra.Completion {
	var offers []cobra.Completion
	for _, p := range webhook.Providers() {
		offers = append(offers, cli.Offer(p.Name, p.Title))
	}
	return offers
}

// completeSources returns the shell completion for one argument. It offers the tenant's sources.
func completeSources(f *cli.TenantFlags) cobra.CompletionFunc {
	list := func(c *client.Client, ctx context.Context) (*types.SourceList, error) {
		return c.Sources(ctx, types.SourceQuery{})
	}
	return cli.CompleteWith(f.Client, list, func(all *types.SourceList) (offers []cobra.Completion) {
		for i := range all.Sources {
			offers = append(offers, cli.Offer(sourceTitle(&all.Sources[i]), all.Sources[i].CallbackURL))
		}
		return offers
	})
}
