package cluster

import "slices"

// Setting is a node's value of a setting that must be equal on all nodes.
type Setting struct{ Name, Value string }

// UnequalSetting is a setting in which nodes differ.
type UnequalSetting struct {
	Name   string
	Values []SettingValue // at least two
}

// SettingValue is one value of a setting, and the ids of the nodes that have the value.
type SettingValue struct {
	Value string
	Nodes []string
}

// UnequalSettings compares the settings of the nodes that respond. If a node's release does not report a setting, the
// comparison of that setting leaves the node out.
func UnequalSettings(nodes []NodeStatus) []UnequalSetting {
	var all []UnequalSetting
	for i := range nodes {
		n := &nodes[i]
		if !n.Reachable {
			continue
		}
		for _, s := range n.Settings {
			at := slices.IndexFunc(all, func(u UnequalSetting) bool { return u.Name == s.Name })
			if at < 0 {
				at = len(all)
				all = append(all, UnequalSetting{Name: s.Name})
			}
			all[at].add(s.Value, n.ID)
		}
	}
	return slices.DeleteFunc(all, func(u UnequalSetting) bool { return len(u.Values) < 2 })
}

func (u *UnequalSetting) add(value, node string) {
	at := slices.IndexFunc(u.Values, func(v SettingValue) bool { return v.Value == value })
	if at < 0 {
		at = len(u.Values)
		u.Values = append(u.Values, SettingValue{Value: value})
	}
	u.Values[at].Nodes = append(u.Values[at].Nodes, node)
}
