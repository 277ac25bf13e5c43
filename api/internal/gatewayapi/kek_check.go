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
)

// checkKEKs says whether the nodes have the key-encryption keys for some data keys, such as those of a backup. It changes nothing,
// and works without a leader.
func checkKEKs(_ context.Context, req *request, in types.KEKCheck) (*types.KEKFit, error) {
	needs := kekNeeds{}
	for tenantID, text := range in.DataKeys {
		wrapped, err := base64.StdEncoding.DecodeString(text)
		if err != nil || !needs.add(req.api.Vault, tenantID, wrapped) {
			return nil, problem.InvalidField.New("dataKeys has a value that is not the Base64 of an encrypted data key")
		}
	}
	return req.kekFit(needs), nil
}

// kekNeeds has the ids of the keys that data keys are wrapped under. The value says that this node cannot decrypt one of them.
type kekNeeds map[string]bool

// add tries a data key, because operators may choose ids, and so two keys may have the same. It reports whether wrapped is a data key.
func (n kekNeeds) add(v *envelope.Vault, tenantID string, wrapped []byte) bool {
	id, err := envelope.WrappedUnder(wrapped)
	if err != nil {
		return false
	}
	_, err = v.DataKey(tenantID, wrapped)
	n[id] = n[id] || err != nil
	return true
}

// KEKFit compares the keys that the present state needs with those of the nodes. It returns nil if the state needs none.
func (a *API) KEKFit(of *pipeline.Request) *types.KEKFit {
	req, needs := a.request(of), kekNeeds{}
	for _, t := range req.Node().Directory().Tenants() {
		needs.add(req.api.Vault, t.PublicID, []byte(t.DataKey))
	}
	if len(needs) == 0 {
		return nil
	}
	return req.kekFit(needs)
}

// kekFit knows only the ids of the other nodes' keys.
func (req *request) kekFit(needs kekNeeds) *types.KEKFit {
	fit := &types.KEKFit{Needed: slices.Sorted(maps.Keys(needs))}
	var faults, silent []string
	for _, n := range req.Node().Status().Nodes {
		node := types.NodeKEKs{NodeID: n.ID, Known: n.Self || n.KEKs.Reported, Has: n.KEKs.IDs}
		if n.Self {
			node.Has = req.api.Vault.IDs()
		}
		sameID := false
		for _, id := range fit.Needed {
			has := slices.Contains(node.Has, id)
			if node.Known && !has || n.Self && needs[id] {
				node.Lacks, sameID = append(node.Lacks, id), sameID || has
			}
		}
		fit.Nodes = append(fit.Nodes, node)
		switch {
		case sameID:
			faults = append(faults, fmt.Sprintf("%s has %s, but another key under the same id", n.ID, strings.Join(node.Has, " and ")))
		case len(node.Lacks) > 0 && len(node.Has) == 0:
			faults = append(faults, n.ID+" has no key")
		case len(node.Lacks) > 0:
			faults = append(faults, n.ID+" has "+strings.Join(node.Has, " and "))
		case !node.Known && len(needs) > 0:
			faults = append(faults, n.ID+" has not said which keys it has")
			silent = append(silent, n.ID)
		}
	}
	if len(faults) > 0 {
		advice := "webhooks fail until the --kek-file of every node has what the backup needs"
		if len(silent) == len(faults) { // no node is known to lack a key
			advice = "check that the key is in the --kek-file of " + strings.Join(silent, " and ")
		}
		fit.Warning = fmt.Sprintf("the backup needs the key-encryption key %s, but %s; %s",
			strings.Join(fit.Needed, " and "), strings.Join(faults, ", "), advice)
	}
	return fit
}
