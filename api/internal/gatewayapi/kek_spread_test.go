package gatewayapi

import (
	"fmt"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/cluster"
)

func TestKEKFaults(t *testing.T) {
	t.Parallel()
	// The keys of the leader n1 and of n2, each as id=print.
	for keys, want := range map[[2]string]string{
		{"new=1 old=2", "new=1 old=2"}: "[] []",
		{"new=1 old=2", "old=2 new=1"}: "[] []",
		{"new=1 old=2", "new=1"}:       "[] []",
		{"new=1 old=2", "old=2"}:       "[n2 is missing new] []",
		{"old=2", "new=1 old=2"}:       "[n1 is missing new] []",
		{"new=1", "new=3"}:             "[new is another key on n2 new is one key on n1] []",
		{"new=1", "down"}:              "[] [n2]",
	} {
		nodes := []cluster.NodeStatus{{ID: "n1", Self: true}, {ID: "n2"}}
		for i := range nodes {
			n := &nodes[i]
			n.Reachable, n.KEKs.Reported, n.Secrets = keys[i] != "down", true, cluster.SecretPrints{Under: "k", ByName: map[string]string{}}
			for key := range strings.FieldsSeq(keys[i]) {
				id, value, _ := strings.Cut(key, "=")
				n.KEKs.IDs, n.Secrets.ByName[envelope.SecretName(id)] = append(n.KEKs.IDs, id), value
			}
		}
		if got := fmt.Sprint(kekFaults(nodes, nodes[0].KEKs.IDs)); got != want {
			t.Errorf("%q: %s, want %s", keys, got, want)
		}
	}
}
