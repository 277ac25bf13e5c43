package main

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/syllecta/syllecta/api/types"
)

// startListener starts `syllecta listen` for a source's first destination, and waits until it is connected.
func (g *gateway) startListener(ctx context.Context, s *syllecta, source *types.Source, to string) (*server, error) {
	dir := g.servers[0].dir
	token := filepath.Join(filepath.Dir(dir), "listener-token")
	if err := os.WriteFile(token, []byte(ourAdminToken), 0o600); err != nil {
		return nil, err
	}
	listener, err := startServer(plan{name: "listener", dir: dir, path: s.binary, args: []string{
		"listen", source.ID, "--destination=default", "--to=" + to, "--tenant=bench", "--server=" + g.urls[0], "--admin-token-file=" + token,
	}})
	if err != nil {
		return nil, err
	}
	err = awaitServing(ctx, []*server{listener}, func(ctx context.Context) error {
		shown, err := g.admin.Source(ctx, source.ID, types.SourceQuery{})
		if err == nil && !shown.Delivery.ListenerConnected {
			return os.ErrNotExist
		}
		return err
	})
	if err != nil {
		stopAll([]*server{listener})
	}
	return listener, err
}

// cpuOf returns the CPU time that the processes have used.
func cpuOf(processes []*server) (sum time.Duration, err error) {
	for _, p := range processes {
		var cpu unix.Timespec
		if err := unix.ClockGettime(cpuClock(p.cmd.Process.Pid), &cpu); err != nil {
			return 0, err
		}
		sum += time.Duration(cpu.Nano())
	}
	return sum, nil
}
