package main

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"time"
)

// results are everything that was found out.
type results struct {
	Machine     machine      `json:"machine"`
	ResultBytes int          `json:"resultBytes"` // the mean of an order
	Preload     int          `json:"preload"`
	Peers       []peerResult `json:"peers"`
	Runs        []runResult  `json:"runs"`
}

// peerResult says what was measured, or why it was not.
type peerResult struct {
	Name     string `json:"name"`
	Version  string `json:"version,omitempty"`
	Settings string `json:"settings"`
	Skipped  string `json:"skipped,omitempty"` // what the machine lacks
}

// runResult is one turn. Its measurement is empty if there is an error.
type runResult struct {
	Round       int       `json:"round"`
	Peer        string    `json:"peer"`
	Scenario    string    `json:"scenario"`
	Connections int       `json:"connections"`
	StartedAt   time.Time `json:"startedAt"`
	Seconds     float64   `json:"seconds"` // of the measured time
	Error       string    `json:"error,omitempty"`
	measurement
}

// save writes the results to a file, as JSON.
func (r *results) save(path string) error {
	text, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	if err := os.WriteFile(path, append(text, '\n'), 0o644); err != nil {
		return fmt.Errorf("-json: %w", err)
	}
	return nil
}

// failures counts the turns with an error.
func (r *results) failures() (count int) {
	for _, run := range r.Runs {
		if run.Error != "" {
			count++
		}
	}
	return count
}

func (r runResult) task() task { return task{Scenario: r.Scenario, Connections: r.Connections} }

// tasks returns the tasks that were measured, in that order.
func (r *results) tasks() []task {
	var all []task
	for _, run := range r.Runs {
		if !slices.Contains(all, run.task()) {
			all = append(all, run.task())
		}
	}
	return all
}

// series is the good turns of one peer under one task, by round.
type series map[int]measurement

// series returns an entry for each peer that took part in a task. It is empty if all turns failed.
func (r *results) series(t task) map[string]series {
	all := make(map[string]series)
	for _, run := range r.Runs {
		if run.task() != t {
			continue
		}
		if all[run.Peer] == nil {
			all[run.Peer] = series{}
		}
		if run.Error == "" {
			all[run.Peer][run.Round] = run.measurement
		}
	}
	return all
}

// figure selects one of a measurement's.
type figure func(measurement) float64

func rate(m measurement) float64         { return m.OperationsPerSecond }
func p50(m measurement) float64          { return m.P50Ms }
func p99(m measurement) float64          { return m.P99Ms }
func serverCPU(m measurement) float64    { return m.ServerCPUMicros }
func generatorCPU(m measurement) float64 { return m.GeneratorCPUMicros }
func others(m measurement) float64       { return m.OthersPercent }
func idle(m measurement) float64         { return m.IdlePercent }
func between(m measurement) float64      { return m.BetweenMs }

func (s series) values(f figure) (all []float64) {
	for _, m := range s {
		all = append(all, f(m))
	}
	return all
}

// mean counts the rare slow turns, such as those with a snapshot, which a median hides.
func (s series) mean(f figure) float64 {
	sum := 0.0
	for _, m := range s {
		sum += f(m)
	}
	return sum / float64(len(s))
}

// ratios divides turns of the same round, because they met the machine at about the same speed.
func (s series) ratios(under series, f figure) (all []float64) {
	for round, m := range s {
		if divisor := f(under[round]); divisor > 0 {
			all = append(all, f(m)/divisor)
		}
	}
	return all
}
