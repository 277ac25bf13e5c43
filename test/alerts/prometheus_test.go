package alerts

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
	"syscall"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/internal/faults"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	// patience limits each wait. It exceeds testcluster.Patience, because an alert may be due only after two minutes.
	patience = 6 * time.Minute
	// ofTheProduct selects the alerts that a test judges. The others describe the machine, and are true on a busy or full one.
	ofTheProduct = `alertname!~"Syllecta(SlowDisk|SlowCommits|Elections|DiskLow|NoRoomForCopy|MemoryLow)"`
)

// shortened is the only change that the tests make to the rules: each `for` lasts a tenth as long, but at least 20 seconds.
func shortened(t *testing.T, rules string) string {
	return regexp.MustCompile(`(?m)^ +for: \w+$`).ReplaceAllStringFunc(rules, func(line string) string {
		key, value, _ := strings.Cut(line, ": ")
		wait, err := time.ParseDuration(value)
		assert.Must(t, err)
		return fmt.Sprintf("%s: %.0fs", key, max(wait/10, 20*time.Second).Seconds())
	})
}

// begin starts a parallel test, or skips it on a machine without Prometheus.
func begin(t *testing.T) {
	t.Helper()
	testcluster.Long(t)
	testcluster.Need(t, "prometheus")
	t.Parallel()
}

// prometheus scrapes one cluster as the job "prod". Set its options, and then call watch.
type prometheus struct {
	caFile     string       // set if the nodes use TLS
	host       *faults.Host // set if the nodes run in a virtual network
	extraRules string       // a second rule file
	exporter   string       // the address of a node exporter, which is scraped as a second job

	t       *testing.T
	dir     string
	address string
	targets []string
	process *testcluster.Process
}

func targetsOf(c *harness.Cluster) (targets []string) {
	for _, n := range c.Nodes {
		targets = append(targets, n.Ports.HTTP)
	}
	return targets
}

// watch runs Prometheus until the test ends. It returns when all targets are scraped.
func (p *prometheus) watch(t *testing.T, targets []string) *prometheus {
	t.Helper()
	p.t = t
	p.dir = t.TempDir()
	p.address = testcluster.FreeAddress(t)
	if p.host != nil {
		p.address = p.host.IP.String() + ":9090"
	}
	p.targets = targets
	p.write("alerts.yml", shortened(t, harness.RunBinary(t, "generate", "prometheus-rules")))
	p.write("extra.yml", shortened(t, p.extraRules))
	p.configure("2s")
	p.start()
	t.Cleanup(p.process.Kill)
	p.await(fmt.Sprint("count(syllecta_raft_has_leader == 1) == ", len(targets)))
	return p
}

func (p *prometheus) write(name, content string) {
	assert.Must(p.t, os.WriteFile(filepath.Join(p.dir, name), []byte(content), 0o600))
}

func (p *prometheus) configure(scrapeTimeout string) {
	scheme := "scheme: http"
	if p.caFile != "" {
		scheme = fmt.Sprintf("scheme: https, tls_config: {ca_file: %q}", p.caFile)
	}
	config := fmt.Sprintf(`global: {scrape_interval: 2s, evaluation_interval: 2s}
rule_files: [alerts.yml, extra.yml]
scrape_configs:
- {job_name: prod, scrape_timeout: %s, %s, static_configs: [{targets: %s}]}
`, scrapeTimeout, scheme, harness.Encode(p.targets))
	if p.exporter != "" {
		config += fmt.Sprintf("- {job_name: node, static_configs: [{targets: [%q]}]}\n", p.exporter)
	}
	p.write("config.yml", config)
}

// reconnect makes Prometheus open new connections to the nodes, which it does when a job's settings change.
func (p *prometheus) reconnect() {
	p.configure("1999ms")
	p.process.Signal(syscall.SIGHUP)
}

func (p *prometheus) start() {
	p.t.Helper()
	cmd := exec.Command("prometheus", "--config.file=config.yml", "--storage.tsdb.path=data",
		"--web.listen-address="+p.address, "--log.level=error")
	cmd.Dir = p.dir
	cmd.Stderr = p.t.Output()
	var within func(func() error) error
	if p.host != nil {
		within = p.host.Do
	}
	var err error
	p.process, err = testcluster.StartProcess(cmd, "", within)
	assert.Must(p.t, err)
}

// get decodes the field "data" of a response of Prometheus's API. It waits while Prometheus starts.
func (p *prometheus) get(path string, data any) {
	p.t.Helper()
	client := harness.NewClient("http://"+p.address, "")
	client.Bulk = true
	var a harness.Answer
	testcluster.Eventually(p.t, "Prometheus responds", func() bool {
		a = client.Call(http.MethodGet, path, nil)
		return a.Told()
	}, func() string { return a.String() })
	if a.Status != http.StatusOK {
		p.t.Fatalf("%s: %v", path, a)
	}
	assert.Must(p.t, json.Unmarshal(a.Body, &struct{ Data any }{data}))
}

// query returns the labels of each series in the result.
func (p *prometheus) query(expression string) (series []map[string]string) {
	p.t.Helper()
	var data struct {
		Result []struct{ Metric map[string]string }
	}
	p.get("/api/v1/query?query="+url.QueryEscape(expression), &data)
	for _, r := range data.Result {
		series = append(series, r.Metric)
	}
	return series
}

// await waits until the expression has a result.
func (p *prometheus) await(expression string) {
	p.t.Helper()
	for deadline := time.Now().Add(patience); len(p.query(expression)) == 0; time.Sleep(500 * time.Millisecond) {
		if time.Now().After(deadline) {
			p.t.Fatalf("waited in vain for %s\nalerts: %v\nwarnings: %v", expression, p.query("ALERTS"), p.query("syllecta_warnings > 0"))
		}
	}
}

// awaitRounds waits until every node that is scraped has recomputed its warnings so many times.
func (p *prometheus) awaitRounds(count int) {
	p.t.Helper()
	p.await(fmt.Sprintf("min(syllecta_warning_rounds_total - syllecta_warning_rounds_total @ %d) >= %d", time.Now().Unix(), count))
}

// awaitFiring waits for an alert. labels are further matchers, such as `node="node1"`.
func (p *prometheus) awaitFiring(name string, labels ...string) {
	p.t.Helper()
	p.await(fmt.Sprintf(`ALERTS{alertstate="firing", alertname=%q, %s}`, name, strings.Join(labels, ", ")))
}

// awaitQuiet waits until no alert is pending or firing.
func (p *prometheus) awaitQuiet() {
	p.t.Helper()
	p.await("absent(ALERTS{" + ofTheProduct + "})")
}

// wantFired compares all alerts that have fired since the start, each as "name severity subject". The subject is the node,
// or else the instance, or else absent. It first waits for the pending alerts, so that a wrong one has its chance to fire.
func (p *prometheus) wantFired(want ...string) {
	p.t.Helper()
	p.await(`absent(ALERTS{alertstate="pending", ` + ofTheProduct + "})")
	var got []string
	for _, labels := range p.query(`last_over_time(ALERTS{alertstate="firing", ` + ofTheProduct + "}[1h])") {
		subject := labels["node"]
		if subject == "" {
			subject = labels["instance"]
		}
		got = append(got, strings.TrimSpace(labels["alertname"]+" "+labels["severity"]+" "+subject))
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		p.t.Errorf("these alerts have fired:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	if failed := p.failedRules(); len(failed) > 0 {
		p.t.Errorf("Prometheus cannot evaluate these rules: %q", failed)
	}
}

func (p *prometheus) failedRules() (failed []string) {
	var data struct {
		Groups []struct {
			Rules []struct{ Name, LastError string }
		}
	}
	p.get("/api/v1/rules", &data)
	for _, group := range data.Groups {
		for _, rule := range group.Rules {
			if rule.LastError != "" {
				failed = append(failed, rule.Name+": "+rule.LastError)
			}
		}
	}
	return failed
}

type alert struct {
	Labels, Annotations map[string]string
	ActiveAt            time.Time
}

// alert returns the one pending or firing alert with that name.
func (p *prometheus) alert(name string) alert {
	p.t.Helper()
	var data struct{ Alerts []alert }
	p.get("/api/v1/alerts", &data)
	found := slices.DeleteFunc(data.Alerts, func(a alert) bool { return a.Labels["alertname"] != name })
	if len(found) != 1 {
		p.t.Fatalf("the alerts %s are %v, want one", name, found)
	}
	return found[0]
}
