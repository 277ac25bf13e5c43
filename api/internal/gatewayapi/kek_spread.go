package gatewayapi

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

// kekSpreadTime is how long a node may need to notice a new file of keys, and to report it.
const kekSpreadTime = 3 * time.Second

// awaitKEKs refuses a rewrap while a node is known to lack a key. It returns the nodes of which nothing is known. Those stop no
// rewrap: a leaked key must be replaceable while a member is down, and that member needs only the file to read everything again.
func (req *request) awaitKEKs(ctx context.Context) (unchecked []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, kekSpreadTime)
	defer cancel()
	for {
		faults, unchecked := kekFaults(req.Node().Status().Nodes, req.api.Vault.IDs())
		if len(faults) == 0 {
			return unchecked, nil
		}
		if !ctxtime.Sleep(ctx, kekSpreadTime/20) {
			return nil, problem.NoKEK.New("%s: give every node the same --kek-file; nothing was changed", strings.Join(faults, ", "))
		}
	}
}

// kekFaults names the nodes that lack a key with which any node encrypts. So it also finds a leader that lacks the new key, and
// would report success with the old one. own are the ids of this node's keys.
func kekFaults(nodes []cluster.NodeStatus, own []string) (faults, unchecked []string) {
	has, encrypting := map[string][]string{}, map[string]bool{}
	for i := range nodes {
		switch n := &nodes[i]; {
		case n.Self:
			has[n.ID] = own
		case n.Reachable && n.KEKs.Reported && (!n.NonVoter || len(n.KEKs.IDs) > 0):
			has[n.ID] = n.KEKs.IDs
		default:
			unchecked = append(unchecked, n.ID)
		}
		if ids := has[nodes[i].ID]; len(ids) > 0 {
			encrypting[ids[0]] = true
		}
	}
	unequal := cluster.UnequalSecrets(nodes)
	for id := range encrypting {
		for node, ids := range has {
			if !slices.Contains(ids, id) {
				faults = append(faults, node+" lacks "+id)
			}
		}
		if i := slices.IndexFunc(unequal, func(u cluster.UnequalSetting) bool { return u.Name == envelope.SecretName(id) }); i >= 0 && len(faults) == 0 {
			for _, v := range unequal[i].Values {
				faults = append(faults, id+" is "+v.Value+" key on "+strings.Join(v.Nodes, " and "))
			}
		}
	}
	slices.Sort(faults)
	return faults, unchecked
}
