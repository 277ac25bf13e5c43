package cluster

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
)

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

// SecretPrints are fingerprints of a node's secrets, with which members check that they use the same secrets. Only members
// exchange the fingerprints. They must never appear in a response, a log or a metric.
//
// A fingerprint is an HMAC. The HMAC key is Directory.KeyHashSecret, which the cluster also uses to hash API keys. That key
// is part of the replicated state, so nobody without that state can test a guessed secret against a fingerprint.
type SecretPrints struct {
	// Under identifies the HMAC key with which the fingerprints were made. A restore replaces that key. Under is "" if the
	// node reports no fingerprints.
	Under  string
	ByName map[string]string // read-only
}

// secretPrints returns the fingerprints of the secrets that this node currently uses.
func (n *Node) secretPrints() SecretPrints {
	d := n.Directory()
	if d.ClusterID == "" || n.cfg.Secrets == nil { // a node without a cluster has no key for the HMAC
		return SecretPrints{}
	}
	printOf := func(name string, secret []byte) string {
		mac := hmac.New(sha256.New, d.KeyHashSecret[:])
		mac.Write(append([]byte("print of "+name+"\x00"), secret...))
		return hex.EncodeToString(mac.Sum(nil)[:4])
	}
	secrets := n.cfg.Secrets()
	// The gossip keys are sorted, because two nodes with the same keys can communicate whatever the order of the keys.
	if keys := n.gossip.keys; keys != nil {
		secrets["gossip keys"] = bytes.Join(slices.SortedFunc(slices.Values(keys.file.Current()), bytes.Compare), nil)
	}
	prints := SecretPrints{Under: printOf("", nil), ByName: map[string]string{}}
	for name, secret := range secrets {
		if len(secret) > 0 {
			prints.ByName[name] = printOf(name, secret)
		}
	}
	return prints
}

// UnequalSecrets returns the secrets that differ between nodes. It compares only the nodes that respond and that use the
// same HMAC key as this node. The result hides the fingerprints: it shows each node's value as "one" or "another", or as
// "none" if the node lacks the secret. A permanent non-voter is allowed to lack a secret, because it never becomes leader.
func UnequalSecrets(nodes []NodeStatus) (all []UnequalSetting) {
	self := slices.IndexFunc(nodes, func(n NodeStatus) bool { return n.Self && n.Secrets.Under != "" })
	if self < 0 {
		return nil
	}
	under := nodes[self].Secrets.Under
	names := map[string]string{}
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n NodeStatus) bool { return !n.Reachable || n.Secrets.Under != under })
	for i := range nodes {
		maps.Copy(names, nodes[i].Secrets.ByName)
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if u := compareSecret(name, nodes); len(u.Values) > 1 {
			all = append(all, u)
		}
	}
	return all
}

// compareSecret groups the nodes by their fingerprint of one secret, and then replaces the fingerprints by words.
func compareSecret(name string, nodes []NodeStatus) UnequalSetting {
	u := UnequalSetting{Name: name}
	for i := range nodes {
		if value, has := nodes[i].Secrets.ByName[name]; has || !nodes[i].NonVoter {
			u.add(choose(has, value, "none"), nodes[i].ID)
		}
	}

	word := "one"
	for i := range u.Values {
		if v := &u.Values[i]; v.Value != "none" {
			v.Value = word
			word = "another"
		}
	}
	return u
}
