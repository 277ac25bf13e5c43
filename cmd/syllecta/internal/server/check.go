package server

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"path/filepath"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sys/unix"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/owner"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

// Check returns an error if a node would refuse to start with these settings and the files that they name. It writes nothing and leaves
// the node's ports alone, so the node may be running. nodeID is "" if the node would draw one.
func Check(s settings.Node) (nodeID string, err error) {
	s.API.Logger, s.API.Metrics = slog.New(slog.DiscardHandler), prometheus.NewRegistry()
	if err := findSecrets(&s, func(file *string, _ string) error { *file = ""; return nil }); err != nil {
		return "", err
	}
	if err := ReadTokens(&s, s.API.Logger); err != nil {
		return "", err
	}
	if _, err := prepare(&s, new(reloads)); err != nil {
		return "", err
	}
	for _, dir := range []string{s.Cluster.DataDir, s.Cluster.BackupDir} {
		if err := writable(dir); dir != "" && err != nil {
			return "", fmt.Errorf("cannot write to %s: %w; create it with: sudo install -d -m 700 -o %s %s", dir, err, owner.Self(), shellWord(dir))
		}
	}
	for _, address := range []string{s.HTTPAddr, s.RedisAddr, s.Cluster.RaftAddr, s.Cluster.GossipAddr} {
		if host, _, err := net.SplitHostPort(address); err == nil { // an empty address is turned off
			if err := settings.TryPort("udp", net.JoinHostPort(host, "0")); err != nil {
				return "", fmt.Errorf("this machine cannot listen at %s: %w", address, err)
			}
		}
	}
	return cluster.CheckConfig(s.Cluster)
}

// stateDirectory is created by systemd before the service starts.
const stateDirectory = "/var/lib/syllecta"

// writable returns an error unless this user can write to a directory, or can create it.
func writable(dir string) error {
	for dir = filepath.Clean(dir); ; dir = filepath.Dir(dir) {
		if err := unix.Access(dir+"/", unix.W_OK|unix.X_OK); !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
			return err
		}
		if dir == stateDirectory {
			return nil
		}
	}
}
