package history

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// checkTimeout limits the search for an order of one key's operations.
const checkTimeout = 2 * time.Minute

// search looks for an order of one key's operations that the model allows and that agrees with real time.
//
// An unanswered operation never ends, so it fits almost anywhere. Porcupine would try every subset of such operations in
// every order, and a single outage can leave dozens of them. So porcupine orders the other operations, and the model lets
// unanswered ones take effect before each of its steps: see [possibilities.after].
func search(ops []*Operation) porcupine.CheckResult {
	ordered, unanswered := setAsideUnanswered(attempts(ops))
	model := porcupine.Model{
		Init: func() any {
			initial := make(possibilities)
			initial.add(possibility{}) // a free key
			return initial
		},
		StepContext: func(ctx context.Context, state, input, _ any) (bool, any) {
			next := state.(possibilities).after(ctx, input.(*Operation), unanswered)
			return len(next) > 0, next
		},
		Equal: func(a, b any) bool {
			return a.(possibilities).includeAll(b.(possibilities)) && b.(possibilities).includeAll(a.(possibilities))
		},
	}
	return porcupine.CheckOperationsTimeout(model, porcupineOperations(ordered), checkTimeout)
}

// setAsideUnanswered separates the operations that have no result and no end from those that porcupine must order.
//
// The unanswered operation that was called last stays with the ordered ones, because its call proves that time has passed:
// see keyState.goneBy. Wherever it fits, the earlier ones fit without an effect.
func setAsideUnanswered(ops []*Operation) (ordered, unanswered []*Operation) {
	for _, o := range ops {
		if o.Result == Unknown && o.End == EndOfTime {
			unanswered = append(unanswered, o)
		} else {
			ordered = append(ordered, o)
		}
	}
	if len(unanswered) == 0 {
		return ordered, nil
	}
	slices.SortStableFunc(unanswered, func(a, b *Operation) int { return cmp.Compare(a.Call, b.Call) })
	last := len(unanswered) - 1
	return append(ordered, unanswered[last]), unanswered[:last]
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

func (p possibility) stateWithoutSince() keyState {
	p.state.since = 0
	return p.state
}

// covers reports whether everything that can follow q can also follow p, because p is no later than q and has used no other
// operations. Their states must be equal, apart from `since`.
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

// possibilities groups possibilities by stateWithoutSince. None of them covers another, which keeps their number small.
type possibilities map[keyState][]possibility

// include reports whether one of the possibilities covers q.
func (ps possibilities) include(q possibility) bool {
	return slices.ContainsFunc(ps[q.stateWithoutSince()], func(p possibility) bool { return p.covers(q) })
}

func (ps possibilities) includeAll(others possibilities) bool {
	return !slices.ContainsFunc(others.list(), func(q possibility) bool { return !ps.include(q) })
}

// add reports whether p is new, which means that no other possibility covers it.
func (ps possibilities) add(p possibility) bool {
	if ps.include(p) {
		return false
	}
	kept := slices.DeleteFunc(ps[p.stateWithoutSince()], p.covers)
	ps[p.stateWithoutSince()] = append(kept, p)
	return true
}

func (ps possibilities) list() (all []possibility) {
	for _, group := range ps {
		all = append(all, group...)
	}
	return all
}

// after returns what is possible after the operation o, allowing any of the unanswered operations to take effect first. It
// does not change ps. If ctx ends, the result is incomplete, and porcupine ignores it.
func (ps possibilities) after(ctx context.Context, o *Operation, unanswered []*Operation) possibilities {
	visited := make(possibilities)
	next := make(possibilities)
	for queue := ps.list(); len(queue) > 0 && ctx.Err() == nil; queue = queue[1:] {
		p := queue[0]
		if p.state.since > o.End || !visited.add(p) {
			continue
		}
		for _, s := range steps(p.state, o) {
			next.add(possibility{s, p.used})
		}
		for _, u := range unanswered {
			if u.Call <= o.End {
				queue = append(queue, p.effectsOf(u)...)
			}
		}
	}
	return next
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
