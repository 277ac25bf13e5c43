package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
)

// longReport holds the results of a long run so far.
type longReport struct {
	Machine     machine   `json:"machine"`
	Version     string    `json:"version"`
	Rate        int       `json:"jobsPerSecond"`
	ResultBytes int       `json:"resultBytes"`
	TTLSeconds  float64   `json:"ttlSeconds"`
	Began       time.Time `json:"began"`
	Rows        []longRow `json:"rows"`
}

// longRow is one line of the report's table. It sums up the jobs that were scheduled to arrive in one interval of the run.
// The latencies include those of failed jobs.
type longRow struct {
	From        int     `json:"fromSecond"`
	To          int     `json:"toSecond"`
	Jobs        int     `json:"jobs"`
	Failed      int     `json:"failed"`
	ReadBack    int     `json:"readBack"`
	NotReadBack int     `json:"notReadBack"`
	P50Ms       float64 `json:"p50Ms"`
	P99Ms       float64 `json:"p99Ms"`
	LongestMs   float64 `json:"longestMs"`
	// Probes run while the jobs do (long_probes.go), to show whether the machine caused a high latency. StallMs is the
	// longest delay with which a sleeping goroutine woke up. FlushMs is the longest time that a durable write to the disk
	// took.
	StallMs float64 `json:"stallMs"`
	FlushMs float64 `json:"flushMs"`

	ServerCores    float64 `json:"serverCores"`
	GeneratorCores float64 `json:"generatorCores"`
	OtherCores     float64 `json:"otherCores"` // the kernel's threads and all other processes
	Leader         string  `json:"leader"`
	NewTerms       int     `json:"newTerms"` // Raft terms that began; at least one for each change of leader
	LeaderChanged  bool    `json:"leaderChanged"`

	Problems []string     `json:"problems,omitempty"`
	Seconds  []longSecond `json:"seconds"`
	Nodes    []longNode   `json:"nodes"`
}

type longSecond struct {
	Second    int     `json:"second"`
	LongestMs float64 `json:"longestMs"`
	StallMs   float64 `json:"stallMs"`
	FlushMs   float64 `json:"flushMs"`
}

// describe fills in the row's figures about the nodes. It computes them from the samples that were taken at the start and at
// the end of the row's interval.
func (r *longRow) describe(before, after longLook) {
	used := after.cpu.since(before.cpu)
	// The difference can be negative, because the CPU time of a process that has exited drops out of the sum.
	r.ServerCores = max(0, used.servers)
	r.GeneratorCores = used.generator
	r.OtherCores = used.kernel + used.others
	r.Nodes = after.nodes
	r.Problems = append(r.Problems, after.problems...)
	r.Leader = after.leader()
	r.LeaderChanged = after.leader() != before.leader()
	term := func(n longNode) float64 { return n.Metrics["syllecta_raft_term"] }
	if was := longMost(before.nodes, term); was > 0 {
		r.NewTerms = max(0, int(longMost(after.nodes, term)-was))
	}
}

func (l longLook) leader() string {
	for _, n := range l.nodes {
		if n.Metrics["syllecta_raft_leader"] == 1 {
			return n.Name
		}
	}
	return "none"
}

func longMost(nodes []longNode, of func(longNode) float64) (most float64) {
	for _, n := range nodes {
		most = max(most, of(n))
	}
	return most
}

func longClock(seconds int) string { return fmt.Sprintf("%d:%02d", seconds/60, seconds%60) }

func (r longRow) name() string { return "until " + longClock(r.To) }

var longColumns = []string{
	" until", "  jobs", "failed", "p50 ms", "p99 ms", "longest ms", "stall ms", "flush ms",
	"apply ≤ ms", " results", "disk MB", "RSS MB",
	"cores: nodes + client + rest", "leader",
}

// printLongCells prints one row. It pads the cells itself, because the table library prints only complete tables.
func printLongCells(w io.Writer, cells ...any) {
	for i, cell := range cells {
		fmt.Fprintf(w, "| %*v ", len([]rune(longColumns[i])), cell)
	}
	fmt.Fprintln(w, "|")
}

func (r *longReport) printHead(w io.Writer) {
	fmt.Fprintf(w, "%s. Three nodes of %s.\n"+
		"%d jobs a second, whose results have %d bytes and expire after %v. Sizes are those of the largest node.\n\n",
		r.Machine, r.Version, r.Rate, r.ResultBytes, time.Duration(r.TTLSeconds)*time.Second)
	fmt.Fprintf(w, "| %s |\n", strings.Join(longColumns, " | "))
	for _, column := range longColumns {
		fmt.Fprintf(w, "|%s:", strings.Repeat("-", len([]rune(column))+1))
	}
	fmt.Fprintln(w, "|")
}

func (r longRow) print(w io.Writer) {
	applyMs := longMost(r.Nodes, func(n longNode) float64 { return 1000 * n.Longest["syllecta_fsm_apply_seconds"] })
	records := longMost(r.Nodes, func(n longNode) float64 { return n.Metrics["syllecta_fsm_records"] })
	diskMB := longMost(r.Nodes, func(n longNode) float64 { return float64(n.DiskBytes) / 1e6 })
	rssMB := longMost(r.Nodes, func(n longNode) float64 { return float64(n.RSSBytes) / 1e6 })
	printLongCells(w, longClock(r.To), r.Jobs, r.Failed,
		number(r.P50Ms), number(r.P99Ms), number(r.LongestMs), number(r.StallMs), number(r.FlushMs),
		number(applyMs), int(records), number(diskMB), number(rssMB),
		fmt.Sprintf("%.2f + %.2f + %.2f", r.ServerCores, r.GeneratorCores, r.OtherCores), r.Leader)
}

func (r *longReport) sum(of func(longRow) int) (sum int) {
	for _, row := range r.Rows {
		sum += of(row)
	}
	return sum
}

func (r *longReport) printSummary(w io.Writer) {
	if len(r.Rows) == 0 {
		return
	}
	fmt.Fprint(w, "\nThe median row, and the worst one:\n\n")
	t := newTable(w)
	t.AppendHeader(table.Row{"", "rows", "p50 ms", "p99 ms", "longest ms", "stall ms", "flush ms"})
	add := func(name string, rows []longRow) {
		if len(rows) == 0 {
			return
		}
		figure := func(of func(longRow) float64) string {
			var values []float64
			for _, row := range rows {
				values = append(values, of(row))
			}
			s := newSpread(values)
			return fmt.Sprintf("%s, %s (%s)", number(s.median), number(s.max), rows[slices.Index(values, s.max)].name())
		}
		t.AppendRow(table.Row{
			name, len(rows),
			figure(func(r longRow) float64 { return r.P50Ms }),
			figure(func(r longRow) float64 { return r.P99Ms }),
			figure(func(r longRow) float64 { return r.LongestMs }),
			figure(func(r longRow) float64 { return r.StallMs }),
			figure(func(r longRow) float64 { return r.FlushMs }),
		})
	}
	early := 0
	changes := 0
	for _, row := range r.Rows {
		if float64(row.To) <= r.TTLSeconds {
			early++
		}
		if row.LeaderChanged {
			changes++
		}
	}
	add("before expiry", r.Rows[:early])
	add("with expiry", r.Rows[early:])
	add("all", r.Rows)
	t.RenderMarkdown()

	jobs := r.sum(func(r longRow) int { return r.Jobs })
	failed := r.sum(func(r longRow) int { return r.Failed })
	read := r.sum(func(r longRow) int { return r.ReadBack })
	notRead := r.sum(func(r longRow) int { return r.NotReadBack })
	newTerms := r.sum(func(r longRow) int { return r.NewTerms })
	fmt.Fprintf(w, "\n%d of %d jobs failed. %d of %d sampled results were read back. The leader changed in %s, with %s.\n",
		failed, jobs, read, read+notRead, plural(changes, "row"), plural(newTerms, "new term"))
}

// failures returns the first problem of the run, or nil.
func (r *longReport) failures() error {
	if i := slices.IndexFunc(r.Rows, func(r longRow) bool { return len(r.Problems) > 0 }); i >= 0 {
		return fmt.Errorf("the first problem came in the row %s: %s", r.Rows[i].name(), r.Rows[i].Problems[0])
	}
	return nil
}

// save writes the report as JSON. It does nothing if path is empty.
func (r *longReport) save(path string) error {
	if path == "" {
		return nil
	}
	text, err := json.Marshal(r)
	if err == nil {
		err = os.WriteFile(path, append(text, '\n'), 0o644)
	}
	if err != nil {
		return fmt.Errorf("-json: %w", err)
	}
	return nil
}
