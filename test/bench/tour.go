package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// tour compares the peers under every task.
type tour struct {
	options
	base     string // temporary directory for everything
	progress io.Writer
	peers    []peer // those that the machine has
	results  results
	// running has the systems by their peers' names. Preloaded ones stay for all tasks, because filling them takes long.
	running map[string]*system
}

// prepare finds out which peers can be measured.
func (t *tour) prepare(ctx context.Context, all []peer) error {
	programs := filepath.Join(t.base, "programs")
	// Servers that must not run as root are started from here, too.
	if err := os.Mkdir(programs, 0o755); err != nil {
		return err
	}
	for _, p := range all {
		fmt.Fprintf(t.progress, "preparing %s\n", p.name())
		result := peerResult{Name: p.name(), Settings: p.settings()}
		version, err := p.prepare(ctx, programs)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			result.Skipped = oneLine(err)
			fmt.Fprintf(t.progress, "skipping %s: %s\n", p.name(), result.Skipped)
		} else {
			result.Version = version
			t.peers = append(t.peers, p)
		}
		t.results.Peers = append(t.results.Peers, result)
	}
	if len(t.peers) == 0 {
		return errors.New("there is nothing to measure")
	}
	return nil
}

// run goes through all tasks. A peer that fails does not end it.
func (t *tour) run(ctx context.Context) error {
	defer t.removeSystems()
	for _, job := range tasks(t.options) {
		if err := t.compare(ctx, job); err != nil {
			return err
		}
	}
	return nil
}

// compare starts all systems that know a task, moves the load among them, and removes them. Each task begins with empty
// systems, so that its figures do not depend on the tasks before it, unless they are preloaded.
func (t *tour) compare(ctx context.Context, job task) error {
	if t.preload == 0 {
		defer t.removeSystems()
	}
	var all []*contender
	for _, p := range t.peers {
		if ctx.Err() != nil || !slices.Contains(p.work(), job.Scenario) {
			continue
		}
		c, err := t.startContender(ctx, p, job)
		if err != nil {
			if ctx.Err() == nil {
				t.note(1, p, job, time.Now(), measurement{}, err)
			}
			continue
		}
		defer c.stop()
		for _, other := range all {
			c.meter.idle = append(c.meter.idle, other.meter.servers...)
			other.meter.idle = append(other.meter.idle, c.meter.servers...)
		}
		all = append(all, c)
	}
	syscall.Sync() // what the builds and starts left to be written must not slow the first turn
	for round := range t.rounds {
		for _, c := range order(all, round) {
			began := time.Now()
			m, err := c.measure(ctx)
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			t.note(round+1, c.peer, job, began, m, err)
		}
	}
	return context.Cause(ctx)
}

// order returns the order of a round. Every second round goes backwards, which cancels a steady drift of the machine and
// gives each system another predecessor. Then the list rotates.
func order[T any](all []T, round int) []T {
	at := round / 2 % max(1, len(all))
	turns := slices.Concat(all[at:], all[:at])
	if round%2 == 1 {
		slices.Reverse(turns)
	}
	return turns
}

// contender is a running system with its workers.
type contender struct {
	peer  peer
	run   turn
	stop  func()
	meter meter
	last  reading // at the end of its previous turn
}

func (t *tour) startContender(ctx context.Context, p peer, job task) (*contender, error) {
	s := t.running[p.name()]
	if s == nil {
		dir := filepath.Join(t.base, "data", p.name())
		// A server that must not run as root has to get through to its own directory.
		err := os.MkdirAll(dir, 0o711)
		if err != nil {
			return nil, err
		}
		if s, err = p.start(ctx, dir); err != nil {
			return nil, fmt.Errorf("starting: %w", err)
		}
		if t.running == nil {
			t.running = make(map[string]*system)
		}
		t.running[p.name()] = s
	}
	run, hangUp, err := s.connect(ctx, job)
	if err != nil {
		stopAll(s.servers)
		return nil, fmt.Errorf("connecting: %w", err)
	}
	return &contender{peer: p, run: run, meter: meter{servers: pids(s.servers)}, stop: hangUp}, nil
}

func (t *tour) removeSystems() {
	for _, s := range t.running {
		stopAll(s.servers)
	}
	t.running = nil
	os.RemoveAll(filepath.Join(t.base, "data"))
}

// measure takes a turn, and adds the work that the system has put off until after its previous one.
func (c *contender) measure(ctx context.Context) (measurement, error) {
	before, err := c.meter.read()
	if err != nil {
		return measurement{}, err
	}
	m, runErr := c.run(ctx, &c.meter)
	if !c.last.at.IsZero() {
		m.BetweenMs = milliseconds(before.servers - c.last.servers)
	}
	c.last, err = c.meter.read()
	return m, errors.Join(runErr, err)
}

// note records a turn and shows it.
func (t *tour) note(round int, p peer, task task, began time.Time, m measurement, err error) {
	run := runResult{
		Round: round, Peer: p.name(), Scenario: task.Scenario, Connections: task.Connections,
		StartedAt: began.UTC(), Seconds: task.duration.Seconds(),
	}
	said := ""
	if err != nil {
		run.Error = oneLine(err)
		said = "failed: " + run.Error
	} else {
		run.measurement = m
		said = fmt.Sprintf("%s/s, p50 %s ms, p99 %s ms, CPU %s µs, idle systems %s %%, others %s %%",
			number(m.OperationsPerSecond), number(m.P50Ms), number(m.P99Ms), number(m.ServerCPUMicros),
			number(m.IdlePercent), number(m.OthersPercent))
	}
	t.results.Runs = append(t.results.Runs, run)
	fmt.Fprintf(t.progress, "round %d of %d, %s, %s, %s: %s\n", round, t.rounds, p.name(), task.Scenario,
		plural(task.Connections, "connection"), said)
}

// oneLine makes an error, which may hold the end of a log, fit into a table.
func oneLine(err error) string { return strings.Join(strings.Fields(err.Error()), " ") }
