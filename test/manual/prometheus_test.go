//go:build !machines

package manual

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	alertsFile     = "../../cmd/syllecta/packaging/alerts.yml"
	alertTestsFile = "../../cmd/syllecta/packaging/alerts_test.yml"
)

// captures returns what the first group of a pattern matches in a text, sorted and each once.
func captures(t *testing.T, pattern, text string) (found []string) {
	t.Helper()
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, match[1])
	}
	if len(found) == 0 {
		t.Fatalf("nothing matches %s", pattern)
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// TestAlertsAreWarnings keeps one name for each condition. Each alert also has a unit test and a page in the manual.
func TestAlertsAreWarnings(t *testing.T) {
	t.Parallel()
	var list types.WarningList
	harness.NewCluster(t, 1).Admin(http.MethodGet, "/v1/admin/warnings", nil, &list)
	codes := list.Passed
	for _, w := range list.Warnings {
		codes = append(codes, w.Code)
	}
	// These alerts cover what a node cannot report, so they have no warning.
	want := []string{
		"SyllectaCrashLoop", "SyllectaLeaderUnreachable", "SyllectaNodeNotScraped", "SyllectaNodeUnreachable",
		"SyllectaWarningsMissing", "SyllectaWarningsStale",
	}
	rules := harness.RunBinary(t, "generate", "prometheus-rules")
	for _, code := range codes {
		if slices.Contains([]string{
			"locks_lapsed", "events_held", "plan_nearly_used", "key_expires", "source_unmatched", "source_dropping",
		}, code) {
			continue // they concern a tenant, not the operator
		}
		name := "Syllecta"
		for word := range strings.SplitSeq(code, "_") {
			name += strings.ToUpper(word[:1]) + word[1:]
		}
		want = append(want, name)
		_, rule, _ := strings.Cut(rules, "- alert: "+name+"\n")
		rule, _, _ = strings.Cut(rule, "labels:")
		series := `syllecta_warnings{code="` + code + `"`
		if code == "keys_blocked" {
			series = "syllecta_blocked_keys" // the same count, by tenant and scope
		}
		if code != "no_leader" && !strings.Contains(rule, series) {
			t.Errorf("%s does not read the warning %s", name, code)
		}
	}
	slices.Sort(want)

	if got := captures(t, `- alert: (\w+)`, rules); !slices.Equal(got, want) {
		t.Errorf("the alerts are\n%v, want\n%v", got, want)
	}
	if got := captures(t, `- alertname: (\w+)`, string(harness.ReadFile(t, alertTestsFile))); !slices.Equal(got, want) {
		t.Errorf("the tested alerts are\n%v, want\n%v", got, want)
	}
	alerts := strings.Count(rules, "- alert: ")
	if got := strings.Count(rules, "runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/"); got != alerts { // TestLinks follows them
		t.Errorf("%d of %d alerts link to the manual", got, alerts)
	}
}

func TestPrometheusRules(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	testcluster.Need(t, "promtool")
	for verb, file := range map[string]string{"check": alertsFile, "test": alertTestsFile} {
		harness.ReadFile(t, file) // so that go test does not cache the result beyond a change
		if out, err := exec.Command("promtool", verb, "rules", file).CombinedOutput(); err != nil {
			t.Errorf("promtool %s rules: %v\n%s", verb, err, out)
		}
	}
}

// TestPrometheusQueries has Prometheus scrape a working cluster. Each query of the dashboard returns numbers, and so does each
// series that an alert reads.
func TestPrometheusQueries(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	testcluster.Need(t, "prometheus")
	c := harness.PlanCluster(t, 3, "--kek-file="+harness.WriteKEK(t), "--callback-allow-cidr=127.0.0.1/32", "--backup-dir="+t.TempDir(), "--backup-every=2s")
	certificates := filepath.Join(t.TempDir(), "tls")
	harness.RunBinary(t, "tls", "init", "--dir="+certificates, "node1="+harness.Loopback, "node2="+harness.Loopback, "node3="+harness.Loopback)
	for _, n := range c.Nodes {
		n.Args = slices.Clone(n.Args)
		n.SecureWith(t, certificates)
	}
	prometheus := startPrometheus(t, c, filepath.Join(certificates, "ca.pem"))
	c.RestartAll()
	key := c.NewTenant("acme", 0).Key
	c.Admin(http.MethodPost, "/v1/admin/tenants/acme/sources", map[string]any{
		"provider": "generic", "callbackUrl": harness.NewReceiver(t).URL, "secrets": []string{harness.WebhookSecret},
	}, new(json.RawMessage))

	open := slices.Concat(dashboardQueries(t),
		// Recorded series, which have a colon in their name, exist only during an incident.
		captures(t, `[\s(](\{__name__.*?\}|syllecta_\w+(\{[^%}]*\})?)`, string(harness.ReadFile(t, alertsFile))),
		[]string{`syllecta_webhook_invalid_signatures_total{provider="stripe"} == 0`}) // rate() misses a first value above 0
	testcluster.Eventually(t, "Prometheus scrapes", func() bool { return hasNumbers(t, prometheus, "count(up == 1) == 3") })
	sender, round := &harness.WebhookSender{Cluster: c}, 0
	testcluster.Eventually(t, "all queries return numbers", func() bool {
		round++
		if _, err := sender.Deliver(round); err != nil {
			t.Fatal(err)
		}
		leader := harness.NewClient(c.Leader().URL(), key)
		leader.Claim(harness.ClaimRequest{Scope: "orders", Key: fmt.Sprint(round)})
		leader.Call(http.MethodPost, "/v1/t/acme/webhooks/generic", []byte("{}"), "X-Syllecta-Signature", "wrong")
		open = slices.DeleteFunc(open, func(query string) bool { return hasNumbers(t, prometheus, query) })
		return len(open) == 0
	}, func() string { return strings.Join(open, "\n") })
}

// dashboardQueries returns the queries of the panels and variables, filled in as Grafana does.
func dashboardQueries(t *testing.T) (queries []string) {
	t.Helper()
	var dashboard struct {
		Templating struct {
			List []struct{ Type, Query string }
		}
		Panels []struct {
			Type, Title string
			Targets     []struct{ Expr string }
		}
	}
	text := strings.NewReplacer("$job", "prod", "$instance", ".+", "$__rate_interval", "1m").Replace(harness.RunBinary(t, "generate", "grafana"))
	if err := json.Unmarshal([]byte(text), &dashboard); err != nil || len(dashboard.Panels) == 0 {
		t.Fatalf("the dashboard has no panels: %v", err)
	}
	for _, variable := range dashboard.Templating.List {
		if variable.Type == "query" {
			queries = append(queries, captures(t, `^label_values\((.+), \w+\)$`, variable.Query)...)
		}
	}
	for _, panel := range dashboard.Panels {
		if panel.Type != "row" && len(panel.Targets) == 0 {
			t.Errorf("the panel %q has no query", panel.Title)
		}
		for _, target := range panel.Targets {
			queries = append(queries, target.Expr)
		}
	}
	return queries
}

// startPrometheus runs a Prometheus that scrapes a cluster as the job "prod", until the test ends.
func startPrometheus(t *testing.T, c *harness.Cluster, caFile string) *harness.Client {
	t.Helper()
	var targets []string
	for _, n := range c.Nodes {
		targets = append(targets, n.Ports.HTTP)
	}
	address := testcluster.FreeAddress(t)
	cmd := exec.Command("prometheus", "--config.file=config.yml", "--storage.tsdb.path=data",
		"--web.listen-address="+address, "--log.level=error")
	cmd.Dir, cmd.Stderr = t.TempDir(), t.Output()
	config := fmt.Appendf(nil, `scrape_configs:
  - {job_name: prod, scrape_interval: 1s, scheme: https, tls_config: {ca_file: %q}, static_configs: [{targets: %s}]}
`, caFile, harness.Encode(targets))
	if err := os.WriteFile(filepath.Join(cmd.Dir, "config.yml"), config, 0o600); err != nil {
		t.Fatal(err)
	}
	p, err := testcluster.StartProcess(cmd, "", nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	return harness.NewClient("http://"+address, "")
}

// hasNumbers reports whether a query returns a value other than NaN.
func hasNumbers(t *testing.T, prometheus *harness.Client, query string) bool {
	t.Helper()
	a := prometheus.Call(http.MethodGet, "/api/v1/query?query="+url.QueryEscape("("+query+") > -Inf"), nil)
	if a.Status == http.StatusBadRequest || a.Status == http.StatusUnprocessableEntity {
		t.Fatalf("%s: %s", query, a.Body)
	}
	var response struct{ Data struct{ Result []any } }
	return json.Unmarshal(a.Body, &response) == nil && len(response.Data.Result) > 0
}
