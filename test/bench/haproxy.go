package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/internal/mdtest"
)

// balancerPage is the page of the manual that contains HAProxy's configuration.
const balancerPage = "tasks/load-balancer.md"

// findHAProxy also looks in Debian's directory for it, which only root has on the PATH.
func findHAProxy() (string, error) { return findProgram("haproxy", "/usr/sbin") }

// startHAProxy starts HAProxy at an address, in front of three nodes with TLS. The configuration comes from the manual of the
// nodes' binary, so a baseline runs as its own release recommends.
func startHAProxy(ctx context.Context, binary, dir, address string, nodes *ourCluster) ([]*server, error) {
	program, err := findHAProxy()
	if err != nil {
		return nil, err
	}
	certificate, err := writeHAProxyCertificate(filepath.Dir(nodes.caFile))
	if err != nil {
		return nil, err
	}
	page, err := exec.CommandContext(ctx, binary, "manual", balancerPage).Output()
	if err != nil {
		return nil, fmt.Errorf("reading %s from %s: %w", balancerPage, binary, err)
	}
	config, err := haproxyConfig(string(page), address, certificate, nodes)
	if err != nil {
		return nil, err
	}
	path := filepath.Join(dir, "haproxy.cfg")
	if err := os.WriteFile(path, []byte(config), 0o600); err != nil {
		return nil, err
	}
	return startServers([]plan{{name: "haproxy", dir: filepath.Join(dir, "haproxy"), path: program, args: []string{"-f", path}}})
}

// writeHAProxyCertificate joins the first node's HTTP certificate and key in one file. They fit HAProxy, which has the same IP address.
func writeHAProxyCertificate(tlsDir string) (path string, err error) {
	stem := filepath.Join(tlsDir, nodeName(0)+"-http")
	certificate, err := os.ReadFile(stem + ".pem")
	if err != nil {
		return "", err
	}
	key, err := os.ReadFile(stem + ".key")
	if err != nil {
		return "", err
	}
	path = filepath.Join(tlsDir, "haproxy.pem")
	return path, os.WriteFile(path, slices.Concat(certificate, key), 0o600)
}

// haproxyConfig returns the manual's configuration, with the addresses and paths of this run.
func haproxyConfig(page, address, certificate string, nodes *ourCluster) (string, error) {
	blocks := mdtest.Scan(page, "haproxy")
	if len(blocks) == 0 {
		return "", fmt.Errorf("%s has no HAProxy configuration", balancerPage)
	}
	config := blocks[0].Code

	replacements := map[string]string{
		"bind :443":                    "bind " + address,
		"/etc/haproxy/syllecta.pem":    "'" + certificate + "'",
		"/etc/haproxy/syllecta-ca.pem": "'" + nodes.caFile + "'",
		// These need root. A change of user would also cancel the signal that ends HAProxy if the benchmark is killed.
		"chroot /var/lib/haproxy": "",
		"user haproxy":            "",
		"group haproxy":           "",
	}
	for i, url := range nodes.urls {
		replacements[fmt.Sprintf("10.0.0.%d:4000", 11+i)] = strings.TrimPrefix(url, "https://")
	}
	for example, value := range replacements {
		if !strings.Contains(config, example) {
			return "", fmt.Errorf("%s has no HAProxy configuration with %q", balancerPage, example)
		}
		config = strings.ReplaceAll(config, example, value)
	}
	return config, nil
}
