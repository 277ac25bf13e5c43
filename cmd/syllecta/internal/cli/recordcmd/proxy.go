package recordcmd

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/net/http/httpguts"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/hangup"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/proxy"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/input"
)

// keyCheckTimeout is how long the start of a proxy waits for the cluster to judge its API key.
const keyCheckTimeout = 2 * time.Second

// proxyGOGC saves about 16 MB with 1,000 connections, against Go's 100.
const proxyGOGC = 50

type proxyFlags struct {
	*cli.AdminFlags
	proxy.Config
	apiKeyFile, listen, metricsListen, upstream string
	releaseStatuses                             []string
	releaseStatusesSet                          bool
}

func newProxy(t *cli.Terminal) *cobra.Command {
	f := &proxyFlags{AdminFlags: cli.NewAdminFlags(t)}
	cmd := &cobra.Command{
		Use:   "proxy --upstream URL --scope SCOPE --principal-header NAME [flags]",
		Short: "Give an unchanged HTTP service the header Idempotency-Key",
		Long: `Run a reverse proxy for an HTTP service. Of all requests with the same Idempotency-Key and principal, the
service gets one, with the header Syllecta-Fence. The others get its response. All other requests,
streams and WebSockets pass through.

A replay does not reach the service's authentication. So the principal must be a credential, such
as Authorization or a session cookie, or be set by a gateway in front.

The key is released if the service cannot be reached, gets no whole request, or responds 503. After
another 5xx, or if the connection breaks or times out, the outcome is unknown: retries get 409 until
somebody completes or deletes the record, or its TTL ends.`,
		Example: `  syllecta proxy --upstream http://127.0.0.1:3000 --scope payments --principal-header Authorization
  syllecta proxy --listen :8080 --upstream http://127.0.0.1:3000 --scope shop --principal-cookie PHPSESSID`,
		RunE: cli.Verb(func(cmd *cobra.Command, _ []string) error {
			f.releaseStatusesSet = cmd.Flags().Changed("release-statuses")
			return f.serve(cmd.Context())
		}),
	}
	flags := cmd.Flags()
	f.AddServers(flags)
	flags.StringVar(&f.apiKeyFile, "api-key-file", "", "`file` with an API key [SYLLECTA_API_KEY with the key itself]")
	flags.StringVar(&f.listen, "listen", "127.0.0.1:8080", "`host:port` for callers")
	flags.StringVar(&f.metricsListen, "metrics-listen", "", "`host:port` for /healthz, /readyz and /metrics (default: none)")
	flags.StringVar(&f.upstream, "upstream", "", "`url` of the service; required")
	flags.StringVar(&f.Scope, "scope", "", "`name` of a group of keys, such as payments; required")
	flags.StringVar(&f.PrincipalHeader, "principal-header", "", "`name` of the header that tells callers apart; this or --principal-cookie is required")
	flags.StringVar(&f.PrincipalCookie, "principal-cookie", "", "`name` of the cookie that tells callers apart")
	flags.StringSliceVar(&f.Methods, "methods", []string{"POST", "PATCH"}, "`methods` to protect, separated by commas")
	flags.BoolVar(&f.Required, "required", false, "refuse a request of these methods without a key")
	flags.DurationVar(&f.Wait, "wait", 0, "how long a retry waits for the first request, before it gets 409")
	flags.BoolVar(&f.KeepServerErrors, "keep-server-errors", false, "save the service's 5xx responses, too, so that it does not run again")
	flags.BoolVar(&f.AtMostOnce, "at-most-once", true, "refuse retries after an unknown outcome; with =false they run when the lease has expired")
	flags.StringSliceVar(&f.releaseStatuses, "release-statuses", []string{"503"}, "5xx `statuses` or ranges after which a retry runs with --at-most-once, such as 503,520-529")
	flags.StringSliceVar(&f.AllowOrigins, "allow-origins", nil, "`origins` whose pages may read the proxy's own responses, such as https://shop.example, or *")
	flags.BoolVar(&f.FailOpen, "fail-open", false, "pass requests on unprotected if the cluster cannot be reached or a limit is used up")
	flags.DurationVar(&f.Lease, "lease", time.Minute, "how long a key stays locked after a proxy has died: 1s to 24h")
	flags.DurationVar(&f.TTL, "ttl", 0, "how long a response is kept (default: the cluster's, 24h)")
	flags.StringVar(&f.DocsURL, "docs-url", "", "`url` of your page about idempotency keys, as the type of problems")
	flags.DurationVar(&f.Timeout, "timeout", 5*time.Minute, "how long the service may be silent about a request with a key, or stream on without its caller")
	flags.DurationVar(&f.DrainTimeout, "drain-timeout", 25*time.Second, "how long running requests may go on after SIGTERM")
	return cmd
}

// check completes f.Config, or names the flag that is wrong.
func (f *proxyFlags) check() (err error) {
	f.PrincipalHeader, f.PrincipalCookie = input.Value(f.PrincipalHeader), input.Value(f.PrincipalCookie)
	f.Methods = strings.Fields(strings.ToUpper(strings.Join(f.Methods, " ")))
	isToken := httpguts.ValidHeaderFieldName
	switch f.Upstream, err = url.Parse(f.upstream); {
	case err != nil || f.Upstream.Scheme != "http" && f.Upstream.Scheme != "https" || f.Upstream.Hostname() == "":
		return cli.UsageErrorf("--upstream must be the http or https URL of the service, such as http://127.0.0.1:3000")
	case f.Upstream.User != nil || f.Upstream.RawQuery != "" || f.Upstream.Fragment != "":
		return cli.UsageErrorf("--upstream must have no user, query or fragment")
	case f.Scope == "" || len(f.Scope) > fsm.MaxScopeBytes:
		return cli.UsageErrorf("--scope is required: a name of 1 to %d bytes, such as payments", fsm.MaxScopeBytes)
	case (f.PrincipalHeader == "") == (f.PrincipalCookie == ""):
		return cli.UsageErrorf("name either --principal-header or --principal-cookie, so that a saved response never reaches another caller")
	case !isToken(f.PrincipalHeader + f.PrincipalCookie):
		return cli.UsageErrorf("--principal-header and --principal-cookie take only a name, such as Authorization or PHPSESSID")
	case len(f.Methods) == 0 || slices.ContainsFunc(f.Methods, func(method string) bool { return !isToken(method) }):
		return cli.UsageErrorf("--methods must name HTTP methods, such as POST,PATCH")
	case f.Lease.Milliseconds() < fsm.MinLeaseMs || f.Lease.Milliseconds() > fsm.MaxLeaseMs:
		return cli.UsageErrorf("--lease: %s is not allowed; it must be 1s to 24h", f.Lease)
	case f.Wait < 0 || f.TTL < 0 || f.DrainTimeout < 0:
		return cli.UsageErrorf("--wait, --ttl and --drain-timeout must not be negative")
	case f.Timeout <= 0:
		return cli.UsageErrorf("--timeout must be more than 0")
	}
	for i, origin := range f.AllowOrigins {
		if f.AllowOrigins[i], err = proxy.ParseOrigin(strings.TrimSpace(origin)); err != nil {
			return cli.UsageErrorf("--allow-origins: value %d: %w", i+1, err) // the value may be a URL with a password
		}
	}
	if f.AtMostOnce && !f.KeepServerErrors {
		f.ReleaseStatuses, err = parseServerErrors(f.releaseStatuses)
	} else if f.releaseStatusesSet {
		err = cli.UsageErrorf("--release-statuses has no effect with --keep-server-errors or --at-most-once=false; leave one of them out")
	}
	return err
}

// parseServerErrors reads --release-statuses. It never returns a nil list, which would choose the middleware's default.
func parseServerErrors(values []string) ([]int, error) {
	statuses := []int{}
	for _, value := range values {
		first, last, isRange := strings.Cut(strings.TrimSpace(value), "-")
		if !isRange {
			last = first
		}
		from, _ := strconv.Atoi(first) // an error gives a number outside of the range
		to, _ := strconv.Atoi(last)
		if from < 500 || to < from || to > 599 {
			return nil, cli.UsageErrorf("--release-statuses: %q is not allowed; name statuses or ranges from 500 to 599, such as 503,520-529", value)
		}
		for status := from; status <= to; status++ {
			statuses = append(statuses, status)
		}
	}
	return statuses, nil
}

func (f *proxyFlags) serve(ctx context.Context) error {
	if err := f.check(); err != nil {
		return err
	}
	c, err := f.PatientClient(f.apiKeyFile)
	if err != nil {
		return cli.UsageErrorf("%w", err)
	}
	if f.Logger, err = f.Term.NewLogger("info", "auto"); err != nil {
		return err
	}
	defer hangup.Handle(func() { f.Logger.Info("got SIGHUP; going on; a new API key or CA needs a restart") })()
	p, err := proxy.New(c, f.Config)
	if err != nil {
		return err
	}
	asking, cancel := context.WithTimeout(ctx, keyCheckTimeout)
	defer cancel()
	if _, err := c.Whoami(asking); client.CodeOf(err) == "invalid_api_key" {
		return err
	} else if err != nil { // requests without a key need no cluster
		f.Logger.Warn("cannot check the API key", "error", err)
	}
	callers, err := listenAt("listen", f.listen)
	if err != nil {
		return err
	}
	defer callers.Close()
	var metrics net.Listener
	if f.metricsListen != "" {
		if metrics, err = listenAt("metrics-listen", f.metricsListen); err != nil {
			return err
		}
	}
	if f.Term.Env("GOGC") == "" {
		debug.SetGCPercent(proxyGOGC)
	}
	return p.Serve(ctx, callers, metrics)
}

func listenAt(flag, address string) (net.Listener, error) {
	address = input.Value(address)
	if _, _, err := net.SplitHostPort(address); err != nil {
		return nil, cli.UsageErrorf("--%s must be host:port, such as 127.0.0.1:8080", flag)
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("--%s: %w", flag, err)
	}
	return l, nil
}
