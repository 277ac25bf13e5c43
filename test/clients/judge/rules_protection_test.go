package judge

import (
	"slices"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

func TestRulesForProtectedWork(t *testing.T) {
	claim := func(p protection, fingerprint string) event {
		e := lease("a", 1, granted, 2)
		e.protection = p
		e.fingerprint = fingerprint
		return e
	}
	detailed := func(e event, detail string) event {
		e.detail = detail
		return e
	}
	grant := claim(byAtMostOnce, "visa")
	start := on("a", 1.1, began)
	decline := on("a", 1.2, declined)
	release := on("a", 1.3, releasing)
	refusal := detailed(on("a", 1.4, failed), "status 429")
	retry := on("b", 5, called)
	retryFails := func(detail string) event { return detailed(on("b", 6, failed), detail) }

	for _, c := range []struct {
		name          string
		declineIsSafe bool
		events        []event
		want          []int
	}{
		{"a crash", false, []event{grant, start}, nil},
		{"a plain claim", false, []event{claim(unprotected, "visa"), start}, []int{2}},
		{"a claim that may take over", false, []event{claim(byReconcile, "visa"), start}, []int{2}},
		{"a suffix", false, []event{claim(byAtMostOnce, "visa#0123456789abcdef"), start}, []int{2}},

		{"a withdrawal before the work", false, []event{grant, release}, nil},
		{"a release after a crash", true, []event{grant, start, release}, []int{8}},
		{"a release after a safe decline", true, []event{grant, start, decline, release, refusal}, nil},
		{"no release after a safe decline", true, []event{grant, start, decline, refusal}, []int{8}},
		{"a caller who left before the decline", true, []event{grant, start, decline, on("a", 1.4, failed)}, nil},
		{"a release after an unlisted decline", false, []event{grant, start, decline, release, refusal}, []int{8}},
		{"no release after an unlisted decline", false, []event{grant, start, decline, refusal}, nil},

		{"a retry that is blocked", false, []event{grant, start, retry, retryFails("outcome_unknown")}, nil},
		{"a retry with a mismatch", false, []event{grant, start, retry, retryFails("fingerprint_mismatch")}, []int{9}},
		{"a retry with a 422", false, []event{grant, start, retry, retryFails("status 422")}, []int{9}},
		{"another card", false, []event{grant, start, detailed(retry, otherCard), retryFails("fingerprint_mismatch")}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := story{atMostOnce: true, protection: byAtMostOnce, declineIsSafe: c.declineIsSafe, state: "absent"}
			s.events = append([]event{on("a", 0.9, called)}, c.events...)
			var got []int
			for _, v := range (history{stories: []story{s}, end: sec(100)}).violations() {
				got = append(got, v.rule)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("broke the rules %v, want %v", got, c.want)
			}
		})
	}
}

func TestReleaseByOwnerNamesItsLock(t *testing.T) {
	s := new(subject)
	s.journal.stories = map[string]*story{}
	s.journal.open(story{key: "k"})
	g := &gateway{process: &process{subject: s}}
	pass := func(o operation, response string) {
		operations := []operation{o}
		g.findFences(operations)
		g.note(operations, now(), 200, []byte(response))
	}

	pass(operation{kind: "claim", Key: "k", Owner: "ann"}, `{"locked":true,"token":"t","fence":7}`)
	pass(operation{kind: "release", Key: "k", Owner: "bob"}, `{"ok":true}`)
	assert.Equal(t, "released by another owner", s.journal.story("k").releases(7), false)
	pass(operation{kind: "release", Key: "k", Owner: "ann"}, `{"ok":true}`)
	assert.Equal(t, "released by its owner", s.journal.story("k").releases(7), true)
}
