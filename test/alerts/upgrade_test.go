package alerts

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestUpgradeIsQuiet upgrades a cluster from 0.9.0, whose nodes export no warnings. Prometheus has the rules of both versions.
func TestUpgradeIsQuiet(t *testing.T) {
	testcluster.Nightly(t)
	begin(t)
	old, err := testcluster.Release4d10f16.Build(t.TempDir())
	if errors.Is(err, testcluster.ErrNoHistory) {
		testcluster.Missing(t, "%v", err)
	}
	must(t, err)
	oldRules, err := exec.Command(old, "generate", "prometheus-rules").Output()
	must(t, err)

	var c testcluster.Cluster
	dir := t.TempDir()
	t.Cleanup(c.Stop)
	must(t, c.Start(old, dir, nil))
	targets := strings.Split(strings.ReplaceAll(c.Servers, "http://", ""), ",")
	p := (&prometheus{extraRules: string(oldRules)}).watch(t, targets)

	for i := range targets {
		must(t, c.StopNode(i))
		p.await(fmt.Sprintf("up{instance=%q} == 0", targets[i]))
		must(t, c.StartNode(i, harness.Binary()))
		must(t, c.WaitReady())
		p.await(fmt.Sprintf("count(syllecta_warning_rounds_total > 1) == %d", i+1))
		// Any alert that a mix of versions causes would fire during this wait. SyllectaWarningsMissing is rightly pending.
		p.await(`absent(ALERTS{alertstate="pending", alertname!="SyllectaWarningsMissing", ` + ofTheProduct + "})")
	}
	p.wantFired()
}
