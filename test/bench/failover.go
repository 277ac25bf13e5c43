package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/jedib0t/go-pretty/v6/table"
)

// failoverRun measures how long no job succeeds after a leader fails.
type failoverRun struct {
	trials int // the number of trials for each kind of fault and each system
}

func (r *failoverRun) define(flags *flag.FlagSet) {
	flags.IntVar(&r.trials, "failover", 0,
		"instead: kill, freeze and stop the leader this `number` of times each, and measure the time without a successful job")
}

func (r failoverRun) asked() bool  { return r.trials > 0 }
func (r failoverRun) check() error { return inRange("-failover", r.trials, 0, maxRounds) }

// measure starts all systems, and runs the trials, alternating between the systems. Even after an error, it prints the
// results so far.
func (r failoverRun) measure(ctx context.Context, o options, base string, out, progress io.Writer) error {
	peers := failoverPeers(o)
	if len(peers) == 0 {
		return fmt.Errorf("-only: -failover measures %s and etcd", goClientName)
	}
	machine, err := newMachine(base, o.flush)
	if err != nil {
		return err
	}
	var rows []*failoverRow
	for _, p := range peers {
		fmt.Fprintf(progress, "preparing %s\n", p.name())
		row, err := startFailoverRow(ctx, p, base, newOrders(o.resultBytes))
		if err != nil {
			return fmt.Errorf("%s: %w", p.name(), err)
		}
		defer stopAll(row.cluster.servers) // restart replaces servers in this slice, so this stops the new ones
		rows = append(rows, row)
	}
	err = r.takeTurns(ctx, rows, progress)
	fmt.Fprintf(out, "Medians over the trials (lowest–highest), with a new job every %s. %s.\n\n", failoverInterval, machine)
	printFailovers(out, rows)
	return err
}

// failoverPeer is a system under comparison whose client can follow a new leader.
type failoverPeer interface {
	peer
	startForFailover(ctx context.Context, dir string, o orders) (*failoverCluster, error)
}

// failoverPeers returns the systems to measure. If the flag -only names syllecta, that selects Syllecta with its Go client,
// because plain HTTP has no retries to measure.
func failoverPeers(o options) (all []failoverPeer) {
	o.work = []string{jobWork}
	if slices.Contains(o.only, ourName) {
		o.only = append(slices.Clone(o.only), goClientName)
	}
	for _, p := range newPeers(o) {
		if p, ok := p.(failoverPeer); ok {
			all = append(all, p)
		}
	}
	return all
}

// failoverRow is a running system and its trials so far.
type failoverRow struct {
	name, version string
	cluster       *failoverCluster
	trials        map[failoverFault][]failoverTrial
}

func startFailoverRow(ctx context.Context, p failoverPeer, base string, o orders) (*failoverRow, error) {
	dir := filepath.Join(base, p.name())
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	version, err := p.prepare(ctx, dir)
	if err != nil {
		return nil, err
	}
	cluster, err := p.startForFailover(ctx, dir, o)
	if err != nil {
		return nil, fmt.Errorf("starting: %w", err)
	}
	return &failoverRow{name: p.name(), version: version, cluster: cluster, trials: map[failoverFault][]failoverTrial{}}, nil
}

func (r failoverRun) takeTurns(ctx context.Context, rows []*failoverRow, progress io.Writer) error {
	var losses error
	for round := range r.trials {
		for _, fault := range failoverFaults {
			for _, row := range order(rows, round) {
				what := fmt.Sprintf("trial %d of %d, %s, leader %s", round+1, r.trials, row.name, fault.name)
				trial, err := row.cluster.try(ctx, fault)
				if err != nil {
					return errors.Join(losses, fmt.Errorf("%s: %w", what, err))
				}
				row.trials[fault] = append(row.trials[fault], trial)
				fmt.Fprintf(progress, "%s: %s\n", what, trial)
				if trial.lost > 0 {
					losses = errors.Join(losses, fmt.Errorf("%s: lost %s", what, plural(trial.lost, "acknowledged result")))
				}
			}
		}
	}
	return losses
}

func printFailovers(w io.Writer, rows []*failoverRow) {
	t := newTable(w)
	t.AppendHeader(table.Row{
		"the leader is", "", "trials", "no successful job, ms", "slowest job, ms", "jobs", "failed jobs", "lost results",
	})
	for _, fault := range failoverFaults {
		for _, row := range rows {
			var gaps, slowest []float64
			var jobs, failed, lost int
			for _, trial := range row.trials[fault] {
				gaps = append(gaps, milliseconds(trial.gap))
				slowest = append(slowest, milliseconds(trial.slowest))
				jobs += trial.jobs
				failed += trial.failed
				lost += trial.lost
			}
			t.AppendRow(table.Row{fault.name, row.name, len(gaps), spreadText(gaps), spreadText(slowest), jobs, failed, lost})
		}
	}
	t.RenderMarkdown()
	fmt.Fprint(w, "\nWhat was run:\n\n")
	for _, row := range rows {
		fmt.Fprintf(w, "- %s (%s): %s\n", row.name, row.version, row.cluster.settings)
	}
}
