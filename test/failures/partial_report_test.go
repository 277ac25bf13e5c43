//go:build linux

package failures

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/syllecta/syllecta/test/internal/harness"
)

const scrapeEvery = 2 * time.Second

// raisedWarning matches a warning in a node's metrics. The alerts are computed from these warnings.
var raisedWarning = regexp.MustCompile(`(?m)^syllecta_warnings(\{.*\}) [1-9]`)

// watch lets that much time pass, and meanwhile records what Prometheus would see.
func (s *service) watch(lasts time.Duration) {
	for end := time.Now().Add(lasts); time.Now().Before(end); {
		time.Sleep(min(scrapeEvery, time.Until(end)))
		s.scrapes++
		for _, n := range s.c.Nodes {
			_, metrics, err := n.Page("/metrics")
			if err != nil {
				s.signals[n.Name+" cannot be scraped"]++
			}
			for _, match := range raisedWarning.FindAllStringSubmatch(metrics, -1) {
				s.signals[n.Name+" warns "+match[1]]++
			}
		}
	}
}

// report logs what clients and operators saw. The figures are those of the healthy nodes, if there are any. Between from and
// to, the cluster had adapted to the fault.
func (s *service) report(from, to time.Time) {
	s.t.Helper()
	nodes := without(s.c.Nodes, s.broken...)
	if len(nodes) == 0 {
		nodes = s.c.Nodes
	}
	var b strings.Builder
	fmt.Fprintf(&b, "median latencies; \"later\" is from %v to %v after the fault\n",
		from.Sub(s.brokenAt).Round(100*time.Millisecond), to.Sub(s.brokenAt).Round(100*time.Millisecond))
	for _, kind := range jobKinds {
		jobs := s.traffic.through(nodes).ofKind(kind)
		during := jobs.startedIn(s.brokenAt, to)
		fmt.Fprintf(&b, "%-8s before %s, at first %s, later %s; longest gap %v; %d of %d unfinished; failed attempts %v\n",
			kind, jobs.startedIn(time.Time{}, s.brokenAt).latencies(), jobs.startedIn(s.brokenAt, from).latencies(),
			jobs.startedIn(from, to).latencies(), jobs.longestGap(s.brokenAt, to),
			len(during.unfinished()), len(during), during.failures())
	}
	if others := without(s.c.Nodes, nodes...); len(others) > 0 {
		writes := s.traffic.through(others).ofKind(writeJob).startedIn(s.brokenAt, to)
		fmt.Fprintf(&b, "writes through the broken node: %s; %d of %d unfinished; failed attempts %v\n",
			writes.latencies(), len(writes.unfinished()), len(writes), writes.failures())
	}
	for _, n := range s.c.Nodes {
		fmt.Fprintf(&b, "%s (broken: %t): %s\n", n.Name, slices.Contains(s.broken, n), s.describe(n))
	}
	for _, signal := range slices.Sorted(maps.Keys(s.signals)) {
		fmt.Fprintf(&b, "%d of %d scrapes: %s\n", s.signals[signal], s.scrapes, signal)
	}
	s.t.Log(b.String())
}

// describe returns a node's role and readiness.
func (s *service) describe(n *harness.Node) string {
	if !n.Running() {
		return fmt.Sprint("exited with code ", n.Process.ExitCode())
	}
	status, err := n.Status()
	if err != nil {
		return "does not respond"
	}
	ready, _, _ := n.Readyz() // the status is 0 after an error
	return fmt.Sprintf("%s, %d terms later; /readyz %d", status.Role, status.Term-s.oldTerm, ready)
}
