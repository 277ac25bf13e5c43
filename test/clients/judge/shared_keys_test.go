package judge

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// suffixRelease is the last release whose clients protect work with a suffix on the fingerprint, and not with a field of the claim.
const suffixRelease = "0.16.0"

// TestOldAndNewClientsShareKeys runs the three clients of suffixRelease and those of today on the same keys, while it kills workers
// and nodes. Protected work must not run twice, no retry may be told to use a new key, and the orders must get paid.
func TestOldAndNewClientsShareKeys(t *testing.T) {
	t.Chdir("..")
	testcluster.Need(t, "node", python, nodeModules+"/.bin/tsc")
	builds := buildOldAndNew(t)
	run(t, 1, nil, func(tr *trial, _ []*subject) {
		once := &subject{trial: tr, program: program{name: "once"}}
		defer once.stop()
		assert.Must(t, once.open())
		served := &subject{trial: tr, program: program{name: "middleware", serves: true}}
		defer served.stop()
		assert.Must(t, served.open())
		subjects := []*subject{once, served}
		each(subjects, func(s *subject) { s.startAll(builds) })
		if t.Failed() {
			return
		}

		stopKilling := keepKillingLeaders(tr)
		each(subjects, func(s *subject) { each(s.processes, shareResults) })
		stopKilling()
		if t.Failed() {
			return
		}

		each(subjects, func(s *subject) { each(s.processes, crashAtBank) })
		assert.Must(t, tr.cluster.elect())
		each(subjects, func(s *subject) { each(s.allOrders(), s.resolve) })
		each(subjects, (*subject).checkSharedKeys)
	})
}

// buildOldAndNew compiles the workers of both versions, and returns the builds by the names of the versions.
func buildOldAndNew(t *testing.T) map[string]build {
	old, err := testcluster.ReleaseOf(suffixRelease).Source()
	if errors.Is(err, testcluster.ErrNoHistory) {
		testcluster.Missing(t, "%v", err)
	}
	assert.Must(t, err)
	today, err := filepath.Abs("../..")
	assert.Must(t, err)
	buildServer(t)
	builds := map[string]build{
		suffixRelease: {source: old, tests: filepath.Join(old, "test/clients"), dir: t.TempDir()},
		"today":       {source: today, dir: t.TempDir()},
	}
	for _, b := range builds {
		assert.Must(t, b.compile())
	}
	return builds
}

// startAll starts a process for each version and language.
func (s *subject) startAll(builds map[string]build) {
	for _, version := range slices.Sorted(maps.Keys(builds)) {
		for _, m := range middleware {
			if m.failuresOnly {
				continue
			}
			command := builds[version].worker(m.language, "once")
			if s.serves {
				command = builds[version].worker(m.language, "serve", m.name)
			}
			p := s.addProcess(m.language+"-"+version, command, shortLease)
			p.env = append(p.env, "SYLLECTA_SERVER="+p.gateway.listen(false).URL)
			if p.isOld() {
				p.env = append(p.env, `JUDGE_OPTIONS={"atMostOnce":true}`) // the options of its middleware
			}
		}
	}
	each(s.processes, func(p *process) {
		if err := p.start(); err != nil {
			s.t.Error(err)
		}
	})
}

func (p *process) isOld() bool { return strings.HasSuffix(p.name, suffixRelease) }

// keepKillingLeaders kills one leader after another, until stop is called. It kills at least one.
func keepKillingLeaders(tr *trial) (stop func()) {
	ctx, cancel := context.WithCancel(tr.ctx)
	var killing sync.WaitGroup
	killing.Go(func() {
		for again := true; again; again = sleep(ctx, 3*time.Second) {
			if err := tr.cluster.elect(); err != nil {
				tr.t.Error(err)
				return
			}
		}
	})
	return func() {
		cancel()
		killing.Wait()
	}
}

// protectedKinds returns the kinds of orders that a subject can protect.
func (s *subject) protectedKinds() []order {
	if s.serves {
		return []order{{atMostOnce: true}}
	}
	return []order{{atMostOnce: true}, {}}
}

// placeUntil places orders of one kind until `try` succeeds with one. A node's death may fail any single call.
func (s *subject) placeUntil(name string, kind order, try func(order) bool) (o order, ok bool) {
	ok = testcluster.Holds(func() bool {
		o = s.place(name, kind)
		return try(o)
	})
	if !ok {
		s.fail(o, "no call got as far as the test needs")
	}
	return o, ok
}

// shareResults lets a process pay an order of each kind. All processes repeat its request, both while it holds the lock and
// afterwards.
func shareResults(holder *process) {
	s := holder.subject
	each(s.protectedKinds(), func(kind order) {
		o, isPaid := s.placeUntil("result", kind, func(o order) bool {
			repeat := func() { each(s.processes, func(p *process) { p.call(o, attempt{}) }) }
			return holder.call(o, attempt{atBank: repeat})
		})
		if !isPaid {
			return
		}
		s.wantResults(o)
		if !s.serves {
			each(s.processes, func(p *process) { p.callUntil(o, attempt{card: otherCard}, isMismatch) })
		}
	})
}

// crashAtBank kills a process while the bank holds back its responses. For each kind of order, the bank has charged one and
// declined another.
func crashAtBank(holder *process) {
	s := holder.subject
	var calls, underWay sync.WaitGroup
	dead := make(chan struct{})
	for _, kind := range s.protectedKinds() {
		for _, isDeclined := range []bool{false, true} {
			underWay.Add(1)
			arrive := sync.OnceFunc(underWay.Done)
			hold := func() {
				arrive()
				<-dead
			}
			calls.Go(func() {
				defer arrive()
				s.placeUntil("crash", kind, func(o order) bool {
					holder.call(o, attempt{decline: isDeclined, atBank: hold})
					return s.saw(o, requested)
				})
			})
		}
	}
	underWay.Wait()
	holder.restart()
	close(dead)
	calls.Wait()
}

// resolve checks that the key of a crashed order is blocked for all at-most-once callers, and then gets the order paid.
func (s *subject) resolve(o order) {
	if !strings.HasPrefix(o.key, "crash") || !s.saw(o, requested) {
		if !o.atMostOnce {
			s.wantResults(o) // a node's death may have interrupted it
		}
		return
	}
	careful := o
	careful.atMostOnce = true
	each(s.processes, func(p *process) { p.callUntil(careful, attempt{}, p.isRefusal) })

	switch {
	case s.serves && s.saw(o, charged):
		return // it stays blocked
	case s.serves:
		s.deleteRecord(o) // as an operator who has asked the bank
	case o.atMostOnce:
		s.reconcileToday(o)
	}
	s.wantResults(o)
}

// oldRefusal matches what an old client reports for a blocked key. It does not know key_blocked, so its middleware returns 503.
var oldRefusal = regexp.MustCompile(`outcome_unknown|the outcome is unknown|key_blocked|^status 503`)

func (p *process) isRefusal(failure event) bool {
	if p.isOld() {
		return oldRefusal.MatchString(failure.detail)
	}
	return p.subject.isBlock(failure)
}

func (s *subject) deleteRecord(o order) {
	err := testcluster.Poll(func() error {
		_, err := s.records.DeleteRecord(s.ctx, types.RecordName{Scope: scope, Key: s.recordKey(o)})
		return err
	})
	if err != nil {
		s.fail(o, err.Error())
	}
}

// reconcileToday resolves an at-most-once order with reconcile. Old clients cannot do that, because of the suffix.
func (s *subject) reconcileToday(o order) {
	o.atMostOnce = false
	each(s.processes, func(p *process) {
		if !p.isOld() {
			p.wantResult(o)
		}
	})
}

func (s *subject) wantResults(o order) { each(s.processes, func(p *process) { p.wantResult(o) }) }

// callPause keeps the callers of a blocked key from flooding the cluster.
const callPause = 200 * time.Millisecond

func (p *process) wantResult(o order) {
	p.callUntil(o, attempt{}, func(outcome event) bool { return outcome.kind == returned })
}

// callUntil repeats a call until it has the wanted outcome. A result and a mismatch are final. Other failures may pass, such as a
// lock that is still live.
func (p *process) callUntil(o order, a attempt, isWanted func(outcome event) bool) {
	s := p.subject
	var outcome event
	testcluster.Holds(func() bool {
		c := &call{order: o, attempt: a}
		if p.send(c) {
			outcome = event{kind: returned}
			return true
		}
		outcome, _ = s.journal.story(o.key).of(c.name, failed)
		return isWanted(outcome) || isMismatch(outcome) || !sleep(s.ctx, callPause)
	})
	if !isWanted(outcome) {
		s.fail(o, fmt.Sprintf("the last call of %s has the wrong outcome: %s %s", p.name, outcome.kind, outcome.detail))
	}
}

// checkSharedKeys checks the rules that hold for the clients of both versions.
func (s *subject) checkSharedKeys() {
	h := history{spans: s.spans(), end: now()}
	rules := allOf(beginsWithLease, chargesOnce, replaysWhole, recognizesRetry)
	for _, o := range s.allOrders() {
		if what := rules(h, s.journal.story(o.key)); what != "" {
			s.fail(o, what)
		}
	}
}

func (s *subject) fail(o order, what string) {
	h := history{spans: s.spans(), end: now()}
	s.t.Errorf("%s, key %q: %s\n%s", s.name, o.key, what, h.tell(s.journal.story(o.key)))
}
