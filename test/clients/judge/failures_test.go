package judge

import (
	"slices"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/testcluster"
)

// TestUnnamedFailures runs each framework, the proxy and the command without a list of safe failures, and lets the work fail
// after the bank has got its request. TestJudge has these failures for once.
func TestUnnamedFailures(t *testing.T) {
	t.Chdir("..")
	testcluster.Need(t, "node", "curl", python, nodeModules+"/.bin/tsc")
	programs := slices.DeleteFunc(prepare(t), func(p program) bool { return !p.serves && !p.failuresOnly })
	run(t, 1, programs, func(_ *trial, subjects []*subject) {
		each(subjects, func(s *subject) {
			s.b.playEach(episode{"a failure that is not named", failUnnamed})
			if s.serves {
				s.b.playEach(episode{"a refusal", refuseHandler})
				sleep(s.ctx, time.Second) // a first charge may follow that of its retry
			}
			for _, o := range s.allOrders() {
				if !o.atMostOnce {
					s.retry(o, 20, s.a)
				}
				h, story := history{spans: s.spans(), end: now()}, s.journal.story(o.key)
				if what := allOf(chargesOnce, neverGuesses, recognizesRetry)(h, story); what != "" {
					t.Errorf("%s, key %q: %s\n%s", s.name, o.key, what, h.tell(story))
				}
			}
		})
	})
}
