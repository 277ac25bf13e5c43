package gatewayapi

import (
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
)

// checkKEKs checks whether the nodes can decrypt a set of data keys. For example, use it to verify that the nodes have the
// key-encryption keys for a backup. It changes nothing, and works without a leader.
func checkKEKs(_ context.Context, req *request, in types.KEKCheck) (*types.KEKFit, error) {
	req.api.refreshKEKs()
	needs := kekNeeds{}
	for tenantID, text := range in.DataKeys {
		wrapped, err := base64.StdEncoding.DecodeString(text)
		if err != nil || !needs.add(req.api.Vault, tenantID, wrapped) {
			return nil, problem.InvalidField.New("dataKeys contains a value that is not a Base64-encoded encrypted data key")
		}
	}
	return req.kekFit(needs), nil
}

// kekNeeds describes which key-encryption keys (KEKs) are needed to decrypt a set of data keys. It is indexed by the id of a
// KEK. The value is true if this node fails to decrypt at least one of the data keys that need that KEK.
type kekNeeds map[string]bool

// add records which KEK the encrypted data key `wrapped` needs. It returns false if `wrapped` is not a data key at all.
//
// add also tries to decrypt the data key, because a matching id proves too little: operators may choose the ids of KEKs, so
// two different KEKs can have the same id.
func (n kekNeeds) add(v *envelope.Vault, tenantID string, wrapped []byte) bool {
	id, err := envelope.WrappedUnder(wrapped)
	if err != nil {
		return false
	}
	_, err = v.DataKey(tenantID, wrapped)
	n[id] = n[id] || err != nil
	return true
}

// KEKFit checks whether the nodes have the key-encryption keys that the cluster's present data keys need. It returns nil if
// no tenant has a data key.
func (a *API) KEKFit(of *pipeline.Request) *types.KEKFit {
	req := a.request(of)
	req.api.refreshKEKs()
	needs := kekNeeds{}
	for _, t := range req.Node().Directory().Tenants() {
		needs.add(req.api.Vault, t.PublicID, []byte(t.DataKey))
	}
	if len(needs) == 0 {
		return nil
	}
	return req.kekFit(needs)
}

// kekFit compares the needed KEKs with those of each node, and warns if a node may lack one. For the other nodes, it can compare
// only the ids of the keys.
func (req *request) kekFit(needs kekNeeds) *types.KEKFit {
	fit := &types.KEKFit{Needed: slices.Sorted(maps.Keys(needs))}
	var faults []string
	var silent []string // the nodes that have not reported their keys
	for _, n := range req.Node().Status().Nodes {
		node := req.nodeKEKs(&n, fit.Needed, needs)
		fit.Nodes = append(fit.Nodes, node)
		switch {
		case len(node.Lacks) > 0:
			faults = append(faults, describeLackingNode(&node))
		case !node.Known && len(needs) > 0:
			faults = append(faults, n.ID+" has not reported its keys")
			silent = append(silent, n.ID)
		}
	}
	if len(faults) == 0 {
		return fit
	}

	advice := "webhooks will fail until every node's --kek-file contains the backup's keys"
	if len(silent) == len(faults) { // no node is known to lack a key
		advice = "check that the key is in the --kek-file of " + strings.Join(silent, " and ")
	}
	fit.Warning = fmt.Sprintf("the backup needs the key-encryption key %s, but %s; %s",
		strings.Join(fit.Needed, " and "), strings.Join(faults, ", "), advice)
	return fit
}

// nodeKEKs returns which KEKs a node has, and which of the needed KEKs it is known to lack. neededIDs holds the keys of the
// map `needs`, sorted.
func (req *request) nodeKEKs(n *cluster.NodeStatus, neededIDs []string, needs kekNeeds) types.NodeKEKs {
	node := types.NodeKEKs{NodeID: n.ID, Known: n.Self || n.KEKs.Reported, Has: n.KEKs.IDs}
	if n.Self {
		node.Has = req.api.Vault.IDs()
	}
	for _, id := range neededIDs {
		lacksID := node.Known && !slices.Contains(node.Has, id)
		failsToDecrypt := n.Self && needs[id]
		if lacksID || failsToDecrypt {
			node.Lacks = append(node.Lacks, id)
		}
	}
	return node
}

// describeLackingNode says which keys a node has instead of the needed ones.
func describeLackingNode(node *types.NodeKEKs) string {
	hasID := func(id string) bool { return slices.Contains(node.Has, id) }
	switch {
	case slices.ContainsFunc(node.Lacks, hasID):
		return fmt.Sprintf("%s has %s, but it is a different key with the same id", node.NodeID, strings.Join(node.Has, " and "))
	case len(node.Has) == 0:
		return node.NodeID + " has no key"
	default:
		return node.NodeID + " has " + strings.Join(node.Has, " and ")
	}
}
