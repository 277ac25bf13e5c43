package judge

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

type bug struct{ file, right, wrong string }

// lockBugs take the renewals and the releases out of each client.
var lockBugs = []bug{
	{"api/client/lock.go", "l.renewUntilLost(ctx, due)", ""},
	{"api/client/failure.go", "l.Release(ctx)", "nil"},
	{"api/client/js/src/lock.ts", "startRenewing(): this {", "startRenewing(): this { return this;"},
	{"api/client/js/src/lock.ts", "async release(): Promise<void> {", "async release(): Promise<void> { return this.stopRenewing();"},
	{"api/client/python/syllecta/_lock.py", "run_in_reactor(self._renew_now(on_lost))", "None"},
	{"api/client/python/syllecta/_lock.py", "yield from self._release()", "yield from ()"},
}

// failureBugs let an unnamed failure free the key, in each entrance. The proxy has the bug of the Go middleware.
var failureBugs = []bug{
	{"api/client/failure.go", "&& r.safe(failure):", "&& true:"},
	{"api/client/js/src/work.ts", "!isSafe(safeErrors, error)", "false"},
	{"api/client/python/syllecta/_once.py", "is_safe = self.is_safe(error) if", "is_safe = True if"},
	{"api/client/idempotency/failure.go", "slices.Contains(m.ReleaseStatuses, w.status)", "!slices.Contains(m.ReleaseStatuses, 0)"},
	{"api/client/js/src/failure-rule.ts", "this.#options.releaseStatuses?.includes(status) === true", "true"},
	{"api/client/python/syllecta/_failure_rule.py", "status in self._release_statuses", "True"},
	{"cmd/syllecta/internal/once/holder.go", "slices.Contains(h.ReleaseExitCodes, r.ExitCode)", "!slices.Contains(h.ReleaseExitCodes, -1)"},
}

// defaultBugs give each language unsafe defaults: `once` guesses that an unlisted error is harmless, and the middleware repeats
// a handler that has failed.
var defaultBugs = []bug{
	{"api/client/failure.go", "case r.safe == nil && !r.isProtected():", "case r.safe == nil:"},
	{"api/client/js/src/work.ts", ": Boolean(atMostOnce || reconcile)", ": false"},
	{"api/client/python/syllecta/_once.py", "else not is_protected", "else True"},
	{"api/client/idempotency/idempotency.go", "config.AtMostOnce = !config.AtLeastOnce", "config.AtLeastOnce = !config.AtMostOnce"},
	{"api/client/js/src/failure-rule.ts", "atMostOnce ?? true", "atMostOnce ?? false"},
	{"api/client/python/syllecta/asgi.py", `setdefault("at_most_once", True)`, `setdefault("at_most_once", False)`},
}

// lateStartBugs let each client start the work at any time after its claim.
var lateStartBugs = []bug{
	{"api/client/lock.go", "workComesNext && !ended", "false && workComesNext && !ended"},
	{"api/client/js/src/work.ts", "newAttempt: Boolean(reconcile)", "newAttempt: Boolean(reconciles)"},
	{"api/client/python/syllecta/_claim.py", "work_comes_next = self._reconciles and", "work_comes_next = False and"},
}

func TestPlantedLateStartIsFound(t *testing.T) {
	t.Chdir("..")
	programs, err := plant(t, lateStartBugs).programs()
	assert.Must(t, err)
	programs = slices.DeleteFunc(programs, func(p program) bool { return p.serves || p.failuresOnly })
	run(t, 1, programs, func(_ *trial, subjects []*subject) {
		each(subjects, func(s *subject) {
			s.a.playEach(s.breaks(2, func(p *process, random *rand.Rand) bool {
				killAfterLostResponses(p, random)
				s.customers.Wait()
				return sleep(s.ctx, slowCharge-lostFor) // until the first charge has completed
			}))
		})
	})
}

func TestPlantedBugsAreFound(t *testing.T) {
	t.Chdir("..")
	programs, err := plant(t, lockBugs).programs()
	assert.Must(t, err)
	programs = slices.DeleteFunc(programs, func(p program) bool { return p.serves || p.failuresOnly })
	run(t, 1, programs, func(_ *trial, subjects []*subject) {
		each(subjects, func(s *subject) {
			s.b.playEach(s.breaks(7, workLong), s.breaks(8, fail))
			s.customers.Wait()
		})
	})
}

func TestPlantedFailureBugsAreFound(t *testing.T) {
	t.Chdir("..")
	testcluster.Need(t, "curl")
	b := plant(t, failureBugs)
	b.binary = filepath.Join(b.dir, "syllecta")
	building := exec.Command("go", "build", "-C", "../..", "-buildvcs=false", "-overlay", b.overlay, "-o", b.binary, "./cmd/syllecta")
	if out, err := building.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	programs, err := b.programs()
	assert.Must(t, err)
	run(t, 1, programs, func(_ *trial, subjects []*subject) {
		each(subjects, func(s *subject) {
			s.b.playEach(s.breaks(2, failUnnamed))
			s.customers.Wait()
		})
	})
}

func TestPlantedDefaultsAreFound(t *testing.T) {
	t.Chdir("..")
	programs, err := plant(t, defaultBugs).programs()
	assert.Must(t, err)
	programs = slices.DeleteFunc(programs, func(p program) bool { return p.name == "proxy" || p.failuresOnly })
	run(t, 1, programs, func(_ *trial, subjects []*subject) {
		each(subjects, func(s *subject) {
			s.a.playEach(s.breaks(2, func(p *process, _ *rand.Rand) bool {
				return s.saw(failAfterCharge(p), charged)
			}))
		})
	})
}

// TestPlantedExampleIsFound runs three programs that never charge twice, but break other rules. The recipe cardAsKey can leave an
// order unpaid. The recipe withKeys can charge a replaced card. A queue worker whose wait is shorter than its lease can lose a job.
func TestPlantedExampleIsFound(t *testing.T) {
	t.Chdir("..")
	programs, err := plant(t, nil).programs()
	assert.Must(t, err)
	programs = slices.DeleteFunc(programs, func(p program) bool { return p.serves || p.failuresOnly })
	run(t, 1, programs, func(_ *trial, subjects []*subject) {
		each(subjects, func(s *subject) {
			s.b.playEach(s.breaks(9, func(p *process, random *rand.Rand) bool {
				changeTokens(cardAsKey)(p, random)
				s.settle()
				return true
			}))
			s.b.playEach(s.breaks(10, replaceCard(order{recipe: withKeys, enforcesRule10: true})))
			s.b.playEach(episode{"a lost job", loseJob})
		})
	})
}

// TestPlantedUnbookedChargeIsFound runs the lookup recipe without its booking step.
func TestPlantedUnbookedChargeIsFound(t *testing.T) {
	t.Chdir("..")
	programs, err := plant(t, nil).programs()
	assert.Must(t, err)
	programs = slices.DeleteFunc(programs, func(p program) bool { return p.serves || p.failuresOnly })
	run(t, 1, programs, func(_ *trial, subjects []*subject) {
		each(subjects, func(s *subject) {
			s.b.playEach(episode{"a customer who leaves", leave})
			s.settle()
			h, err := s.history()
			if err != nil {
				t.Errorf("%s: %v", s.name, err)
				return
			}
			if !slices.ContainsFunc(h.violations(), func(v violation) bool { return v.rule == 11 }) {
				t.Errorf("%s: got no violation of rule 11, want one", s.name)
			}
		})
	})
}

// loseJob kills a worker, and redelivers its job once, with a wait that is shorter than the lease. It reports whether the checker objects.
func loseJob(p *process, _ *rand.Rand) bool {
	s := p.subject
	o := s.place("job", order{repeatable: true, triesTwice: true, lease: longLease})
	restart := sync.OnceFunc(p.restart)
	p.call(o, attempt{atBank: restart})
	restart() // waits for the new process
	s.other(p).call(o, attempt{wait: 100 * time.Millisecond})
	return keyRules[9](history{spans: s.spans(), end: now()}, s.journal.story(o.key)) != ""
}

// plant returns the build of a copy of the clients with bugs.
func plant(t *testing.T, bugs []bug) build {
	testcluster.Need(t, "node", python, nodeModules+"/.bin/tsc")
	buildServer(t)
	root, err := filepath.Abs("../..")
	assert.Must(t, err)
	b := build{source: t.TempDir(), dir: t.TempDir()}
	copying := exec.Command("sh", "-c", `tar -c -C ../.. api/client cmd/syllecta/internal/once | tar -x -C "$0"`, b.source)
	if out, err := copying.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	replaced := map[string]string{}
	for _, bug := range bugs {
		path := filepath.Join(b.source, bug.file)
		text, err := os.ReadFile(path)
		if err != nil || !strings.Contains(string(text), bug.right) {
			t.Fatalf("%s lacks %q, so plant the bug elsewhere (%v)", bug.file, bug.right, err)
		}
		assert.Must(t, os.WriteFile(path, []byte(strings.ReplaceAll(string(text), bug.right, bug.wrong)), 0o600))
		replaced[filepath.Join(root, bug.file)] = path
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replaced})
	assert.Must(t, err)
	b.overlay = filepath.Join(b.dir, "overlay.json")
	assert.Must(t, os.WriteFile(b.overlay, overlay, 0o600))
	return b
}

// breaks returns an episode that has happened when a rule is broken. So a bug is tried again if a stall of the machine has excused it.
func (s *subject) breaks(rule int, play func(*process, *rand.Rand) bool) episode {
	return episode{fmt.Sprint("a violation of rule ", rule), func(p *process, random *rand.Rand) bool {
		play(p, random)
		return slices.ContainsFunc(s.allOrders(), func(o order) bool {
			story := s.journal.story(o.key)
			story.state = "absent"                                  // the most lenient one
			isUnsettled := rule == 2 && len(story.all(charged)) < 2 // that rule would also object to an order that nobody has retried yet
			return !isUnsettled && keyRules[rule](history{spans: s.spans(), end: now()}, story) != ""
		})
	}}
}
