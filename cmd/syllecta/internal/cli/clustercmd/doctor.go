package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/internal/words"
)

func newDoctor(t *cli.Terminal) *cobra.Command {
	f := cli.NewAdminFlags(t)
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Diagnose problems and suggest fixes",
		Long: `Diagnose problems with the cluster, and suggest commands that fix them. This makes no changes, and
works even if the cluster has no leader.

The command checks the connection from this machine (name resolution, TCP, TLS and the admin token),
reads the cluster's warnings, and checks whether each node is ready. If you connect through a load
balancer, this machine does not need direct access to the nodes.

In the output, ✕ marks something that is failing now, and ! marks something that may fail soon. A
note appears if scheduled backups are not configured. Notes do not affect the exit code, and neither
does the warning about single events that have failed at least three times.

The command exits with 0 if everything is healthy, 1 if something needs attention, 4 if the admin
token is rejected, and 6 if no node responds.

If you expect a warning, pass its code to --ignore. The warning is still printed, but no longer
causes exit code 1. To see the codes, use --json.`,
		Example: `  syllecta doctor
  syllecta doctor --ignore locks_lapsed
  syllecta doctor --server https://10.0.0.11:4000,https://10.0.0.12:4000 --json`,
	}
	f.AddTo(cmd)
	f.AddOperator(cmd)
	// Any code is accepted, because the cluster may run a newer release than this binary.
	ignored := cmd.Flags().StringSlice("ignore", nil, "do not exit with 1 for warnings with this `code`; can be repeated")
	cmd.RunE = cli.Verb(func(cmd *cobra.Command, _ []string) error {
		d, err := diagnose(f, cmd.Context())
		if err = cmp.Or(err, cmd.Context().Err()); err != nil {
			return err
		}

		// "error" sorts before "warning".
		slices.SortStableFunc(d.Warnings, func(a, b types.Warning) int { return cmp.Compare(a.Severity, b.Severity) })
		d.Warnings = cli.OrEmpty(d.Warnings)
		d.Passed = cli.OrEmpty(d.Passed)
		d.Notes = cli.OrEmpty(d.Notes)
		if err := t.Print(d, func() error { return t.PrintText(diagnosisText(t, d)) }); err != nil {
			return err
		}
		if !d.fails(*ignored) {
			return nil
		}
		return cli.FailSilently(d.exit, errors.New(d.Summary))
	})
	return cmd
}

// codeEventsStuck is always ignored, because one event that a handler rejects must not fail a script that checks the cluster.
const codeEventsStuck = "events_stuck"

// fails reports whether the command must exit with d.exit, although the user ignores the warnings with these codes.
func (d *diagnosis) fails(ignored []string) bool {
	if d.exit != cli.ExitFailure {
		return true // the cluster could not be checked at all
	}
	// Ignored warnings may have pushed others out of a full list. Stuck events come last, so they hide no other code.
	if d.More > 0 && !d.has(codeEventsStuck) {
		return true
	}
	return slices.ContainsFunc(d.Warnings, func(w types.Warning) bool {
		return w.Code != codeEventsStuck && !slices.Contains(ignored, w.Code)
	})
}

// diagnosis has the cluster's own warnings, and warnings about the connections from this machine to the nodes.
type diagnosis struct {
	Summary string `json:"summary"`
	types.WarningList
	Notes []note `json:"notes"`
	exit  int    // the exit code if there are warnings
}

// note is advice about a set-up that may be intended. Unlike a warning, it does not change the exit code.
type note struct {
	Code   string `json:"code"`
	Text   string `json:"text"`
	Action string `json:"action"`
}

var noBackups = note{
	Code:   "no_backups",
	Text:   "Scheduled backups are not configured: no node sets backup_dir or backup_url",
	Action: "to set them up, see: syllecta manual tasks/backup.md",
}

// The codes of the doctor's own checks.
const (
	codeNoConnection = "no_connection"
	codeTokenRefused = "token_refused"
	codeNotReady     = "not_ready"
	codeTwoClusters  = "two_clusters" // the cluster reports this code, too
)

// probe is the result of the requests to one address.
type probe struct {
	url      string
	client   *client.Client
	readyErr error // nil if the node is ready

	// view and viewErr are the result of a request for the cluster's status. That request carries the admin token, so
	// it goes only to servers that the user has named.
	view    *types.Cluster
	viewErr error
}

// probeAll probes the addresses concurrently, so that the timeouts of hanging nodes overlap. With an empty token, it only
// asks whether the nodes are ready.
func probeAll(f *cli.AdminFlags, ctx context.Context, urls []string, token string) ([]probe, error) {
	probes := make([]probe, len(urls))
	var wg sync.WaitGroup
	defer wg.Wait()
	for i, url := range urls {
		c, err := f.ConnectTo([]string{url}, client.WithAdminToken(cmp.Or(token, "none")), client.WithoutRetries())
		if err != nil {
			return nil, err
		}
		wg.Go(func() {
			p := probe{url: strings.TrimSuffix(url, "/"), client: c, readyErr: c.Ready(ctx)}
			if token != "" && p.responds() {
				p.view, p.viewErr = c.Cluster(ctx)
			}
			probes[i] = p
		})
	}
	return probes, nil
}

// responds reports whether the node has said that it is ready, or has said with status 503 that it is not.
func (p *probe) responds() bool {
	if p.readyErr == nil {
		return true
	}
	e, ok := errors.AsType[*client.Error](p.readyErr)
	return ok && e.Status == http.StatusServiceUnavailable
}

// isBusy reports whether the node has rejected the request for the cluster's status as busy. A node without free connections
// does that, although it still reports that it is ready.
func (p *probe) isBusy() bool {
	e, ok := errors.AsType[*client.Error](p.viewErr)
	return ok && e.Code == "busy"
}

// hasNoCluster reports whether the node has said that it is not a member of a cluster.
func (p *probe) hasNoCluster() bool { return p.view != nil && p.view.Voters == 0 }

// node returns the member that has the probe's address, or nil.
func (p *probe) node(v *types.Cluster) *types.Node {
	if i := slices.IndexFunc(v.Nodes, func(n types.Node) bool { return n.NodeReport != nil && n.HTTPURL == p.url }); i >= 0 {
		return &v.Nodes[i]
	}
	return nil
}

// diagnose probes the servers that the user has named, then the other members that those servers know, and reads the
// cluster's warnings.
func diagnose(f *cli.AdminFlags, ctx context.Context) (*diagnosis, error) {
	token, err := f.Token()
	if err != nil {
		return nil, err
	}
	named, err := probeAll(f, ctx, f.Addresses(), token)
	if err != nil {
		return nil, err
	}
	best := bestProbe(named)
	if best == nil {
		return diagnoseWithoutView(named), nil
	}
	others, err := probeAll(f, ctx, unprobedURLs(best.view, named), "")
	if err != nil {
		return nil, err
	}

	d := &diagnosis{exit: cli.ExitFailure}
	if err := d.readWarnings(ctx, best.client); err != nil {
		return nil, err
	}
	d.compareClusters(named)
	d.Summary = d.summarise(best.view)
	if best.view.LacksBackups() {
		d.Notes = append(d.Notes, noBackups)
	}
	d.checkConnections(best, named, others)
	d.addPassedChecks()
	return d, nil
}

// bestProbe returns a probe with a view of the cluster, or nil if none has one. It prefers a node that knows the leader,
// because a node that is cut off from the leader knows less. A node without a cluster knows least.
func bestProbe(probes []probe) *probe {
	var best *probe
	for i := range probes {
		p := &probes[i]
		if p.view == nil {
			continue
		}
		if p.view.LeaderID != "" {
			return p
		}
		if best == nil || !p.hasNoCluster() {
			best = p
		}
	}
	return best
}

// diagnoseWithoutView explains why none of the probed servers has returned the status of the cluster.
func diagnoseWithoutView(probes []probe) *diagnosis {
	d := &diagnosis{Summary: "No node is reachable.", exit: cli.ExitUnreachable}
	d.addProbes(probes, &types.Cluster{})
	if d.has(codeTokenRefused) {
		d.Summary = "The cluster rejected the admin token."
		d.exit = cli.ExitNotAuthorised
	} else if slices.ContainsFunc(probes, func(p probe) bool { return p.isBusy() }) {
		d.Summary = "No node serves requests from this machine."
	}
	return d
}

// unprobedURLs returns the URLs of the reachable members that are not among the probes.
func unprobedURLs(v *types.Cluster, probes []probe) []string {
	var urls []string
	for _, n := range v.Nodes {
		if !n.Reachable || n.HTTPURL == "" {
			continue
		}
		if !slices.ContainsFunc(probes, func(p probe) bool { return p.url == n.HTTPURL }) {
			urls = append(urls, n.HTTPURL)
		}
	}
	return urls
}

// compareClusters adds a warning if the named servers belong to different clusters. Neither cluster may know of the other, but
// a client with this list of servers uses both.
func (d *diagnosis) compareClusters(named []probe) {
	urlsByCluster := map[string][]string{}
	for _, p := range named {
		if p.view != nil && !p.hasNoCluster() && p.view.ClusterID != "" {
			urlsByCluster[p.view.ClusterID] = append(urlsByCluster[p.view.ClusterID], p.url)
		}
	}
	if len(urlsByCluster) < 2 || d.has(codeTwoClusters) {
		return
	}

	var clusters []string
	for _, id := range slices.Sorted(maps.Keys(urlsByCluster)) {
		clusters = append(clusters, id+" at "+strings.Join(urlsByCluster[id], ", "))
	}
	d.Passed = slices.DeleteFunc(d.Passed, func(code string) bool { return code == codeTwoClusters })
	// This warning comes first, because the others describe only one of the clusters.
	d.Warnings = slices.Insert(d.Warnings, 0, types.Warning{
		Code: codeTwoClusters, Severity: "error",
		Text:   "The servers belong to different clusters, so work may run twice: " + strings.Join(clusters, "; "),
		Action: "decide which cluster to keep; read the runbook with: syllecta manual emergencies/two-clusters.md",
	})
}

// checkConnections adds warnings about the probes. The parameter `best` is the probe that has returned the cluster's status.
// If this machine reaches no member at the member's own address, the address of `best` may be a load balancer. Clients on
// this machine then cannot follow a redirect to the leader, so that set-up works only if followers forward requests.
func (d *diagnosis) checkConnections(best *probe, named, others []probe) {
	all := slices.Concat(named, others)
	reachesMember := slices.ContainsFunc(all, func(p probe) bool { return p.responds() && p.node(best.view) != nil })
	switch {
	case reachesMember, best.hasNoCluster():
		d.addProbes(all, best.view)
	case best.view.Forwards:
		d.Summary += " This machine reaches the nodes only through " + best.url + "."
		d.addProbes(named, best.view)
	default:
		before := len(d.Warnings)
		d.addProbes(all, best.view)
		if len(d.Warnings) > before {
			last := &d.Warnings[len(d.Warnings)-1]
			last.Action += "\nif " + best.url + " is a load balancer, followers must forward: set --public-url on all nodes"
		}
	}
}

// addPassedChecks records which of the doctor's own checks have passed.
func (d *diagnosis) addPassedChecks() {
	if !d.has(codeNoConnection) {
		d.Passed = append(d.Passed, codeNoConnection)
	}
	if !d.has(codeTokenRefused) {
		d.Passed = append(d.Passed, codeTokenRefused)
	}
	// Without a leader, addProbes omits the warnings about readiness, so their absence proves nothing.
	if !d.has(codeNotReady) && !d.has("no_leader") {
		d.Passed = append(d.Passed, codeNotReady)
	}
}

func (d *diagnosis) has(code string) bool {
	return slices.ContainsFunc(d.Warnings, func(w types.Warning) bool { return w.Code == code })
}

// isDown reports whether a node is down. It also consults the cluster's warnings, because they were read after the probes
// and so are newer than the status in n.
func (d *diagnosis) isDown(n *types.Node) bool {
	return !n.Reachable || slices.ContainsFunc(d.Warnings, func(w types.Warning) bool {
		return w.Code == "node_down" && w.Severity == "error" && w.Target == n.ID
	})
}

// readWarnings reads the cluster's warnings. The full list needs the leader. If that request fails, readWarnings uses only
// the warnings about nodes, which every node can provide.
func (d *diagnosis) readWarnings(ctx context.Context, c *client.Client) error {
	all, leaderErr := c.AllWarnings(ctx, types.WarningQuery{})
	aboutNodes, nodeErr := c.AllWarnings(ctx, types.WarningQuery{NodesOnly: true})
	if leaderErr != nil {
		if nodeErr != nil {
			return nodeErr
		}
		d.WarningList = *aboutNodes
		d.Warnings = append(d.Warnings, types.Warning{
			Code: codeNoConnection, Severity: "warning", Text: "The tenants were not checked: " + leaderErr.Error(),
			Action: "run syllecta doctor on a machine that can reach the leader",
		})
		return nil
	}

	d.WarningList = *all
	if nodeErr == nil {
		// The full list comes from the leader. If the leader runs an older release than the queried node, it lacks some of
		// that node's checks. Add the warnings of those checks.
		checked := func(w types.Warning) bool { return d.has(w.Code) || slices.Contains(d.Passed, w.Code) }
		d.Warnings = append(d.Warnings, slices.DeleteFunc(aboutNodes.Warnings, checked)...)
	}
	return nil
}

// addProbes adds a warning for each failed probe, unless a warning of the cluster already explains the failure.
func (d *diagnosis) addProbes(probes []probe, v *types.Cluster) {
	for _, p := range probes {
		w := types.Warning{Severity: "error", Target: p.url}
		silent := " does not respond: "
		if n := p.node(v); n != nil {
			if d.isDown(n) && !p.responds() {
				continue
			}
			w.Target = n.ID
			silent = " responds to the other nodes, but not to this machine: "
		}

		explainedByNoLeader := d.has("no_leader") && v.Voters != 0
		switch {
		case !p.responds():
			w.Code = codeNoConnection
			w.Text = silent + p.readyErr.Error()
			w.Action = cli.ConnectionStep(p.readyErr)
		case cli.ExitCode(p.viewErr) == cli.ExitNotAuthorised:
			w.Code = codeTokenRefused
			w.Text = " does not know this admin token"
			w.Action = "compare the node's token with the one in --admin-token-file, SYLLECTA_ADMIN_TOKEN or SYLLECTA_ADMIN_TOKEN_FILE\n" +
				"a node that cannot load a new token keeps the old one and logs the reason"
		case p.isBusy():
			w.Code = codeNotReady
			w.Text = " rejects requests: " + p.viewErr.Error()
			w.Action = "read the runbook with: syllecta manual emergencies/requests-failing.md"
		case p.readyErr != nil && p.hasNoCluster():
			w.Code = codeNotReady
			w.Text = " is not ready: " + p.readyErr.Error()
			w.Action = "read the runbook with: syllecta manual emergencies/cannot-join.md"
		case p.viewErr != nil, p.readyErr != nil && !explainedByNoLeader:
			w.Code = codeNotReady
			w.Text = " is not ready: " + cmp.Or(p.readyErr, p.viewErr).Error()
			w.Action = "check the node's log"
		default:
			continue
		}
		w.Text = w.Target + w.Text
		d.Warnings = append(d.Warnings, w)
	}
}

// summarise says whether the cluster works, and which node leads it.
func (d *diagnosis) summarise(v *types.Cluster) string {
	if v.Voters == 0 {
		return v.NodeID + " is not a member of a cluster."
	}
	health, _ := describeCluster(v)
	if v.LeaderID == "" || v.FailureTolerance < 0 {
		return v.ClusterName + " is unavailable; " + health + "."
	}
	ledFor := types.Roughly(time.Since(v.LeaderSince.Time))
	return fmt.Sprintf("%s %s. %s has led for %s.", d.verdict(v), health, v.LeaderID, ledFor)
}

// verdict returns the first sentence of the summary for a cluster that has a leader. The cluster counts as working if it has
// no errors other than node_down.
func (d *diagnosis) verdict(v *types.Cluster) string {
	if d.isFull(v) {
		return v.ClusterName + " is rejecting new claims and webhooks."
	}
	for _, w := range d.Warnings {
		if w.Severity == "error" && w.Code != "node_down" {
			return sentence(w)
		}
	}
	return v.ClusterName + " works."
}

// isFull reports whether the leader, or a voter that it needs for a majority, is out of disk space or memory.
func (d *diagnosis) isFull(v *types.Cluster) bool {
	full := map[string]bool{}
	for _, w := range d.Warnings {
		if w.Severity == "error" && (w.Code == "disk_low" || w.Code == "memory_low") {
			full[w.Target] = true
		}
	}
	if len(full) == 0 {
		return false
	}

	usableVoters := 0
	for _, n := range v.Nodes {
		if n.Voter && !d.isDown(&n) && !full[n.ID] {
			usableVoters++
		}
	}
	return full[v.LeaderID] || usableVoters <= v.Voters/2
}

// sentence formats a warning as text, with its tenant and the number of waiting events.
func sentence(w types.Warning) string {
	if w.Tenant != "" {
		w.Text = w.Tenant + ": " + w.Text
	}
	countsOtherThings := slices.Contains([]string{"source_refusing", "source_unmatched", "source_dropping", codeEventsStuck}, w.Code)
	if w.SourceID != "" && !countsOtherThings {
		w.Text += ". " + cli.Count(w.Count, "event") + words.Form(w.Count, " is waiting", " are waiting")
	}
	if !strings.HasSuffix(w.Text, "?") {
		w.Text += "."
	}
	return w.Text
}

func diagnosisText(t *cli.Terminal, d *diagnosis) string {
	var b strings.Builder
	b.WriteString(cli.Printable(d.Summary) + "\n\n")
	for _, w := range d.Warnings {
		sign := t.Paint(text.FgYellow, "!")
		if w.Severity == "error" {
			sign = t.Paint(text.FgRed, "✕")
		}
		b.WriteString(sign + " " + cli.Printable(sentence(w)) + "\n")
		for line := range strings.SplitSeq(w.Action, "\n") {
			b.WriteString("    " + cli.Printable(line) + "\n")
		}
	}
	if d.More > 0 {
		b.WriteString("Not shown: " + cli.Count(d.More, "more warning") + ".\n")
	}
	for _, n := range d.Notes {
		b.WriteString("Note: " + n.Text + ".\n    " + n.Action + "\n")
	}

	passed := len(d.Passed)
	if len(d.Warnings) == 0 {
		fmt.Fprintf(&b, "All %d checks passed.\n", passed)
	} else if passed > 0 {
		b.WriteString(cli.Count(passed, "other check") + " passed.\n")
	}
	return b.String()
}
