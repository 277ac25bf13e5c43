package failures

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/internal/faults"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// awaitStatus waits until `cluster status` succeeds on a node, and prints the words.
func awaitStatus(t *testing.T, n *harness.Node, words string, args ...string) {
	t.Helper()
	var out string
	testcluster.Eventually(t, "the status of "+n.Name+" says: "+words, func() bool {
		var err error
		out, err = harness.Command(t.Context(), n, append([]string{"cluster", "status"}, args...)...)
		return err == nil && strings.Contains(out, words)
	}, func() string { return out })
}

func TestLeaderWithoutSecretsGivesWay(t *testing.T) {
	t.Parallel()
	withToken := "--admin-token-file=" + harness.WriteAdminToken(t, t.TempDir())
	withKEK := "--kek-file=" + harness.WriteKEK(t)
	for name, args := range map[string][]string{
		"no admin token": {withKEK},
		"no KEK":         {withToken},
	} {
		t.Run(name, func(t *testing.T) {
			c := harness.NewCluster(t, 2, withKEK)
			c.NewTenant("acme", 0)
			c.Admin(http.MethodPost, "/v1/admin/tenants/acme/sources",
				map[string]any{"provider": "generic", "secrets": []string{harness.WebhookSecret}}, new(json.RawMessage))

			odd := harness.NewNode(t, "node3", t.TempDir(), harness.FreePorts(t), args...)
			odd.Seeds = c.Nodes[0].Seeds
			odd.Start()
			t.Cleanup(odd.Kill)
			awaitStatus(t, c.Nodes[0], "3 of 3 voters healthy")
			awaitStatus(t, c.Nodes[0], "none on node3")

			testcluster.Eventually(t, "node3 has led, and gives way", func() bool {
				if strings.Contains(odd.LogText(), "because this node lacks") {
					return true
				}
				// The command may fail although the transfer succeeds, because the new leader rejects the admin token.
				_, _ = harness.Command(t.Context(), c.Nodes[0], "cluster", "transfer", "node3")
				return false
			}, odd.LogTail)

			c.Leader() // waits for node1 or node2
			_, err := (&harness.WebhookSender{Cluster: c}).Deliver(1)
			assert.Must(t, err)
		})
	}
}

func TestFollowerWithACopiedAddress(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t, 3)
	first := c.Nodes[0]
	third := c.Nodes[2]
	third.Terminate()
	third.Args = append(third.Args[:len(third.Args):len(third.Args)], "--http-advertise="+first.URL())
	third.Start()

	awaitStatus(t, first, "note: http-advertise must be each node's own address, but is "+first.URL()+" on node1 and node3")
}

func TestFollowerWithTheDefaultAddress(t *testing.T) {
	t.Parallel()
	c := harness.NewClusterOn(t, faults.NewNetwork(t), 3)
	third := c.Nodes[2]
	third.Terminate()
	third.Ports.HTTP = "127.0.0.1:4000" // on its own host
	third.Start()

	awaitStatus(t, c.Nodes[0], "but is http://127.0.0.1:4000 on node3")
}

func TestDoctorFindsANodeThatStartedEmpty(t *testing.T) {
	t.Parallel()
	old := harness.NewCluster(t, 1).Nodes[0]
	empty := harness.NewCluster(t, 1).Nodes[0]
	awaitDoctor(t, old, "belong to different clusters", true, "--server="+empty.URL()+","+old.URL())
}
