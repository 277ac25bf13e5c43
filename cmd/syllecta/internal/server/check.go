package server

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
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
	dataDir := s.Cluster.DataDir
	if err := writable(dataDir); dataDir != "" && err != nil {
		return "", fmt.Errorf("cannot write to %s: %w; create it with: %s", dataDir, err, createCommand(dataDir))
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

// CheckBackupDir returns why this user cannot write to the directory for scheduled backups, or nil if the settings name none. A node
// starts in spite of such an error, so Check ignores it. CheckBackupDir writes nothing.
func CheckBackupDir(s settings.Node) error {
	dir := s.Cluster.BackupDir
	if dir == "" {
		return nil
	}
	err := writable(dir)
	if err == nil && !isMissing(dir) {
		_, err = os.Stat(dir) // a link may lead to a disk that is not mounted
	}
	if err == nil {
		return nil
	}
	return fmt.Errorf("cannot write backups to %s: %w; mount its disk for writing, and then run: %s", dir, err, createCommand(dir))
}

// createCommand returns the command that creates a directory for this user, or gives an existing one to this user.
func createCommand(dir string) string {
	return "sudo install -d -m 700 -o " + owner.Self() + " " + shellWord(dir)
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
