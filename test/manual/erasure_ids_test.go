//go:build !machines

package manual

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/internal/mdtest"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestUpgradeStepReplacesTheIDsOfErasedEvents erases an event with a release at level 11, and runs the changelog's script
// after the upgrade.
func TestUpgradeStepReplacesTheIDsOfErasedEvents(t *testing.T) {
	testcluster.Nightly(t)
	testcluster.Need(t, "bash", "jq")
	t.Parallel()
	script := blocksOf(mdtest.Read(t, "docs/CHANGELOG.md").Section("Events that you have erased"))[0]
	old, err := testcluster.ReleaseOf("0.17.0").Build(t.TempDir())
	if errors.Is(err, testcluster.ErrNoHistory) {
		testcluster.Missing(t, "%v", err)
	}
	assert.Must(t, err)
	const pinned = "--max-feature-level=11"
	c := harness.PlanCluster(t, 1, "--kek-file="+harness.WriteKEK(t), pinned)
	c.Nodes[0].UseProgram(old)
	c.RestartAll()
	o := &operatorShell{t: t, dir: t.TempDir(), cluster: c, node: c.Leader()}
	c.NewTenant("shop", 0)
	o.sh(`echo token | syllecta source create generic --tenant shop --secret-file - --options '{"token":{"header":"X-Token"}}'`)
	send := func(id string) {
		o.sendWebhook("/v1/t/shop/webhooks/generic", fmt.Appendf(nil, `{"id":%q,"type":%[1]q}`, id), "X-Token", "token")
	}
	ids := func() string { return o.sh(`syllecta events list --tenant shop --json | jq -c '[.events[].id[:7]]'`) }
	send("ann")
	send("bob")
	o.sh("syllecta events erase --tenant shop --type ann --yes")
	assert.Equal(t, "the ids at level 11", ids(), `["bob","ann"]`+"\n")

	o.node.Kill()
	o.node.Args = slices.DeleteFunc(slices.Clone(o.node.Args), func(arg string) bool { return arg == pinned })
	o.node.UseProgram(harness.Binary())
	c.RestartAll()
	runErasureStep(t, o.node, script)
	send("ann")
	assert.Equal(t, "the ids after the script and a resend", ids(), `["bob","erased:"]`+"\n")
}
