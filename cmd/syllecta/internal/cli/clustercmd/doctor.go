package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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
		Short: "Say what is wrong, and what to type",
		Long: `Say what is wrong, and what to type. This changes nothing, and works without a leader.

It checks the connection from this machine (name, TCP, TLS, admin token), reads the warnings of the
cluster, and asks every node whether it is ready. ✕ fails now, ! may fail soon. Behind a load
balancer, this machine need not reach the nodes themselves. If the cluster makes no scheduled
backups, a note says so. A note does not change the exit code.

It exits with 0 if all is well, 1 if something needs a look, 4 if the admin token is refused, and 6
if no node responds.`,
		Example: `  syllecta doctor
  syllecta doctor --server https://10.0.0.11:4000,https://10.0.0.12:4000 --json`,
	}
	f.AddTo(cmd)
	f.AddOperator(cmd)
	cmd.RunE = cli.Verb(func(cmd *cobra.Command, _ []string) error {
		d, err := diagnose(f, cmd.Context())
		if err = cmp.Or(err, cmd.Context().Err()); err != nil {
			return err
		}
		slices.SortStableFunc(d.Warnings, func(a, b types.Warning) int { return cmp.Compare(a.Severity, b.Severity) })
		d.Warnings, d.Passed = cli.OrEmpty(d.Warnings), cli.OrEmpty(d.Passed)
		d.Notes = cli.OrEmpty(d.Notes)
		if err := t.Print(d, func() error { return t.PrintText(diagnosisText(t, d)) }); err != nil || len(d.Warnings) == 0 {
			return err
		}
		return cli.FailSilently(d.exit, errors.New(d.Summary))
	})
	return cmd
}

// diagnosis has the warnings of the cluster, and those about the way from this machine to its nodes.
type diagnosis struct {
	Summary string `json:"summary"`
	types.WarningList
	Notes []note `json:"notes"`
	exit  int    // if there are warnings
}

// note is advice about a set-up that may be intended. Unlike a warning, it does not change the exit code.
type note struct {
	Code   string `json:"code"`
	Text   string `json:"text"`
	Action string `json:"action"`
}

var noBackups = note{
	Code:   "no_backups",
	Text:   "The cluster makes no scheduled backups: no node has backup_dir or backup_url",
	Action: "read how to set them up with: syllecta manual tasks/backup.md",
}

// The codes of the doctor's own checks.
const (
	codeNoConnection = "no_connection"
	codeTokenRefused = "token_refused"
	codeNotReady     = "not_ready"
)

// probe is what came of calling one address.
type probe struct {
	url    string
	client *client.Client
	ready  error
	// view and refused are the response to the admin token. Only servers that the user named get it.
	view    *types.Cluster
	refused error
}

// probeAll calls the addresses at the same time, so that it waits only once for all that hang. Without a token, it only asks
// whether they are ready.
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
			p := probe{url: strings.TrimSuffix(url, "/"), client: c, ready: c.Ready(ctx)}
			if token != "" && p.responds() {
				p.view, p.refused = c.Cluster(ctx)
			}
			probes[i] = p
		})
	}
	return probes, nil
}

func (p *probe) responds() bool {
	var e *client.Error
	return p.ready == nil || errors.As(p.ready, &e) && e.Status == http.StatusServiceUnavailable
}

// node returns the member that has the probe's address, or nil.
func (p *probe) node(v *types.Cluster) *types.Node {
	if i := slices.IndexFunc(v.Nodes, func(n types.Node) bool { return n.NodeReport != nil && n.HTTPURL == p.url }); i >= 0 {
		return &v.Nodes[i]
	}
	return nil
}

func diagnose(f *cli.AdminFlags, ctx context.Context) (*diagnosis, error) {
	token, err := f.Token()
	if err != nil {
		return nil, err
	}
	named, err := probeAll(f, ctx, f.Addresses(), token)
	if err != nil {
		return nil, err
	}
	var best *probe // a node that is cut off from the leader knows less
	for i := range named {
		if p := &named[i]; p.view != nil && (best == nil || best.view.LeaderID == "") {
			best = p
		}
	}
	if best == nil {
		d := &diagnosis{Summary: "No node responds.", exit: cli.ExitUnreachable}
		if d.addProbes(named, &types.Cluster{}); d.has(codeTokenRefused) {
			d.Summary, d.exit = "The cluster refuses the admin token.", cli.ExitNotAuthorised
		}
		return d, nil
	}
	var urls []string
	for _, n := range best.view.Nodes {
		if n.Reachable && n.HTTPURL != "" && !slices.ContainsFunc(named, func(p probe) bool { return p.url == n.HTTPURL }) {
			urls = append(urls, n.HTTPURL)
		}
	}
	others, err := probeAll(f, ctx, urls, "")
	if err != nil {
		return nil, err
	}
	d := &diagnosis{exit: cli.ExitFailure}
	if err := d.readWarnings(ctx, best.client); err != nil {
		return nil, err
	}
	d.Summary = d.summarise(best.view)
	if best.view.LacksBackups() {
		d.Notes = append(d.Notes, noBackups)
	}
	probes := append(named, others...)
	reachesNode := slices.ContainsFunc(probes, func(p probe) bool { return p.responds() && p.node(best.view) != nil })
	if !reachesNode && best.view.Forwards {
		d.Summary += " This machine reaches the nodes only through " + best.url + "."
		probes = named
	}
	own := len(d.Warnings)
	if d.addProbes(probes, best.view); !reachesNode && !best.view.Forwards && len(d.Warnings) > own {
		d.Warnings[len(d.Warnings)-1].Action += "\nif " + best.url + " is a load balancer, followers must forward: set --public-url on all nodes"
	}
	d.Passed = append(d.Passed, slices.DeleteFunc([]string{codeNoConnection, codeTokenRefused, codeNotReady}, func(code string) bool {
		return d.has(code) || code == codeNotReady && d.has("no_leader")
	})...)
	return d, nil
}

func (d *diagnosis) has(code string) bool {
	return slices.ContainsFunc(d.Warnings, func(w types.Warning) bool { return w.Code == code })
}

// isDown also looks at the warnings, because they are newer than n by the time that the probes took.
func (d *diagnosis) isDown(n *types.Node) bool {
	return !n.Reachable || slices.ContainsFunc(d.Warnings, func(w types.Warning) bool {
		return w.Code == "node_down" && w.Severity == "error" && w.Target == n.ID
	})
}

// readWarnings makes do with the warnings about nodes if this machine cannot ask the leader.
func (d *diagnosis) readWarnings(ctx context.Context, c *client.Client) error {
	list, why := c.AllWarnings(ctx, types.WarningQuery{})
	own, err := c.AllWarnings(ctx, types.WarningQuery{NodesOnly: true})
	if why != nil {
		if err != nil {
			return err
		}
		d.WarningList = *own
		d.Warnings = append(d.Warnings, types.Warning{
			Code: codeNoConnection, Severity: "warning", Text: "The tenants were not checked: " + why.Error(),
			Action: "run syllecta doctor on a machine that reaches the leader",
		})
		return nil
	}
	if d.WarningList = *list; err == nil { // a leader of an older release lacks some of the checks that this node makes
		checked := func(w types.Warning) bool { return d.has(w.Code) || slices.Contains(d.Passed, w.Code) }
		d.Warnings = append(d.Warnings, slices.DeleteFunc(own.Warnings, checked)...)
	}
	return nil
}

// addProbes adds what the probes have found, unless a warning of the cluster explains it.
func (d *diagnosis) addProbes(probes []probe, v *types.Cluster) {
	for _, p := range probes {
		w, silent := types.Warning{Severity: "error", Target: p.url}, " does not respond: "
		if n := p.node(v); n != nil {
			if d.isDown(n) && !p.responds() {
				continue
			}
			w.Target, silent = n.ID, " responds to the other nodes, but not to this machine: "
		}
		switch {
		case !p.responds():
			w.Code, w.Text, w.Action = codeNoConnection, silent+p.ready.Error(), cli.ConnectionStep(p.ready)
		case cli.ExitCode(p.refused) == cli.ExitNotAuthorised:
			w.Code, w.Text = codeTokenRefused, " does not know this admin token"
			w.Action = "compare it with the node's: --admin-token-file, SYLLECTA_ADMIN_TOKEN or SYLLECTA_ADMIN_TOKEN_FILE\n" +
				"a node that cannot load a new token keeps the old one, and its log says why"
		case p.refused != nil, p.ready != nil && (!d.has("no_leader") || v.Voters == 0):
			w.Code, w.Text, w.Action = codeNotReady, " is not ready: "+cmp.Or(p.ready, p.refused).Error(), "read its log"
		default:
			continue
		}
		w.Text = w.Target + w.Text
		d.Warnings = append(d.Warnings, w)
	}
}

// summarise says what fails or that the cluster works, and who leads it.
func (d *diagnosis) summarise(v *types.Cluster) string {
	words, _ := describeCluster(v)
	if v.LeaderID == "" || v.FailureTolerance < 0 {
		return v.ClusterName + " does not work; " + words + "."
	}
	return fmt.Sprintf("%s %s. %s has led for %s.", d.verdict(v), words, v.LeaderID, types.Roughly(time.Since(v.LeaderSince.Time)))
}

// verdict is the first sentence about a cluster that has a leader. The only error with which it still works is a node that is down.
func (d *diagnosis) verdict(v *types.Cluster) string {
	if d.isFull(v) {
		return v.ClusterName + " refuses new claims and webhooks."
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
	full, able := map[string]bool{}, 0
	for _, w := range d.Warnings {
		if w.Severity == "error" && (w.Code == "disk_low" || w.Code == "memory_low") {
			full[w.Target] = true
		}
	}
	for _, n := range v.Nodes {
		if n.Voter && !d.isDown(&n) && !full[n.ID] {
			able++
		}
	}
	return full[v.LeaderID] || len(full) > 0 && able <= v.Voters/2
}

// sentence writes a warning for people.
func sentence(w types.Warning) string {
	if w.Tenant != "" {
		w.Text = w.Tenant + ": " + w.Text
	}
	if w.SourceID != "" && w.Code != "source_refusing" && w.Code != "source_unmatched" && w.Code != "source_dropping" {
		w.Text += ". " + cli.Count(w.Count, "event") + words.Form(w.Count, " waits", " wait")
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
	if n := len(d.Passed); len(d.Warnings) == 0 {
		fmt.Fprintf(&b, "All %d checks are fine.\n", n)
	} else if n > 0 {
		b.WriteString(cli.Count(n, "other check") + words.Form(n, " is", " are") + " fine.\n")
	}
	return b.String()
}
