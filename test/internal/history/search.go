package history

import (
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// checkTimeout limits the search for an order of one key's operations.
const checkTimeout = 2 * time.Minute

// search looks for an order of one key's operations that the model allows and that agrees with real time.
//
// Porcupine orders only the operations that have ended. An operation that never ended fits almost anywhere, so porcupine
// would try every subset of those in every order, and a single outage can leave dozens of them. Instead, the model lets
// them take effect before each of its steps: see [possibilities.after].
func search(ops []*Operation) porcupine.CheckResult {
	var ended, unanswered []*Operation
	for _, o := range attempts(ops) {
		if o.Result == Unknown && o.End == EndOfTime {
			unanswered = append(unanswered, o)
		} else {
			ended = append(ended, o)
		}
	}
	model := porcupine.Model{
		Init: func() any { return possibilities{keyState{}: {{}}} },
		Step: func(state, input, _ any) (bool, any) {
			next := state.(possibilities).after(input.(*Operation), unanswered)
			return len(next) > 0, next
		},
		Equal: func(a, b any) bool {
			return a.(possibilities).coverAll(b.(possibilities)) && b.(possibilities).coverAll(a.(possibilities))
		},
	}
	return porcupine.CheckOperationsTimeout(model, porcupineOperations(ended), checkTimeout)
}

func porcupineOperations(ops []*Operation) []porcupine.Operation {
	var all []porcupine.Operation
	for _, o := range ops {
		all = append(all, porcupine.Operation{ClientId: o.Client, Input: o, Call: o.Call, Return: o.End})
	}
	return all
}

// A possibility is a state that the key can be in, and the unanswered operations that took effect on the way there. Each of
// those operations can take effect only once.
type possibility struct {
	state keyState
	used  []*Operation
}

// kind is the state apart from its time. Only possibilities of the same kind can cover each other.
func (p possibility) kind() keyState {
	p.state.since = 0
	return p.state
}

// covers reports whether everything that can follow q can also follow p. Both must be of the same kind.
func (p possibility) covers(q possibility) bool {
	if p.state.since > q.state.since {
		return false
	}
	for _, o := range p.used {
		if !slices.Contains(q.used, o) {
			return false
		}
	}
	return true
}

// possibilities groups possibilities by their kind. None of them covers another, which keeps their number small.
type possibilities map[keyState][]possibility

func (ps possibilities) cover(q possibility) bool {
	return slices.ContainsFunc(ps[q.kind()], func(p possibility) bool { return p.covers(q) })
}

func (ps possibilities) coverAll(others possibilities) bool {
	return !slices.ContainsFunc(others.list(), func(q possibility) bool { return !ps.cover(q) })
}

// add reports whether p is new, which means that no other possibility covers it.
func (ps possibilities) add(p possibility) bool {
	if ps.cover(p) {
		return false
	}
	kept := slices.DeleteFunc(ps[p.kind()], p.covers)
	ps[p.kind()] = append(kept, p)
	return true
}

func (ps possibilities) list() (all []possibility) {
	for _, ofOneKind := range ps {
		all = append(all, ofOneKind...)
	}
	return all
}

// after returns what is possible after the operation o, if any of the unanswered operations may take effect before it. It
// does not change ps.
func (ps possibilities) after(o *Operation, unanswered []*Operation) possibilities {
	before := make(possibilities)
	after := make(possibilities)
	for queue := ps.list(); len(queue) > 0; queue = queue[1:] {
		p := queue[0]
		if p.state.since > o.End || !before.add(p) {
			continue
		}
		for _, s := range steps(p.state, o) {
			after.add(possibility{s, p.used})
		}
		for _, u := range unanswered {
			if u.Call <= o.End {
				queue = append(queue, p.effectsOf(u)...)
			}
		}
	}
	return after
}

// effectsOf returns what is possible if the unanswered operation u changes the key's state now.
func (p possibility) effectsOf(u *Operation) (effects []possibility) {
	if slices.Contains(p.used, u) {
		return nil
	}
	for _, s := range steps(p.state, u) {
		if s == p.state {
			continue
		}
		// This keeps the order of real time: no operation that ended before u was called can come after u.
		s.since = max(s.since, u.Call)
		effects = append(effects, possibility{s, append(slices.Clip(p.used), u)})
	}
	return effects
}
