package judge

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

var (
	serverBinary = flag.String("binary", "", "absolute `path` of the binary for the nodes and the proxy; none builds it")
	firstSeed    = flag.Uint64("seed", 0, "the seed of the first run; 0 chooses one")
	seeds        = flag.Uint64("seeds", 1, "the number of runs")
	only         = flag.String("subjects", "", "the subjects, separated by commas; none means all")
	timeout      = flag.Duration("client-timeout", 3*time.Second, "the timeout of the clients; the proxy keeps 15s")
	told         = flag.String("tell", "", "also print the histories of the keys that match this `pattern`")
	shown        = flag.Int("histories", 2, "how many histories are printed for each subject and rule")
)

func TestJudge(t *testing.T) {
	t.Chdir("..")
	testcluster.Need(t, "node", python, nodeModules+"/.bin/tsc")
	programs := slices.DeleteFunc(prepare(t), func(p program) bool { return p.failuresOnly })
	if *firstSeed == 0 {
		*firstSeed = 1 + rand.Uint64N(1e6)
	}
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { run(t, seed, programs, playAll) })
	}
}

// prepare builds the binary and the programs of the chosen subjects.
func prepare(t *testing.T) []program {
	source, err := filepath.Abs("../..")
	assert.Must(t, err)
	buildServer(t)
	programs, err := build{source: source, binary: *serverBinary, dir: t.TempDir()}.programs()
	assert.Must(t, err)
	if *only == "" {
		return programs
	}
	var chosen []program
	for name := range strings.SplitSeq(*only, ",") {
		i := slices.IndexFunc(programs, func(p program) bool { return p.name == name })
		if i < 0 {
			t.Fatalf("-subjects has %q; programs.go lists the subjects", name)
		}
		chosen = append(chosen, programs[i])
	}
	return chosen
}

// buildServer builds the binary for one test, unless the command line names one.
func buildServer(t *testing.T) {
	if *serverBinary == "" {
		built, err := testcluster.Build(t.TempDir())
		assert.Must(t, err)
		*serverBinary = built
		t.Cleanup(func() { *serverBinary = "" })
	}
}

func run(t *testing.T, seed uint64, programs []program, play func(*trial, []*subject)) {
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	c := new(cluster)
	c.transport.MaxIdleConnsPerHost = 64
	tr := &trial{t: t, ctx: ctx, seed: seed, dir: t.TempDir(), timeout: *timeout, cluster: c}
	defer c.Stop()
	assert.Must(t, c.Start(*serverBinary, tr.dir, func(string) []string { return nil }))
	var watchers sync.WaitGroup
	watchers.Go(func() { c.watch(ctx) })
	watchers.Go(func() { c.watchMachine(ctx) })
	var subjects []*subject
	for _, p := range programs {
		subjects = append(subjects, &subject{trial: tr, program: p})
	}
	defer func() {
		cancel()
		each(subjects, (*subject).stop)
		watchers.Wait()
	}()
	each(subjects, func(s *subject) {
		if err := s.start(); err != nil {
			t.Error(err)
		}
	})
	if t.Failed() {
		return
	}

	t.Logf("seed %d: the faults begin at %.3f", seed, now().Seconds())
	play(tr, subjects)
	if ctx.Err() != nil {
		t.Errorf("seed %d: the run did not end in time", seed)
	}
}

func playAll(tr *trial, subjects []*subject) {
	shaken := make(chan struct{})
	together(func() { tr.shake(subjects); close(shaken) }, func() {
		each(subjects, func(s *subject) {
			stopBooking := s.startBooking()
			defer stopBooking()
			done := make(chan struct{})
			together(func() { s.trade(done) }, func() {
				together(s.a.play, s.b.play)
				<-shaken
				close(done)
			})
			played := now()
			s.settle()
			pronounce(s, played)
		})
	})
}

// pronounce checks the rules for a subject, and that its run was not empty.
func pronounce(s *subject, played moment) {
	h, err := s.history()
	if err != nil {
		s.t.Errorf("seed %d, %s: %v", s.seed, s.name, err)
		return
	}
	counts, broken := map[kind]int{}, map[int]int{}
	for _, story := range h.stories {
		if match, _ := regexp.MatchString(*told, story.key); match && *told != "" {
			s.t.Logf("%s, key %q:\n%s", s.name, story.key, h.tell(story))
		}
		for _, e := range story.events {
			counts[e.kind]++
		}
	}
	for _, v := range h.violations() {
		text := fmt.Sprintf("seed %d, rule %d, %s, key %q: %s", s.seed, v.rule, s.name, v.story.key, v.what)
		if broken[v.rule]++; broken[v.rule] <= *shown && v.story.key != "" {
			text += "\n" + h.tell(v.story)
		}
		s.t.Error(text)
	}
	for _, k := range []kind{granted, blocked, began, charged, saved, map[bool]kind{false: reconciling, true: replayed}[s.serves]} {
		if counts[k] == 0 {
			s.t.Errorf("seed %d, %s: the history has no event %q", s.seed, s.name, k)
		}
	}
	if slices.Contains([]string{"go", "net-http", "proxy"}, s.name) && !s.b.gateway.sawHTTP2.Load() {
		s.t.Errorf("seed %d, %s: no request came by HTTP/2", s.seed, s.name)
	}
	for _, p := range []*process{s.a, s.b} {
		if p.current.Load().HasExited() {
			log, _ := os.ReadFile(p.logFile())
			s.t.Errorf("seed %d, %s: process %s has exited by itself:\n%s", s.seed, s.name, p.name, log[max(0, len(log)-3000):])
		}
	}
	s.t.Logf("%s: violations by rule %v; %d orders, %d calls, %d charges; loads %v; faults until %.0f, settled at %.0f",
		s.name, broken, len(h.stories), counts[called], counts[charged], h.loads, played.Seconds(), h.end.Seconds())
}
