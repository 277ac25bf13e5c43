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

// tour is one run of the benchmark. It compares the peers (the systems under test) under every task (a kind of load). A task
// is measured in several rounds. In each round, every system gets one turn, in which it is warmed up and measured once.
type tour struct {
	options
	base     string // temporary directory for everything
	progress io.Writer
	peers    []peer // the peers whose programs are available
	results  results
	// running holds the running systems, by peer name. Systems that were filled with -preload keep running for all tasks,
	// because filling them takes long.
	running map[string]*system
}

// prepare finds out which peers can be measured.
func (t *tour) prepare(ctx context.Context, all []peer) error {
	programs := filepath.Join(t.base, "programs")
	// Some servers refuse to run as root, so they run as another user. That user needs access to the programs in this
	// directory.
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

// run measures all tasks. If a peer fails, the run continues.
func (t *tour) run(ctx context.Context) error {
	defer t.removeSystems()
	for _, job := range tasks(t.options) {
		if err := t.compare(ctx, job); err != nil {
			return err
		}
	}
	return nil
}

// compare starts all systems that support a task, gives each its turn in every round, and removes them. So each task begins
// with empty systems, and its figures do not depend on earlier tasks. With -preload, the systems stay for the next task.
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

	syscall.Sync() // flush the writes of the builds and starts now, so that they do not slow the first turn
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

// order returns the order in which the systems take their turns in a round. Every second round goes backwards, which cancels
// a steady drift in the machine's speed and gives each system a different predecessor. After each pair of rounds, the list
// is rotated by one position.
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
	last  reading // the meter's reading at the end of the previous turn
}

func (t *tour) startContender(ctx context.Context, p peer, job task) (*contender, error) {
	s := t.running[p.name()]
	if s == nil {
		dir := filepath.Join(t.base, "data", p.name())
		// A server that runs as another user than root must be able to reach its own directory.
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

// measure runs one turn. It also records the CPU time that the system has used between its previous turn and this one. That
// time reveals work that the system has put off until after a measurement.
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

// note adds the outcome of a turn to the results, and prints it.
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

// oneLine collapses the white space of an error, which may include the end of a log, so that it fits into a table.
func oneLine(err error) string { return strings.Join(strings.Fields(err.Error()), " ") }
