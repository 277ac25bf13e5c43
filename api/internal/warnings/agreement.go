package warnings

import (
	"strings"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
)

func (v *clusterView) settingsDiffer() (found []types.Warning) {
	for _, s := range cluster.UnequalSettings(v.Nodes) {
		found = append(found, types.Warning{
			Target: s.Name, Text: s.Name + " must be equal on all nodes, but is " + valuesByNode(s),
			Action: "give all nodes the same --" + s.Name + ", and restart the changed nodes one at a time",
		})
	}
	return append(found, v.wrongAddresses()...)
}

func (v *clusterView) secretsDiffer() (found []types.Warning) {
	for _, s := range cluster.UnequalSecrets(v.Nodes) {
		action := "give all nodes the same file; " + runbook("tasks/keys.md")
		if isKEK := strings.HasPrefix(s.Name, envelope.SecretName("")); isKEK {
			action = "append the key to the files that lack it, and overwrite no file, because it may hold the only copy of a key; " +
				runbook("emergencies/kek-missing.md")
		}
		found = append(found, types.Warning{
			Target: s.Name, Text: "The nodes do not have the same " + s.Name + ": " + valuesByNode(s), Action: action,
		})
	}
	return found
}

// valuesByNode lists each value of a setting with the nodes that have it.
func valuesByNode(s cluster.UnequalSetting) string {
	var values []string
	for _, one := range s.Values {
		values = append(values, one.Value+" on "+listed(one.Nodes))
	}
	return strings.Join(values, "; ")
}

func (v *clusterView) nodeCloned() (found []types.Warning) {
	addresses := map[string][]string{}
	for _, c := range cluster.Clones(v.Nodes) {
		addresses[c.ID] = append(addresses[c.ID], c.RaftAddr)
	}
	for i := range v.Nodes {
		if id := v.Nodes[i].ID; len(addresses[id]) > 1 {
			found = append(found, types.Warning{
				Severity: failsNow, Target: id,
				Text:   id + " is running at " + listed(addresses[id]) + " at the same time: was its machine cloned?",
				Action: "stop the copy now, then " + runbook("emergencies/cloned-machine.md"),
			})
		}
	}
	return found
}

// chooseCluster is the advice in the warnings which say that two clusters exist after a recovery.
var chooseCluster = "decide which cluster to keep; " + runbook("emergencies/two-clusters.md")

// twoClusters warns of rivals, which are running nodes of a second cluster that a recovery has split from this one.
func (v *clusterView) twoClusters() []types.Warning {
	rivals := cluster.Rivals(v.Nodes)
	return warnIf(len(rivals) > 0, types.Warning{
		Severity: failsNow, Action: chooseCluster,
		Text: "Two clusters are running after a recovery, so work may run twice. The other cluster includes " + listed(rivals),
	})
}

// listed writes "a, b and c".
func listed(words []string) string {
	last := len(words) - 1
	if last < 1 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:last], ", ") + " and " + words[last]
}
