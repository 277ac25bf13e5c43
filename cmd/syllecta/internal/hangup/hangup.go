// Package hangup lets a process that serves requests survive SIGHUP, and react to it.
package hangup

import (
	"context"
	"os"
	"os/signal"
	"sync"
	"syscall"
)

// Handle calls do for each SIGHUP, until stop is called. The signal stays caught after that, so that a SIGHUP cannot kill
// the process during its shutdown.
func Handle(do func()) (stop func()) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGHUP)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-signals:
				do()
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}
