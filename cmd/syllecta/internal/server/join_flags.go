package server

import (
	"slices"
	"strings"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

// joinFlags returns the flags that a new node needs to join this node's cluster and to lead it as this node would. Each
// element is a flag with its value, quoted for a shell. The shell variable IP stands for the new node's address.
//
// Holders of the read-only operator token see the result, so it contains no secret and no path of this machine.
func joinFlags(s *settings.Node) []string {
	flags := []string{`--http-addr "${IP:?}:4000"`, `--raft-addr "$IP:4100"`, `--gossip-addr "$IP:4200"`}
	if isBehindLocalProxy(s) { // any other address would need a certificate
		flags[0] = `--http-advertise "${URL:?set it to the URL of the proxy in front of this node}"`
	}

	// The files have the names that `syllecta install` gives them.
	for _, file := range []struct{ flag, name, own string }{
		{"--node-ca-file", "ca.pem", s.Cluster.NodeCAFile},
		{"--node-cert-file", "node.pem", s.Cluster.NodeCertFile},
		{"--node-key-file", "node.key", s.Cluster.NodeKeyFile},
		{"--http-cert-file", "http.pem", s.HTTPCertFile},
		{"--http-key-file", "http.key", s.HTTPKeyFile},
		{"--gossip-key-file", "gossip.key", s.Cluster.GossipKeyFile},
		{"--admin-token-file", "admin-token", s.AdminTokenFile},
		{"--operator-token-file", "operator-token", s.OperatorTokenFile},
		{"--kek-file", "kek", s.KEKFile},
		{"--callback-proxy-password-file", "callback-proxy-password", s.CallbackProxyPasswordFile},
	} {
		if file.own != "" {
			flags = append(flags, file.flag+" /etc/syllecta/"+file.name)
		}
	}

	if s.AllowPublicPlaintext {
		flags = append(flags, "--allow-public-plaintext")
	}
	if name := s.Cluster.ClusterName; name != cluster.DefaultClusterName {
		flags = append(flags, "--cluster-name "+shellWord(name))
	}
	return append(flags, equalSettingFlags(s)...)
}

// isBehindLocalProxy reports whether a node serves plain HTTP on loopback, but advertises an address with TLS.
func isBehindLocalProxy(s *settings.Node) bool {
	terminatesTLS := s.HTTPCertFile != ""
	return !terminatesTLS && !s.AllowPublicPlaintext && strings.HasPrefix(s.Cluster.HTTPURL, "https://")
}

// equalSettingFlags returns a flag for each setting that must be equal on all nodes, unless the setting has its default.
func equalSettingFlags(s *settings.Node) (flags []string) {
	for _, changed := range s.Changed {
		name := strings.ReplaceAll(changed.Key, "_", "-")
		value := changed.Value.String()
		mustBeEqual := slices.ContainsFunc(s.Cluster.Settings, func(equal cluster.Setting) bool { return equal.Name == name })
		switch {
		case !mustBeEqual:
		case name == "callback-proxy": // its URL may contain credentials, and may differ between zones
			flags = append(flags, `--callback-proxy "${CALLBACK_PROXY:?set it to the proxy URL, without a password}"`)
		case value == "true":
			flags = append(flags, "--"+name)
		default:
			flags = append(flags, "--"+name+" "+shellWord(value))
		}
	}
	return flags
}
