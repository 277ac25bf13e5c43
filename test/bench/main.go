package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"syscall"
)

// gcPercent makes garbage collections rare in this process, so that the load generators leave the CPU time to the servers.
const gcPercent = 400

func main() {
	playDiskIfAsked()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err := run(ctx, os.Args[1:])
	if errors.Is(err, flag.ErrHelp) {
		return
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// run measures, and prints the results even if the run ends early.
func run(ctx context.Context, args []string) (err error) {
	o, err := parseOptions(args, os.Stderr)
	if err != nil {
		return err
	}
	debug.SetGCPercent(gcPercent)
	if err := refuseMemory(o.dir); err != nil {
		return err
	}
	base, err := temporaryDir(o.dir)
	if err != nil {
		return fmt.Errorf("-dir: %w", err)
	}
	defer os.RemoveAll(base)
	if o.flush > 0 {
		stop, err := slowDisk(o.flush)
		if err != nil {
			return fmt.Errorf("-flush: %w", err)
		}
		defer stop()
	}
	switch {
	case o.latency.asked():
		return o.latency.measure(ctx, o, base, os.Stdout, os.Stderr)
	case o.failover.asked():
		return o.failover.measure(ctx, o, base, os.Stdout, os.Stderr)
	case o.growth.asked():
		return o.growth.measure(ctx, o, base, os.Stdout, os.Stderr)
	case o.sizing != nil || o.drain > 0 || o.isolation > 0:
		return measureLoneNode(ctx, o, base)
	}

	t := &tour{options: o, base: base, progress: os.Stderr}
	t.results.ResultBytes = int(newOrders(o.resultBytes).meanBytes())
	t.results.Preload = o.preload
	if t.results.Machine, err = newMachine(base, o.flush); err != nil {
		return err
	}
	if err := t.prepare(ctx, newPeers(o)); err != nil {
		return err
	}
	err = t.run(ctx)
	t.results.print(os.Stdout)
	if o.json != "" {
		err = errors.Join(err, t.results.save(o.json))
	}
	if n := t.results.failures(); n > 0 {
		err = errors.Join(err, fmt.Errorf("%d turns failed", n))
	}
	return err
}

func measureLoneNode(ctx context.Context, o options, base string) error {
	s := &syllecta{given: o.syllecta != "", binary: o.syllecta, orders: newOrders(o.resultBytes)}
	if err := s.build(base); err != nil {
		return err
	}
	if o.sizing != nil {
		return measureSizing(ctx, s, o, base, os.Stdout, os.Stderr)
	}
	measure := measureDrain
	if o.isolation > 0 {
		measure = measureIsolation
	}
	if err := measure(ctx, s, o, base, os.Stdout, os.Stderr); err != nil || o.baseline == "" {
		return err
	}
	older := &syllecta{suffix: baselineSuffix, given: true, binary: o.baseline, orders: s.orders}
	if err := older.build(base); err != nil {
		return err
	}
	return measure(ctx, older, o, base, os.Stdout, os.Stderr)
}

// temporaryDir makes a directory for all files of the run. It returns an absolute path, because the servers have other
// working directories.
func temporaryDir(parent string) (string, error) {
	parent, err := filepath.Abs(parent)
	if err != nil {
		return "", err
	}
	base, err := os.MkdirTemp(parent, "syllecta-bench-")
	if err != nil {
		return "", err
	}
	// A server that runs as another user than root must be able to reach its own directory below base.
	return base, os.Chmod(base, 0o711)
}
