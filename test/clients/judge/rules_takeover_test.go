package judge

import (
	"slices"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

func TestRulesForTakeovers(t *testing.T) {
	takeover := lease("a", 1, granted, 2)
	takeover.protection = byReconcile
	takeover.takeover = true
	ownTakeover := takeover
	ownTakeover.soleOwner = true
	announcement := on("a", 1.1, announcing)
	start := on("a", 1.2, began)
	decline := on("a", 1.3, declined)
	release := on("a", 1.4, releasing)
	first := lease("b", 2, granted, 2)
	first.protection = byReconcile
	again := first
	again.takeover = true

	for _, c := range []struct {
		name   string
		events []event
		want   []int
	}{
		{"a released takeover lapses", []event{takeover, release, again}, nil},
		{"a released takeover frees the key", []event{takeover, release, first}, []int{2}},
		{"a sole owner undoes its claim", []event{ownTakeover, release, first}, nil},
		{"a decline after a new attempt frees the key", []event{takeover, announcement, start, decline, release, first}, nil},
		{"work without a new attempt", []event{takeover, start, decline, release, again}, []int{8}},
		{"a new attempt after the work", []event{takeover, start, on("a", 1.3, announcing)}, []int{8}},
		{"the next holder's new attempt", []event{takeover, release, first, on("b", 2.1, announcing)}, []int{2}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := story{protection: byReconcile, declineIsSafe: true, leaves: true, events: c.events}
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

func TestGatewayNotesTakeovers(t *testing.T) {
	s := new(subject)
	s.journal.stories = map[string]*story{}
	s.journal.open(story{key: "k"})
	g := &gateway{process: &process{subject: s}}
	pass := func(o operation, response string) {
		operations := []operation{o}
		g.findFences(operations)
		g.note(operations, now(), 200, []byte(response))
	}

	pass(operation{kind: "claim", Key: "k", Reconcile: true}, `{"locked":true,"token":"t","fence":7,"takeover":true}`)
	assert.Equal(t, "the grant inherits work", s.journal.story("k").all(granted)[0].inheritsWork(), true)
	pass(operation{kind: "renew", Key: "k", Token: "t"}, `{"ok":true}`)
	assert.Equal(t, "announced by a plain renewal", s.journal.story("k").announces(7, forever), false)
	pass(operation{kind: "renew", Key: "k", Token: "t", NewAttempt: true}, "")
	assert.Equal(t, "announced without a response", s.journal.story("k").announces(7, forever), true)
}
