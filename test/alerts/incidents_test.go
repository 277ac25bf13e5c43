package alerts

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/internal/faults"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// calm makes elections rare on a busy machine.
const calm = "--raft-multiplier=5"

// doctor returns the warnings with that code that `syllecta doctor` prints.
func doctor(t *testing.T, n *harness.Node, code string) []types.Warning {
	t.Helper()
	var list types.WarningList
	var output string
	testcluster.Eventually(t, "doctor runs the check "+code, func() bool {
		output, _ = harness.Command(t.Context(), n, "doctor", "--json") // it exits with 1 if it has warnings
		list = types.WarningList{}
		if json.NewDecoder(strings.NewReader(output)).Decode(&list) != nil {
			return false
		}
		list.Warnings = slices.DeleteFunc(list.Warnings, func(w types.Warning) bool { return w.Code != code })
		return len(list.Warnings) > 0 || slices.Contains(list.Passed, code)
	}, func() string { return output })
	return list.Warnings
}

// wantDoctor checks that doctor has one warning with that code, and that its text or action contains each of the parts.
func wantDoctor(t *testing.T, n *harness.Node, code string, parts ...string) {
	t.Helper()
	var found []types.Warning
	testcluster.Eventually(t, fmt.Sprintf("doctor reports %s with %q", code, parts), func() bool {
		found = doctor(t, n, code)
		isMissing := func(part string) bool { return !strings.Contains(found[0].Text+"\n"+found[0].Action, part) }
		return len(found) == 1 && !slices.ContainsFunc(parts, isMissing)
	}, func() string { return fmt.Sprintf("%+v", found) })
}

// newGateway returns a cluster whose tenant acme has a destination that always responds with the status. The first retry is
// due after an hour.
func newGateway(t *testing.T, status int) (*harness.Cluster, *prometheus) {
	t.Helper()
	destination := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
	t.Cleanup(destination.Close)
	c := harness.NewCluster(t, 3, calm, "--kek-file="+harness.WriteKEK(t), "--callback-allow-cidr=127.0.0.1/32")
	c.NewTenant("acme", 0)
	c.Admin(http.MethodPost, "/v1/admin/tenants/acme/sources", map[string]any{
		"provider": "generic", "callbackUrl": destination.URL, "secrets": []string{harness.WebhookSecret},
		"retryDelaysSeconds": []int{3600},
	}, new(json.RawMessage))
	return c, new(prometheus).watch(t, targetsOf(c))
}

func sendEvents(t *testing.T, c *harness.Cluster, count int) {
	t.Helper()
	sender := &harness.WebhookSender{Cluster: c}
	for i := range count {
		_, err := sender.Deliver(i)
		assert.Must(t, err)
	}
}

// TestDestinationReturns404 also changes the leader. No retry is due afterwards, so the new leader makes no attempt.
func TestDestinationReturns404(t *testing.T) {
	testcluster.Nightly(t)
	begin(t)
	c, p := newGateway(t, http.StatusNotFound)
	sendEvents(t, c, 470)
	p.await(`ALERTS{alertname="SyllectaSourceFailing"}`)
	before := p.alert("SyllectaSourceFailing")

	next := c.Followers()[0]
	c.MakeLeader(next)
	p.await(fmt.Sprintf(`syllecta_warnings{code="source_failing", instance=%q} == 1`, next.Ports.HTTP))
	p.awaitFiring("SyllectaSourceFailing")
	if after := p.alert("SyllectaSourceFailing"); !after.ActiveAt.Equal(before.ActiveAt) {
		t.Errorf("the alert is active since %v, want %v as before the change of leader", after.ActiveAt, before.ActiveAt)
	}
	p.wantFired("SyllectaSourceFailing ticket")
	wantDoctor(t, next, "source_failing", "status 404")

	_, metrics, err := next.Page("/metrics")
	assert.Must(t, err)
	if strings.Contains(metrics, "acme") {
		t.Error("/metrics names the tenant")
	}
}

func TestDestinationReturns410(t *testing.T) {
	testcluster.Nightly(t)
	begin(t)
	c, p := newGateway(t, http.StatusGone)
	sendEvents(t, c, 1)
	p.awaitFiring("SyllectaSourceFailing")
	p.wantFired("SyllectaSourceFailing ticket")
	wantDoctor(t, c.Leader(), "source_failing", "410 Gone", "syllecta source enable generic/default --tenant acme")
}

func TestLeadersClockIsOff(t *testing.T) {
	testcluster.Nightly(t)
	begin(t)
	c := harness.PlanCluster(t, 3, calm)
	wrong := c.Nodes[1]
	wrong.SetClock(0)
	c.RestartAll()
	c.MakeLeader(wrong)
	p := new(prometheus).watch(t, targetsOf(c))

	wrong.SetClock(10 * time.Minute)
	p.awaitFiring("SyllectaClockOff")
	wantDoctor(t, wrong, "clock_off", "node2 has a clock")
	c.MakeLeader(c.Nodes[0])
	wantDoctor(t, c.Nodes[0], "clock_off", "node2 has a clock")
	p.wantFired("SyllectaClockOff ticket node2")

	wrong.SetClock(0)
	p.awaitQuiet()
}

func TestNodeDies(t *testing.T) {
	testcluster.Nightly(t)
	begin(t)
	c := harness.NewCluster(t, 3, calm)
	p := new(prometheus).watch(t, targetsOf(c))
	p.await("count(syllecta_warning_rounds_total) == 3")

	dead := c.Leader()
	dead.Kill()
	p.awaitFiring("SyllectaNodeDown")
	p.awaitFiring("SyllectaNoFailureTolerance")
	p.wantFired("SyllectaNodeDown ticket "+dead.Name, "SyllectaNoFailureTolerance page")
	for _, name := range []string{"SyllectaNodeDown", "SyllectaNoFailureTolerance"} {
		var summary string
		testcluster.Eventually(t, name+" names "+dead.Name, func() bool {
			summary = p.alert(name).Annotations["summary"]
			return strings.Contains(summary, dead.Name)
		}, func() string { return summary })
	}

	dead.Restart()
	p.awaitQuiet()
}

func TestBackupDirectoryIsUnwritable(t *testing.T) {
	testcluster.Nightly(t)
	begin(t)
	// A file in place of the directory's parent stops root too, which permissions would not.
	parent := filepath.Join(t.TempDir(), "mount")
	assert.Must(t, os.WriteFile(parent, nil, 0o600))
	c := harness.PlanCluster(t, 3, calm)
	broken := c.Nodes[2]
	broken.Args = slices.Concat(broken.Args, []string{"--backup-dir=" + filepath.Join(parent, "backups")})
	c.RestartAll()
	p := new(prometheus).watch(t, targetsOf(c))

	p.awaitFiring("SyllectaBackupUploadFailing")
	p.wantFired("SyllectaBackupUploadFailing ticket node3")
	if got := broken.Metric("syllecta_backup_upload_failing"); got != 1 {
		t.Errorf("the gauge for older rule files is %v, want 1", got)
	}

	assert.Must(t, os.Remove(parent))
	assert.Must(t, os.MkdirAll(filepath.Join(parent, "backups"), 0o700))
	p.awaitQuiet()
}

// TestTakeoverIsNoBlockedKey ends with a key that is really blocked, which shows that the alert could have fired.
func TestTakeoverIsNoBlockedKey(t *testing.T) {
	testcluster.Nightly(t)
	begin(t)
	c := harness.NewCluster(t, 1)
	n := c.Nodes[0]
	key := c.NewTenant("acme", 0).Key
	p := new(prometheus).watch(t, targetsOf(c))
	plain := harness.NewClient(n.URL(), key)
	leaveLapsedLock := func(order string) {
		plain.Claim(harness.ClaimRequest{Scope: "orders", Key: order, Fingerprint: "visa", LockMs: new(int64(1000))})
		testcluster.Eventually(t, "the lock lapses", func() bool { return plain.Get("orders", order).State == "lapsed" })
	}
	shop, err := client.New(client.WithServers(n.URL()), client.WithAPIKey(key))
	assert.Must(t, err)
	pay := func(context.Context, *client.Lock) (string, error) { return "paid", nil }
	notPaid := func(context.Context, *client.Lock) (string, bool, error) { return "", false, nil }

	leaveLapsedLock("1")
	_, err = client.Once(t.Context(), shop, "orders", "1", pay,
		client.Fingerprint("amex"), client.Reconcile(notPaid), client.ReconcileOthers())
	assert.Must(t, err)
	p.await("syllecta_blocked_claims_total > 0 and on (instance) syllecta_warning_rounds_total")
	p.awaitRounds(3)
	p.wantFired()
	if found := doctor(t, n, "keys_blocked"); len(found) > 0 {
		t.Errorf("after a takeover, doctor warns: %+v", found)
	}

	leaveLapsedLock("2")
	if _, err := client.Once(t.Context(), shop, "orders", "2", pay, client.AtMostOnce()); err == nil {
		t.Fatal("the lapsed lock has not rejected the claim")
	}
	p.awaitFiring("SyllectaKeysBlocked")
	p.wantFired("SyllectaKeysBlocked ticket")
}

// TestAbandonedPayoutRaisesAnAlert has no retry that could be rejected, as when a queue has given up.
func TestAbandonedPayoutRaisesAnAlert(t *testing.T) {
	testcluster.Nightly(t)
	begin(t)
	c := harness.NewCluster(t, 3)
	key := c.NewTenant("acme", 0).Key
	p := new(prometheus).watch(t, targetsOf(c))
	leader := c.Leader()
	const payout = `{"scope":"payouts","key":"1","atMostOnce":true,"lockMs":1000}`
	harness.NewClient(leader.URL(), key).Call(http.MethodPost, "/v1/record", []byte(payout))

	const alert = `ALERTS{alertname="SyllectaKeysBlocked", alertstate="firing", severity="ticket", tenant="acme", scope="payouts"}`
	p.await(alert)
	p.await(`max(syllecta_warnings{code="keys_blocked"}) > 0`)

	const began = `ALERTS_FOR_STATE{alertname="SyllectaKeysBlocked"}`
	leader.Kill()
	successor := c.Leader()
	leader.Start()
	p.await("count(up == 1) == 3")
	p.awaitRounds(3)
	p.await(`count(syllecta_blocked_keys{scope="payouts"} == 1) == 3`)
	p.await(alert + " and on () changes(" + began + "[1h]) == 0")

	harness.NewClient(successor.URL(), key).Call(http.MethodDelete, "/v1/record?scope=payouts&key=1&ifState=lapsed", nil)
	p.await("absent(" + alert + ")")
}

func TestFirewallClosesLeadersPort(t *testing.T) {
	testcluster.Nightly(t)
	begin(t)
	network := faults.NewNetwork(t)
	c := harness.NewClusterOn(t, network, 3, calm)
	host, err := network.NewHost()
	assert.Must(t, err)
	p := (&prometheus{host: host}).watch(t, targetsOf(c))

	leader := c.Leader()
	nft := func(script string) {
		cmd := exec.Command("nft", "-f", "-")
		cmd.Stdin = strings.NewReader(script)
		cmd.Stderr = t.Output()
		assert.Must(t, leader.Host.Do(cmd.Run)) // in the node's own network namespace
	}
	nft("table ip firewall { chain input { type filter hook input priority 0; tcp dport 4000 drop; }; }\n")
	p.awaitFiring("SyllectaLeaderUnreachable")
	p.wantFired("SyllectaLeaderUnreachable page "+leader.Ports.HTTP, "SyllectaNodeUnreachable ticket "+leader.Ports.HTTP)

	nft("delete table ip firewall\n")
	p.awaitQuiet()
}
