package warnings

import (
	"testing"

	"github.com/syllecta/syllecta/cluster"
)

func TestWarningOfUnequalSettings(t *testing.T) {
	t.Parallel()
	const start = "warning settings_differ: default-ttl-seconds must be equal on all nodes, but is "
	for ttls, want := range map[[3]string][]string{
		{"7d", "7d", "7d"}: nil,
		{"7d", "", "7d"}:   nil, // an older release
		{"7d", "1d", "7d"}: {start + "7d on n1 and n3; 1d on n2"},
		{"", "1d", "7d"}:   {start + "1d on n2; 7d on n3"},
	} {
		n := healthyBut(func(m []cluster.NodeStatus) {
			for i, ttl := range ttls {
				if ttl != "" {
					m[i].Settings = []cluster.Setting{{Name: "callback-ports", Value: "443"}, {Name: "default-ttl-seconds", Value: ttl}}
				}
			}
		})
		n.want(t, want...)
	}
}

func TestWarningOfAClone(t *testing.T) {
	t.Parallel()
	n := healthyBut(func(m []cluster.NodeStatus) {
		m[1].Clones = []cluster.Clone{{ID: "n1", RaftAddr: "10.0.0.1:4100"}, {ID: "n1", RaftAddr: "10.0.0.9:4100"}}
		m[2].Clones = m[1].Clones
	})
	n.want(t,
		"error node_cloned: n1 is running at 10.0.0.1:4100 and 10.0.0.9:4100 at the same time: was its machine cloned?")
}

func TestWarningOfUnequalSecrets(t *testing.T) {
	t.Parallel()
	const start = "warning secrets_differ: The nodes do not have the same admin token: one on n1 and n2; "
	token := func(under, value string) cluster.SecretPrints {
		return cluster.SecretPrints{Under: under, ByName: map[string]string{"admin token": value}}
	}
	for _, c := range []struct {
		third    cluster.SecretPrints
		nonVoter bool
		want     []string
	}{
		{token("k", "a"), false, nil},
		{cluster.SecretPrints{}, false, nil}, // an older release
		{token("before a restore", "b"), false, nil},
		{cluster.SecretPrints{Under: "k"}, true, nil},
		{cluster.SecretPrints{Under: "k"}, false, []string{start + "none on n3"}},
		{token("k", "b"), true, []string{start + "another on n3"}},
	} {
		n := healthyBut(func(m []cluster.NodeStatus) {
			m[0].Self, m[2].NonVoter = true, c.nonVoter
			m[0].Secrets, m[1].Secrets, m[2].Secrets = token("k", "a"), token("k", "a"), c.third
		})
		n.want(t, c.want...)
	}
}
