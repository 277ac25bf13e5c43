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

// These are the limits of the flags. A peer is a measured system. A turn is a period in which one peer is under load, and a
// round consists of one turn for each peer.
//
// A turn keeps every latency that it measures, so its memory grows with its duration times the peer's request rate.
const (
	maxRounds      = 100
	minTurn        = 100 * time.Millisecond
	maxTurn        = time.Minute
	maxFlush       = 100 * time.Millisecond
	maxConnections = 1024
	minResultBytes = 150 // the size of the smallest generated result: a shop order without optional sections
	maxResultBytes = 64 << 10
	maxPreload     = 100_000_000
)

// defaultWarmUp outlasts the TLS handshakes. The workers connect before the warm-up, but HAProxy and a follower open their
// connections to the leader only under load.
const defaultWarmUp = 5 * time.Second

// options are the values of the flags.
type options struct {
	rounds      int
	duration    time.Duration // measured time of each turn
	warmUp      time.Duration // unmeasured time under the same load before each turn
	connections []int         // in the order in which they are measured
	flush       time.Duration // how long a flush of the simulated disk takes; 0 uses the real disk
	work        []string      // scenarios; the other systems support only job and claim
	resultBytes int           // approximate size of a job's result, and of a preloaded result
	preload     int           // how many results to save in each Syllecta cluster before the rounds

	// Each of the next three fields asks for a special measurement of one node, which runs instead of the rounds.
	sizing    []int    // measure the node at each of these numbers of saved results
	drain     int      // measure how fast the node delivers this many events
	isolation int      // measure a healthy destination while each of three dead destinations has this many due events
	only      []string // names of the peers to measure; empty for all
	dir       string   // where the temporary directory is made
	syllecta  string   // the path of the Syllecta binary; if empty, the binary is built
	baseline  string   // a second Syllecta binary to compare with; empty for none
	clients   string   // a checkout with the baseline's TypeScript and Python clients; empty for the current checkout
	json      string   // file for the raw results; empty for none

	latency  latencyRun
	failover failoverRun
	growth   growthRun
}

// parseOptions reads the command line. Its errors name the flag.
func parseOptions(args []string, output io.Writer) (options, error) {
	var o options
	var connections, work, only, sizing string
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.SetOutput(output)
	flags.IntVar(&o.rounds, "rounds", 5, "`number` of times everything is measured")
	flags.DurationVar(&o.duration, "turn", 2*time.Second, "measured `time` of each turn")
	flags.DurationVar(&o.warmUp, "warm-up", defaultWarmUp, "`time` of load before that, in each turn")
	flags.StringVar(&connections, "connections", "64,256,1", "`numbers` of concurrent callers")
	flags.DurationVar(&o.flush, "flush", 0, "`time` that each fsync and fdatasync takes (default: the disk as it is)")
	flags.StringVar(&work, "work", "",
		"`scenarios` to run, of "+strings.Join(scenarios, ",")+"; all but job and claim are ours alone (default all)")
	flags.IntVar(&o.resultBytes, "result-bytes", 1024, "approximate `size` of the result of a job, and of a preloaded one")
	flags.IntVar(&o.preload, "preload", 0,
		"`number` of results in each of our clusters before the rounds; the work cold picks among them")
	flags.StringVar(&sizing, "sizing", "", "instead: fill one node, and measure it at these `numbers` of results")
	flags.IntVar(&o.drain, "drain", 0, "instead: measure how fast one node delivers this `number` of events")
	flags.IntVar(&o.isolation, "isolation", 0,
		"instead: measure a destination beside three dead ones, each with this `number` of due events")
	flags.StringVar(&only, "only", "",
		"`names` of the peers to measure, of "+strings.Join(peerNames, ",")+" (default all but "+strings.Join(tlsNames, ",")+")")
	flags.StringVar(&o.dir, "dir", os.TempDir(), "`directory`, on a real disk, for everybody's data")
	flags.StringVar(&o.syllecta, "syllecta", "", "`path` of our binary (default: build it)")
	flags.StringVar(&o.baseline, "baseline", "", "`path` of another binary of ours to measure beside it")
	const clientsUsage = "`directory` of another checkout, whose TypeScript and Python clients to measure beside ours"
	flags.Func("baseline-clients", clientsUsage, func(dir string) (err error) {
		if o.clients, err = filepath.Abs(dir); err == nil {
			_, err = os.Stat(filepath.Join(dir, "api/client"))
		}
		return err
	})
	flags.StringVar(&o.json, "json", "", "`file` for the results of every turn")
	o.latency.define(flags)
	o.failover.define(flags)
	o.growth.define(flags)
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
		inRange("-drain", o.drain, 0, maxPreload),
		inRange("-isolation", o.isolation, 0, maxPreload),
		err, errSizing, errWork, o.latency.check(), o.failover.check(), o.checkRuns(),
		chosen("-only", only, peerNames, &o.only),
	)
}

// checkRuns returns an error if more than one flag asks for a run that replaces the rounds.
func (o options) checkRuns() error {
	asked := []bool{o.sizing != nil, o.drain > 0, o.isolation > 0, o.latency.asked(), o.failover.asked(), o.growth.asked()}
	if len(slices.DeleteFunc(asked, func(is bool) bool { return !is })) > 1 {
		return errors.New("-growth, -sizing, -drain, -isolation, -latency and -failover are separate runs")
	}
	return nil
}

func inRange[T int | time.Duration](name string, n, low, high T) error {
	if n < low || n > high {
		return fmt.Errorf("%s: %v is not between %v and %v", name, n, low, high)
	}
	return nil
}

// parseNumbers reads a comma-separated list of numbers. Each must be between 1 and the parameter `most`.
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

// chosen appends the words of a comma-separated list to the slice `into`. It refuses unknown and repeated words.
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
	hasBaseline := o.baseline != "" || (o.clients != "" && languageOf(name) != "")
	if isBaseline && !hasBaseline {
		return false
	}
	if len(o.only) == 0 {
		return !slices.Contains(tlsNames, name)
	}
	return slices.Contains(o.only, name)
}

// mostConnections returns the largest value that was given in the flag -connections.
func (o options) mostConnections() int { return slices.Max(o.connections) }
