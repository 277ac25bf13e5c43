package judge

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/test/testcluster"
)

// plantedBugs take the renewals and the releases out of each client.
var plantedBugs = []struct{ file, right, wrong string }{
	{"lock.go", "l.renewUntilLost(ctx, due)", ""},
	{"failure.go", "l.Release(ctx)", "nil"},
	{"js/src/lock.ts", "startRenewing(): this {", "startRenewing(): this { return this;"},
	{"js/src/lock.ts", "async release(): Promise<void> {", "async release(): Promise<void> { return this.stopRenewing();"},
	{"python/syllecta/_lock.py", "run_in_reactor(self._renew_now(on_lost))", "None"},
	{"python/syllecta/_lock.py", "yield from self._release()", "yield from ()"},
}

func TestPlantedBugsAreFound(t *testing.T) {
	t.Chdir("..")
	testcluster.Need(t, "node", python, nodeModules+"/.bin/tsc")
	buildServer(t)
	source := t.TempDir()
	copying := exec.Command("sh", "-c", `tar -c -C ../.. go.mod go.sum api/client api/types internal | tar -x -C "$0"`, source)
	if out, err := copying.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, bug := range plantedBugs {
		path := filepath.Join(source, "api/client", bug.file)
		text, err := os.ReadFile(path)
		if err != nil || !strings.Contains(string(text), bug.right) {
			t.Fatalf("%s lacks %q, so plant the bug elsewhere (%v)", bug.file, bug.right, err)
		}
		must(t, os.WriteFile(path, []byte(strings.ReplaceAll(string(text), bug.right, bug.wrong)), 0o600))
	}
	programs, err := buildPrograms(source, "", t.TempDir(), false)
	must(t, err)
	run(t, 1, slices.DeleteFunc(programs, func(p program) bool { return p.serves }), func(_ *trial, subjects []*subject) {
		each(subjects, func(s *subject) {
			// Like an episode, a bug is tried again if a stall of the machine has excused it.
			breaks := func(rule int, play func(*process, *rand.Rand) bool) episode {
				return episode{fmt.Sprint("a violation of rule ", rule), func(p *process, random *rand.Rand) bool {
					play(p, random)
					return slices.ContainsFunc(s.allOrders(), func(o order) bool {
						story := s.journal.story(o.key)
						story.state = "absent" // the most lenient one
						return keyRules[rule](history{spans: s.spans(), end: now()}, story) != ""
					})
				}}
			}
			s.b.playEach(breaks(7, workLong), breaks(8, fail))
			s.customers.Wait()
		})
	})
}
