package recordcmd

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/bench"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/internal/input"
	"github.com/syllecta/syllecta/internal/secretfile"
	"github.com/syllecta/syllecta/internal/words"
)

const benchHelp = `Generate load on a cluster, and measure throughput and latency. SCENARIO is one of:

  claim     claim new keys
  complete  claim a new key, then save its result with a PUT
  replay    claim completed keys, which are created before the measurement starts
  contend   claim a few hot keys; the winner releases the lock, and the others try another key
  mixed     claim a mix of keys: 70% new, 25% completed, 5% locked
  batch     claim many new keys per request with POST /v1/records

Without --rate, each connection sends its next request as soon as it receives the previous response.
With --rate, requests are scheduled at equal intervals, and each is sent by the next free
connection. Latency is then measured from the scheduled time, and the result shows how many
scheduled requests were not sent.

The load is sent to the leader, and follows it if leadership changes. The API key is sent only to
cluster members: the nodes in --server and, if you provide an admin token, the nodes that the
cluster lists.

In the results, an operation is a claim that received a response. Errors are counted by kind, and do
not stop the run. Latencies include only successful requests. CPU time per request is the total for
all nodes whose /metrics endpoint is readable, and the benchmark's own CPU time is shown next to it.

If you provide an admin token but no API key, the command creates a key for the tenant "bench", and
revokes it at the end. The records that it creates expire after --ttl-seconds.`

// benchFlags are the flags of bench.
type benchFlags struct {
	*cli.AdminFlags
	apiKeyFile string
	options    bench.Options
}

func newBench(t *cli.Terminal) *cobra.Command {
	f := &benchFlags{AdminFlags: cli.NewAdminFlags(t)}
	cmd := &cobra.Command{
		Use:   "bench SCENARIO",
		Short: "Benchmark a cluster",
		Long:  benchHelp,
		Example: `  syllecta bench claim --admin-token-file token
  syllecta bench complete --connections 256 --duration 30s --json
  syllecta bench replay --keys 100000 --rate 5000
  SYLLECTA_API_KEY=ck_… syllecta bench mixed --server http://10.0.0.1:4000,http://10.0.0.2:4000,http://10.0.0.3:4000`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: completeScenario,
	}
	f.addTo(cmd)
	cmd.RunE = cli.Verb(func(cmd *cobra.Command, args []string) error {
		f.options.Scenario, _ = input.Choice(args[0], bench.Scenarios...)
		return f.run(cmd.Context())
	})
	return cmd
}

func (f *benchFlags) addTo(cmd *cobra.Command) {
	flags := cmd.Flags()
	o := &f.options
	flags.SortFlags = false
	flags.IntVar(&o.Connections, "connections", 64, "`number` of connections; each sends one request at a time")
	flags.Float64Var(&o.Rate, "rate", 0,
		"target rate in `requests` per second, across all connections (default as fast as the cluster allows)")
	flags.DurationVar(&o.Duration, "duration", 10*time.Second, "how long to measure")
	flags.DurationVar(&o.WarmUp, "warm-up", 2*time.Second, "how long to generate load before the measurement starts")
	flags.DurationVar(&o.Timeout, "timeout", 5*time.Second,
		"count a request as failed if there is no response within this time, plus up to one second")
	flags.IntVar(&o.KeyBytes, "key-bytes", 40, "key length in `bytes`")
	flags.IntVar(&o.BodyBytes, "body-bytes", 200, "size of each JSON result in `bytes`")
	flags.IntVar(&o.Keys, "keys", 0,
		"`number` of completed keys for the replay and mixed scenarios (default 10000), or of hot keys for contend (default 16)")
	flags.IntVar(&o.BatchSize, "batch-size", 100, "`number` of claims per request in the batch scenario")
	flags.Int64Var(&o.TTLSeconds, "ttl-seconds", 0,
		"TTL of the records in `seconds` (default the length of the run plus five minutes)")
	flags.StringVar(&o.Scope, "scope", "bench", "scope in which to create the records")
	flags.StringVar(&f.apiKeyFile, "api-key-file", "",
		"`file` containing an API key [or the key itself in SYLLECTA_API_KEY]; by default, a key is created with the admin token")
	f.AdminFlags.AddTo(cmd)
}

func completeScenario(_ *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return bench.Scenarios, cobra.ShellCompDirectiveNoFileComp
}

var errNoBenchKey = errors.New("no API key: set SYLLECTA_API_KEY or specify --api-key-file; to create a key automatically, " +
	"specify --admin-token-file or set SYLLECTA_ADMIN_TOKEN_FILE")

func (f *benchFlags) run(ctx context.Context) error {
	if err := f.options.Check(); err != nil {
		return cli.UsageErrorf("%w", err)
	}
	c, err := f.cluster()
	if err != nil {
		return err
	}

	progress := func(phase string, total time.Duration, counts func() (int64, int64)) func() {
		return showLoad(f.Term, phase, total, counts)
	}
	result, err := bench.Run(ctx, c, f.options, progress)
	if errors.Is(err, bench.ErrUnknownLeader) {
		err = cli.UsageErrorf("%w", err)
	}
	if result == nil {
		return err
	}
	return errors.Join(f.report(result), err)
}

// cluster returns the servers, credentials and TLS settings for the load, from the flags and the environment.
func (f *benchFlags) cluster() (c bench.Cluster, err error) {
	for _, address := range f.Addresses() {
		u, err := url.Parse(address)
		if err != nil || u.Host == "" {
			return c, cli.UsageErrorf("server: %q is not allowed; it must be a URL such as %s", address, cli.DefaultServer)
		}
		c.Servers = append(c.Servers, u)
	}
	if c.Admin, err = f.AdminClient(); err != nil && !errors.Is(err, cli.ErrNoAdminToken) {
		return c, err
	}
	c.APIKey = f.Term.Variable("SYLLECTA_API_KEY")
	if f.apiKeyFile != "" {
		if c.APIKey, err = cli.ReadAPIKey(f.apiKeyFile); err != nil {
			return c, err
		}
	}
	f.Term.UsesAPIKey = c.APIKey != ""
	if c.APIKey == "" && c.Admin == nil {
		return c, cli.Fail(cli.ExitNotAuthorised, errNoBenchKey)
	}
	c.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	file, err := input.Path(f.CAFile())
	if err != nil {
		return c, cli.UsageErrorf("CA file: %w", err)
	}
	if file != "" {
		c.TLS.RootCAs = x509.NewCertPool()
		if err := secretfile.AddCertificates(c.TLS.RootCAs, file); err != nil {
			return c, cli.UsageErrorf("CA file: %w", err)
		}
	}
	return c, nil
}

// report prints the figures of the run. It returns an error if no request succeeded.
func (f *benchFlags) report(r *bench.Result) error {
	err := f.Term.Print(r, func() error { return f.Term.PrintText(benchText(f.Term, r)) })
	if err == nil && r.Requests == 0 {
		err = errors.New("no request succeeded")
	}
	return err
}

// benchText formats the result as text.
func benchText(t *cli.Terminal, r *bench.Result) string {
	load := t.NewTable("SCENARIO", "CONNECTIONS", "RATE", "SECONDS", "REQUESTS", "REQUESTS/S", "OPERATIONS/S")
	rate := "closed loop"
	if r.Rate > 0 {
		rate = fmt.Sprintf("%.0f/s", r.Rate)
	}
	load.AppendRow([]any{
		r.Scenario, r.Connections, rate, fmt.Sprintf("%.1f", r.DurationSeconds), r.Requests,
		fmt.Sprintf("%.0f", r.RequestsPerSecond), fmt.Sprintf("%.0f", r.OperationsPerSecond),
	})
	return load.Render() + "\n\n" + latencyTable(t, r) + "\n\n" + benchNotes(r)
}

func latencyTable(t *cli.Terminal, r *bench.Result) string {
	w := t.NewTable("LATENCY IN MS", "MEAN", "P50", "P90", "P99", "P99.9", "MAX")
	add := func(name string, l bench.Latency) {
		cells := []any{name}
		for _, v := range []float64{l.Mean, l.P50, l.P90, l.P99, l.P999, l.Max} {
			cells = append(cells, fmt.Sprintf("%.2f", v))
		}
		w.AppendRow(cells)
	}
	for _, call := range slices.Sorted(maps.Keys(r.LatencyMsByCall)) {
		add(call, r.LatencyMsByCall[call])
	}
	if len(r.LatencyMsByCall) != 1 {
		add("all", r.LatencyMs)
	}
	return w.Render()
}

// benchNotes returns the lines below the tables: outcomes, errors, resource usage and the leader.
func benchNotes(r *bench.Result) string {
	o := r.Outcomes
	var b strings.Builder
	fmt.Fprintf(&b, "outcomes  %s\n", countsText([]string{"locked", "cached", "in progress", "stored", "released"},
		[]int64{o.Locked, o.Cached, o.InProgress, o.Stored, o.Released}))
	kinds := slices.Sorted(maps.Keys(r.Errors))
	sums := make([]int64, len(kinds))
	for i, kind := range kinds {
		sums[i] = r.Errors[kind]
	}
	fmt.Fprintf(&b, "errors    %s\n", countsText(kinds, sums))
	if r.Unsent > 0 {
		fmt.Fprintf(&b, "unsent    %d scheduled requests found no free connection; lower --rate or raise --connections\n", r.Unsent)
	}
	if r.ServerNodes > 0 {
		fmt.Fprintf(&b, "CPU       %.1f µs per request on %d of %d nodes, %.1f µs in this program\n",
			r.ServerCPUMicrosPerRequest, r.ServerNodes, r.NodesAsked, r.GeneratorCPUMicrosPerRequest)
		fmt.Fprintf(&b, "memory    %s in the largest node\n", words.Size(r.ServerMaxRSSBytes))
	} else {
		fmt.Fprintf(&b, "CPU       %.1f µs per request in this program; no node reported its CPU time\n",
			r.GeneratorCPUMicrosPerRequest)
	}
	changes := "for the whole run"
	if r.LeaderChanges > 0 {
		changes = "at the end, after " + cli.Count(int(r.LeaderChanges), "change")
	}
	fmt.Fprintf(&b, "leader    %s, %s\n", cli.Printable(r.Leader), changes)
	return b.String()
}

// countsText lists counts with their names, as in "busy 12, timeout 1". It omits counts of zero.
func countsText(names []string, counts []int64) string {
	var parts []string
	for i, n := range counts {
		if n > 0 {
			parts = append(parts, fmt.Sprintf("%s %d", cli.Printable(names[i]), n))
		}
	}
	if len(parts) == 0 {
		return "none"
	}
	return strings.Join(parts, ", ")
}

// showLoad shows the progress of one phase of the benchmark, until the returned function finish is called.
func showLoad(t *cli.Terminal, phase string, total time.Duration, counts func() (answered, failed int64)) (finish func()) {
	start := time.Now()
	last := int64(0)
	return t.StartMeter(func(since time.Duration) string {
		answered, failed := counts()
		perSecond := float64(answered-last) / since.Seconds()
		last = answered
		return loadText(phase, time.Since(start), total, answered, failed, perSecond)
	})
}

// loadText returns a progress line such as "measuring, 5s of 10s: 122400 requests, 24480/s now, 3 errors". total is 0 if the
// length of the phase is unknown.
func loadText(phase string, elapsed, total time.Duration, answered, failed int64, perSecond float64) string {
	of := ""
	if total > 0 {
		of = " of " + total.String()
	}
	return fmt.Sprintf("%s, %s%s: %s, %.0f/s now, %s", phase, elapsed.Round(time.Second), of,
		cli.Count(answered, "request"), perSecond, cli.Count(failed, "error"))
}
