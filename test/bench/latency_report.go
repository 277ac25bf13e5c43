package main

import (
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
)

// latencyReport holds the results of a run. A run multiplies all its delays by latencyRun.stretch. The times here are
// measured by the wall clock, so they include that factor.
type latencyReport struct {
	run                    latencyRun
	results                *results
	clientProbe, nodeProbe time.Duration // the measured round trips
	samples                map[string][]latencySample
}

func samplePercentile(samples []latencySample, p float64, of func(latencySample) time.Duration) time.Duration {
	times := make([]time.Duration, len(samples))
	for i, s := range samples {
		times[i] = of(s)
	}
	slices.Sort(times)
	return percentile(times, p)
}

func addedPercentile(samples []latencySample, p float64) time.Duration {
	return samplePercentile(samples, p, func(s latencySample) time.Duration { return s.Added })
}

func (r latencyReport) print(w io.Writer) {
	run := r.run
	floor := milliseconds(run.stretched(run.floor()))
	fmt.Fprintf(w, "The time that a job adds, with %d jobs a second at random from %s, and work of up to %s that does not count.\n",
		run.rate, plural(run.clients, "client"), run.work)
	fmt.Fprintf(w, "The floor is 2 × (client's round trip %s + nodes' round trip %s + flush %s) = %s.\n",
		run.clientRTT, run.nodeRTT, run.flush, run.floor())
	if run.stretch == 1 {
		fmt.Fprintln(w, "**Real time:** the latencies include the waits for the cores, which nodes, clients and relays share.")
	} else {
		fmt.Fprintf(w, "**Stretched %d times:** all these times are that much longer, and the rate is that much lower. "+
			"The ratios show waiting, almost without CPU time. "+
			"The milliseconds are stretched too, and the CPU time of a job includes that much more idling.\n", run.stretch)
	}
	syncMs := r.results.Machine.SyncMs
	measuredFloor := 2 * (milliseconds(r.clientProbe+r.nodeProbe) + syncMs)
	fmt.Fprintf(w, "Measured before the load: client's round trip %s ms, nodes' round trip %s ms, flush %s ms, "+
		"which is %s × the floor of %s ms.\n",
		number(milliseconds(r.clientProbe)), number(milliseconds(r.nodeProbe)), number(syncMs),
		number(measuredFloor/floor), number(floor))
	fmt.Fprintf(w, "Percentiles are of all jobs of a row; CPU times are medians of its turns. %s.\n\n", r.results.Machine)
	t := newTable(w)
	t.AppendHeader(table.Row{
		"", "jobs", "p50 ÷ floor", "of single turns", "p99 ÷ floor", "p50 ms", "p99 ms", "began late, p50 ms",
		"server CPU µs", "client CPU µs", "idle systems %", "relays, disk and others %",
	})
	for _, p := range r.results.Peers {
		if samples := r.samples[p.Name]; len(samples) > 0 {
			t.AppendRow(r.row(p.Name, samples, floor))
		} else if p.Skipped == "" {
			t.AppendRow(table.Row{p.Name, "not measured"})
		}
	}
	t.RenderMarkdown()
	r.results.printFailures(w)
	fmt.Fprint(w, "\nWhat was run:\n\n")
	for _, p := range r.results.Peers {
		if p.Skipped != "" {
			fmt.Fprintf(w, "- %s: skipped: %s\n", p.Name, p.Skipped)
		} else {
			fmt.Fprintf(w, "- %s (%s): %s\n", p.Name, p.Version, p.Settings)
		}
	}
}

func (r latencyReport) row(name string, samples []latencySample, floorMs float64) table.Row {
	turns := r.results.series(task{Scenario: jobWork, Connections: r.run.clients})[name]
	medians := newSpread(turns.values(p50))
	half := milliseconds(addedPercentile(samples, 50))
	tail := milliseconds(addedPercentile(samples, 99))
	late := samplePercentile(samples, 50, func(s latencySample) time.Duration { return s.Late })
	row := table.Row{
		name, len(samples), number(half / floorMs), number(medians.min/floorMs) + "–" + number(medians.max/floorMs),
		number(tail / floorMs), number(half), number(tail), number(milliseconds(late)),
	}
	for _, f := range []figure{serverCPU, generatorCPU, idle, others} {
		row = append(row, number(newSpread(turns.values(f)).median))
	}
	return row
}
