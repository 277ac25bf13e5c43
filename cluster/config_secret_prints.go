package cluster

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
)

// SecretPrints let members compare their secrets. A print is an HMAC under the cluster's secret for API keys, so a guess cannot be
// tested without the replicated state. Prints travel only between members: no response, log or metric may have one.
type SecretPrints struct {
	// Under identifies the key of the HMAC, which a restore replaces. It is "" if the node reports no prints.
	Under  string
	ByName map[string]string // nobody changes the map
}

// secretPrints returns the prints of the secrets that this node uses now.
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
	if keys := n.gossip.keys; keys != nil { // nodes understand each other whichever key comes first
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

// UnequalSecrets compares the secrets of the nodes that respond, as far as their prints are comparable with this node's. The values
// are the words "one", "another" and "none". A permanent non-voter may lack a secret, because it never leads.
func UnequalSecrets(nodes []NodeStatus) (all []UnequalSetting) {
	self := slices.IndexFunc(nodes, func(n NodeStatus) bool { return n.Self && n.Secrets.Under != "" })
	if self < 0 {
		return nil
	}
	under, names := nodes[self].Secrets.Under, map[string]string{}
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n NodeStatus) bool { return !n.Reachable || n.Secrets.Under != under })
	for i := range nodes {
		maps.Copy(names, nodes[i].Secrets.ByName)
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		u, word := UnequalSetting{Name: name}, "one"
		for i := range nodes {
			if value, has := nodes[i].Secrets.ByName[name]; has || !nodes[i].NonVoter {
				u.add(choose(has, value, "none"), nodes[i].ID)
			}
		}
		for i := range u.Values {
			if v := &u.Values[i]; v.Value != "none" {
				v.Value, word = word, "another"
			}
		}
		if len(u.Values) > 1 {
			all = append(all, u)
		}
	}
	return all
}
