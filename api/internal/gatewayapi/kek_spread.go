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

// kekSpreadTime is how long a node may need to notice that its --kek-file has changed, and to report its new keys.
const kekSpreadTime = 3 * time.Second

// awaitKEKs waits until this node's key file is valid, and no node is known to lack a key-encryption key. It returns a vault
// with the keys that it has checked, or a problem if the wait takes longer than kekSpreadTime.
//
// It is called before a rewrap, which re-encrypts the data keys with a new key-encryption key. The return value `unchecked`
// lists the nodes whose keys are unknown. Such nodes do not prevent the rewrap, because a leaked key must be replaceable while
// a member is down. When that member returns, it needs only the new --kek-file to read everything again.
func (req *request) awaitKEKs(ctx context.Context) (checked *envelope.Vault, unchecked []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, kekSpreadTime)
	defer cancel()
	for {
		checked, unchecked, err = req.compareKEKs()
		if err == nil {
			return checked, unchecked, nil
		}
		if !ctxtime.Sleep(ctx, kekSpreadTime/20) {
			return nil, nil, err
		}
	}
}

// compareKEKs is one attempt of awaitKEKs.
func (req *request) compareKEKs() (checked *envelope.Vault, unchecked []string, err error) {
	vault, err := req.api.reloadVault()
	status := req.Node().Status()
	if err != nil {
		// The keys in memory are no substitute, because the file may have a newer one.
		return nil, nil, problem.NoKEK.New("%s cannot load its --kek-file: %v; nothing was changed", status.NodeID, err)
	}
	faults, unchecked := kekFaults(status.Nodes, vault.IDs())
	if len(faults) > 0 {
		return nil, nil, problem.NoKEK.New("%s: every node needs all keys in its --kek-file, so add the missing ones, "+
			"and overwrite no file; nothing was changed", strings.Join(faults, ", "))
	}
	return vault, unchecked, nil
}

// reloadVault makes the node read its key file at once. The returned vault keeps that file's keys, even if the file changes again.
func (a *API) reloadVault() (*envelope.Vault, error) {
	if a.ReloadKEKs == nil {
		return a.Vault, nil
	}
	keks, err := a.ReloadKEKs()
	if err != nil {
		return nil, err
	}
	return envelope.NewVault(keks), nil
}

// refreshKEKs brings a.Vault up to date before a report on the node's keys.
func (a *API) refreshKEKs() {
	_, _ = a.reloadVault() // the node logs an unusable file and keeps its last valid keys, which the report then describes
}

// kekFaults returns an error message for each node that lacks the current key-encryption key of any other node. The
// parameter own holds the ids of this node's keys.
//
// Because it compares all nodes, kekFaults also finds a leader that lacks the new key. Such a leader would rewrap the data
// keys with the old key, and report success.
//
// As long as kekFaults has found no other error, it also checks that the id of a current key stands for the same key on all
// nodes.
func kekFaults(nodes []cluster.NodeStatus, own []string) (faults, unchecked []string) {
	idsByNode, unchecked := reportedKEKs(nodes, own)
	currentIDs := map[string]bool{}
	for _, ids := range idsByNode {
		if len(ids) > 0 {
			currentIDs[ids[0]] = true // a node encrypts with its first key
		}
	}

	unequal := cluster.UnequalSecrets(nodes)
	for id := range currentIDs {
		for node, ids := range idsByNode {
			if !slices.Contains(ids, id) {
				faults = append(faults, node+" is missing "+id)
			}
		}
		if len(faults) == 0 {
			faults = unequalKEKFaults(unequal, id)
		}
	}
	slices.Sort(faults)
	return faults, unchecked
}

// reportedKEKs returns the ids of each node's key-encryption keys. unchecked lists the nodes that are left out: unreachable
// nodes, nodes that do not report their keys, and permanent non-voters without any key.
func reportedKEKs(nodes []cluster.NodeStatus, own []string) (idsByNode map[string][]string, unchecked []string) {
	idsByNode = map[string][]string{}
	for i := range nodes {
		n := &nodes[i]
		keylessNonVoter := n.NonVoter && len(n.KEKs.IDs) == 0
		switch {
		case n.Self:
			idsByNode[n.ID] = own
		case n.Reachable && n.KEKs.Reported && !keylessNonVoter:
			idsByNode[n.ID] = n.KEKs.IDs
		default:
			unchecked = append(unchecked, n.ID)
		}
	}
	return idsByNode, unchecked
}

// unequalKEKFaults handles the case that nodes have different keys with the same id. It returns one error message for each
// of these keys, which names the nodes that have the key. It returns nil if all nodes have the same key.
func unequalKEKFaults(unequal []cluster.UnequalSetting, id string) (faults []string) {
	i := slices.IndexFunc(unequal, func(u cluster.UnequalSetting) bool { return u.Name == envelope.SecretName(id) })
	if i < 0 {
		return nil
	}
	for _, v := range unequal[i].Values {
		faults = append(faults, id+" is "+v.Value+" key on "+strings.Join(v.Nodes, " and "))
	}
	return faults
}
