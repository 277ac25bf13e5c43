package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Bounds of the flags. All latencies of a turn are kept, so its length times the rate of the fastest peer is memory.
const (
	maxRounds      = 100
	minTurn        = 100 * time.Millisecond
	maxTurn        = time.Minute
	maxFlush       = 100 * time.Millisecond
	maxConnections = 1024
	minResultBytes = 150 // an order without parts
	maxResultBytes = 64 << 10
	maxPreload     = 100_000_000
)

// options are what the flags say.
type options struct {
	rounds      int
	duration    time.Duration // measured time of each turn
	warmUp      time.Duration // the same load before it, which does not count
	connections []int         // in the order in which they are measured
	flush       time.Duration // of the simulated disk; 0 for the real one
	work        []string      // scenarios; peers know job and claim only
	resultBytes int           // about as large is the result of a job, and a preloaded one
	preload     int           // results in each of our clusters before the rounds
	sizing      []int         // numbers of results at which one node is measured, instead of the rounds
	backlog     int           // undelivered events with which one node is measured, instead of the rounds
	drain       int           // events whose delivery by one node is measured, instead of the rounds
	isolation   int           // due events of each dead destination beside which a healthy one is measured, instead of the rounds
	only        []string      // names of the peers to measure; empty for all
	dir         string        // where the temporary directory is made
	syllecta    string        // our binary; empty builds it
	baseline    string        // a second binary of ours; empty for none
	clients     string        // a checkout with the TypeScript and Python clients of the baseline; empty for this one
	json        string        // file for the raw results; empty for none

	latency  latencyRun
	failover failoverRun
	long     longRun
}

// parseOptions reads the command line. Its errors name the flag.
func parseOptions(args []string, output io.Writer) (options, error) {
	var o options
	var connections, work, only, sizing string
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.SetOutput(output)
	flags.IntVar(&o.rounds, "rounds", 10, "`number` of times everything is measured")
	flags.DurationVar(&o.duration, "turn", time.Second, "measured `time` of each turn")
	flags.DurationVar(&o.warmUp, "warm-up", 250*time.Millisecond, "`time` of load before that, in each turn")
	flags.StringVar(&connections, "connections", "64,256,1", "`numbers` of concurrent callers")
	flags.DurationVar(&o.flush, "flush", 0, "`time` that each fsync and fdatasync takes (default: the disk as it is)")
	flags.StringVar(&work, "work", "", "`scenarios` to run, of "+strings.Join(scenarios, ",")+"; all but job and claim are ours alone (default all)")
	flags.IntVar(&o.resultBytes, "result-bytes", 1024, "approximate `size` of the result of a job, and of a preloaded one")
	flags.IntVar(&o.preload, "preload", 0, "`number` of results in each of our clusters before the rounds; the work cold picks among them")
	flags.StringVar(&sizing, "sizing", "", "instead: fill one node, and measure it at these `numbers` of results")
	flags.IntVar(&o.backlog, "backlog", 0, "instead: measure one node with this `number` of undelivered events")
	flags.IntVar(&o.drain, "drain", 0, "instead: measure how fast one node delivers this `number` of events")
	flags.IntVar(&o.isolation, "isolation", 0, "instead: measure a destination beside three dead ones, each with this `number` of due events")
	flags.StringVar(&only, "only", "", "`names` of the peers to measure, of "+strings.Join(peerNames, ",")+" (default all but "+followerName+")")
	flags.StringVar(&o.dir, "dir", os.TempDir(), "`directory`, on a real disk, for everybody's data")
	flags.StringVar(&o.syllecta, "syllecta", "", "`path` of our binary (default: build it)")
	flags.StringVar(&o.baseline, "baseline", "", "`path` of another binary of ours to measure beside it")
	flags.Func("baseline-clients", "`directory` of another checkout, whose TypeScript and Python clients to measure beside ours", func(dir string) (err error) {
		if o.clients, err = filepath.Abs(dir); err == nil {
			_, err = os.Stat(filepath.Join(dir, "api/client"))
		}
		return err
	})
	flags.StringVar(&o.json, "json", "", "`file` for the results of every turn")
	o.latency.define(flags)
	o.failover.define(flags)
	o.long.define(flags)
	if err := flags.Parse(args); err != nil {
		return options{}, err
	}
	if flags.NArg() > 0 {
		return options{}, fmt.Errorf("unknown argument %q", flags.Arg(0))
	}
	var err, errSizing error
	o.connections, err = parseNumbers("-connections", connections, maxConnections)
	if sizing != "" {
		o.sizing, errSizing = parseNumbers("-sizing", sizing, maxPreload)
		slices.Sort(o.sizing)
	}
	errWork := chosen("-work", work, scenarios, &o.work)
	if work == "" {
		o.work = slices.DeleteFunc(slices.Clone(scenarios), func(s string) bool { return s == coldWork && o.preload == 0 })
	} else if errWork == nil && o.preload == 0 && slices.Contains(o.work, coldWork) {
		errWork = errors.New("-work: cold needs -preload")
	}
	return o, errors.Join(
		inRange("-rounds", o.rounds, 1, maxRounds),
		inRange("-turn", o.duration, minTurn, maxTurn),
		inRange("-warm-up", o.warmUp, 0, maxTurn),
		inRange("-flush", o.flush, 0, maxFlush),
		inRange("-result-bytes", o.resultBytes, minResultBytes, maxResultBytes),
		inRange("-preload", o.preload, 0, maxPreload),
		inRange("-backlog", o.backlog, 0, maxPreload),
		inRange("-drain", o.drain, 0, maxPreload),
		inRange("-isolation", o.isolation, 0, maxPreload),
		err, errSizing, errWork, o.latency.check(), o.failover.check(), o.long.check(), o.checkRuns(),
		chosen("-only", only, peerNames, &o.only),
	)
}

// checkRuns refuses two flags that each replace the rounds.
func (o options) checkRuns() error {
	asked := []bool{o.sizing != nil, o.backlog > 0, o.drain > 0, o.isolation > 0, o.latency.asked(), o.failover.asked(), o.long.asked()}
	if len(slices.DeleteFunc(asked, func(is bool) bool { return !is })) > 1 {
		return errors.New("-sizing, -backlog, -drain, -isolation, -latency, -failover and -long are separate runs")
	}
	return nil
}

func inRange[T int | time.Duration](name string, n, low, high T) error {
	if n < low || n > high {
		return fmt.Errorf("%s: %v is not between %v and %v", name, n, low, high)
	}
	return nil
}

// parseNumbers reads a list of numbers from 1 to most.
func parseNumbers(name, list string, most int) ([]int, error) {
	var numbers []int
	for word := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(strings.TrimSpace(word))
		if err != nil {
			return nil, fmt.Errorf("%s: %q is no number", name, word)
		}
		if err := inRange(name, n, 1, most); err != nil {
			return nil, err
		}
		if slices.Contains(numbers, n) {
			return nil, fmt.Errorf("%s: %d is there twice", name, n)
		}
		numbers = append(numbers, n)
	}
	return numbers, nil
}

// chosen reads a list of known words.
func chosen(name, list string, known []string, into *[]string) error {
	if list == "" {
		return nil
	}
	for word := range strings.SplitSeq(list, ",") {
		word = strings.TrimSpace(word)
		if !slices.Contains(known, word) {
			return fmt.Errorf("%s: %q is none of %s", name, word, strings.Join(known, ", "))
		}
		if slices.Contains(*into, word) {
			return fmt.Errorf("%s: %q is there twice", name, word)
		}
		*into = append(*into, word)
	}
	return nil
}

// wants reports whether a peer is to be measured.
func (o options) wants(name string) bool {
	name, isBaseline := strings.CutSuffix(name, baselineSuffix)
	if isBaseline && o.baseline == "" && (o.clients == "" || languageOf(name) == "") {
		return false
	}
	if len(o.only) == 0 {
		return name != followerName // no other system is measured with TLS
	}
	return slices.Contains(o.only, name)
}

// mostConnections is the largest of the numbers.
func (o options) mostConnections() int { return slices.Max(o.connections) }
