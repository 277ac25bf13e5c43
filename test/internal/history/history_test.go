package history

import (
	"slices"
	"testing"
	"time"
)

// modelCase is a history and whether a correct cluster can produce it.
type modelCase struct {
	name    string
	fine    bool
	history []Operation
}

// TestModel checks the checker.
func TestModel(t *testing.T) {
	t.Parallel()
	for _, tc := range slices.Concat(modelCases(), listenerCases(), blockedCases(), endingCases(), ttlCases()) {
		h := &History{}
		for i := range tc.history {
			h.Add(&tc.history[i])
		}
		if got := h.Check() == nil; got != tc.fine {
			t.Errorf("%s: accepted is %t, want %t", tc.name, got, tc.fine)
		}
	}
}

// TestFences checks the check of fences, which looks across keys.
func TestFences(t *testing.T) {
	t.Parallel()
	on := func(key string, o Operation) Operation {
		o.Key = key
		return o
	}
	first := on("x", at(1, 2, claim("a", Granted, "A", 5)))
	for _, tc := range []modelCase{
		{"a higher fence", true, []Operation{first, on("y", at(3, 4, claim("b", Granted, "B", 6)))}},
		{"a lower fence", false, []Operation{first, on("y", at(3, 4, claim("b", Granted, "B", 4)))}},
		{"a lower fence at the same time", true, []Operation{first, on("y", at(1, 3, claim("b", Granted, "B", 4)))}},
		{"the same fence", false, []Operation{first, on("y", at(1, 3, claim("b", Granted, "B", 5)))}},
		{"re-entry", true, []Operation{first, on("y", at(3, 4, claim("b", Granted, "B", 6))),
			on("x", at(5, 6, claim("a", Granted, "A", 5)))}},
	} {
		h := &History{}
		for i := range tc.history {
			h.Add(&tc.history[i])
		}
		if got := h.CheckFences() == nil; got != tc.fine {
			t.Errorf("%s: accepted is %t, want %t", tc.name, got, tc.fine)
		}
	}
}

// Operations of the cases; instants are seconds, and every lease is ten of them.

func at(call, end int64, o Operation) Operation {
	o.Call, o.End = call*int64(time.Second), end*int64(time.Second)
	return o
}

func unanswered(call int64, o Operation) Operation {
	o.Call, o.End = call*int64(time.Second), EndOfTime
	return o
}

func waiting(o Operation) Operation {
	o.Waits = true
	return o
}

const caseLease = int64(10 * time.Second)

func claim(owner string, r Result, token string, fence uint64) Operation {
	return Operation{
		Verb: Claim, Owner: owner, Lease: caseLease, Result: r, GotToken: token, Fence: fence,
	}
}

func put(token, body string, r Result) Operation {
	return Operation{Verb: Put, Token: token, Body: body, Result: r}
}

func get(r Result, body string) Operation { return Operation{Verb: Get, Result: r, GotBody: body} }

func modelCases() []modelCase {
	grant := at(1, 2, claim("a", Granted, "A", 1))
	stored := at(3, 4, put("A", "x", Done))
	renewed := Operation{Verb: Renew, Token: "A", Lease: caseLease, Result: Done}
	removed := Operation{Verb: Delete, Result: Done, Existed: true}
	early := at(10, 11, claim("b", Granted, "B", 2))
	early.End--
	return []modelCase{
		{"the usual", true, []Operation{grant, at(1, 3, claim("b", InProgress, "", 0)), stored,
			at(5, 6, get(Completed, "x"))}},
		{"two locks", false, []Operation{grant, at(3, 4, claim("b", Granted, "B", 2))}},
		{"two locks at once", false, []Operation{grant, at(1, 2, claim("b", Granted, "B", 2))}},
		{"a lapsed lock", true, []Operation{grant, at(12, 13, claim("b", Granted, "B", 2))}},
		{"a lock that lapses a nanosecond early", false, []Operation{grant, early}},
		{"a lapsed lock with an older fence", false, []Operation{grant, at(12, 13, claim("b", Granted, "B", 1))}},
		{"a re-entered lock", true, []Operation{grant, at(3, 4, claim("a", Granted, "A", 1))}},
		{"a re-entered lock with another token", false, []Operation{grant, at(3, 4, claim("a", Granted, "B", 2))}},
		{"a lost answer, re-entered", true, []Operation{unanswered(1, claim("a", Unknown, "", 0)),
			at(3, 4, claim("b", InProgress, "", 0)), at(3, 4, claim("a", Granted, "A", 1))}},
		{"a waiter that left", true, []Operation{waiting(unanswered(1, claim("a", Unknown, "", 0))),
			at(3, 4, claim("b", InProgress, "", 0)), at(5, 6, claim("b", Granted, "B", 2))}},
		{"a takeover whose waiter left lapses", true, []Operation{grant, waiting(unanswered(12, claim("b", Unknown, "", 0))),
			at(13, 14, claim("c", InProgress, "", 0)), at(15, 16, claim("c", Granted, "C", 3))}},
		{"a waiter that came back", false, []Operation{waiting(unanswered(1, claim("a", Unknown, "", 0))),
			at(3, 4, claim("a", Granted, "A", 1)), at(5, 6, claim("b", Granted, "B", 2))}},
		{"a lost answer that never was", true, []Operation{unanswered(1, claim("a", Unknown, "", 0)),
			at(3, 4, claim("b", Granted, "B", 1))}},
		{"a claim that a deposed leader repeated", true, []Operation{at(1, 8, claim("a", InProgress, "", 0)),
			at(2, 3, removed), at(4, 5, claim("b", Granted, "B", 2))}},
		{"a quick claim that left a lock", false, []Operation{at(1, 3, claim("a", InProgress, "", 0)),
			at(1, 1, removed), at(2, 3, claim("b", Granted, "B", 2))}},
		{"two locks, one of a repeated claim", false, []Operation{grant, at(3, 8, claim("b", Granted, "B", 2))}},
		{"a lost PUT", false, []Operation{grant, stored, at(5, 6, get(Locked, ""))}},
		{"a lost record", false, []Operation{grant, stored, at(5, 6, get(Absent, ""))}},
		{"a changed record", false, []Operation{grant, stored, at(5, 6, get(Completed, "y"))}},
		{"a lock on a record", false, []Operation{grant, stored, at(5, 6, claim("b", Granted, "B", 2))}},
		{"a stale read", false, []Operation{grant, at(5, 6, get(Absent, ""))}},
		{"a read beside a grant", true, []Operation{grant, at(1, 2, get(Absent, ""))}},
		{"an unknown PUT that shows late", true, []Operation{grant, unanswered(3, put("A", "x", Unknown)),
			at(4, 5, get(Locked, "")), at(6, 7, get(Completed, "x"))}},
		{"an unknown PUT that shows and vanishes", false, []Operation{grant, unanswered(3, put("A", "x", Unknown)),
			at(4, 5, get(Completed, "x")), at(6, 7, get(Locked, ""))}},
		{"a PUT with a token of the past", false, []Operation{grant, at(12, 13, claim("b", Granted, "B", 2)),
			at(14, 15, put("A", "x", Done))}},
		{"a refused PUT of the holder", false, []Operation{grant, at(3, 4, put("A", "x", LockLost))}},
		{"a lapse too early", false, []Operation{grant, at(5, 6, get(Lapsed, ""))}},
		{"a renewed lease that lapses too early", false, []Operation{grant,
			at(8, 9, renewed),
			at(12, 13, claim("b", Granted, "B", 2))}},
		{"a deleted record", true, []Operation{grant, stored,
			at(5, 6, removed), at(7, 8, get(Absent, ""))}},
		{"a record that outlives its deletion", false, []Operation{grant, stored,
			at(5, 6, removed), at(7, 8, get(Completed, "x"))}},
		{"a released lock", true, []Operation{grant, at(3, 4, Operation{Verb: Release, Token: "A", Result: Done}),
			at(5, 6, claim("b", Granted, "B", 2))}},
		{"somebody else's release", false, []Operation{grant,
			at(3, 4, Operation{Verb: Release, Token: "Z", Result: Done}), at(5, 6, get(Locked, ""))}},
	}
}

func listenerCases() []modelCase {
	op := func(v Verb, value string, r Result) Operation {
		return Operation{ViaListener: true, Verb: v, Token: value, GotBody: value, Lease: caseLease, Result: r, Existed: true}
	}
	a, b := at(1, 2, op(Claim, "a", Granted)), op(Claim, "b", Granted)
	denied := op(Claim, "b", InProgress)
	return []modelCase{
		{"SET, release, SET", true, []Operation{a, at(3, 4, denied), at(5, 6, op(Release, "a", Done)), at(7, 8, b)}},
		{"two SETs", false, []Operation{a, at(3, 4, b)}},
		{"two SETs at once", false, []Operation{a, at(1, 2, b)}},
		{"a SET after the lease", true, []Operation{a, at(12, 13, b)}},
		{"a SET within an extended lease", false, []Operation{a, at(8, 9, op(Renew, "a", Done)), at(12, 13, b)}},
		{"a denied SET of a free key", false, []Operation{at(1, 2, denied)}},
		{"a denied SET that stays", false, []Operation{a, at(3, 6, denied), at(4, 5, op(Release, "a", Done)),
			at(7, 8, op(Get, "b", Locked))}},
		{"a denied SET that stays until an unanswered call", false, []Operation{a, at(3, 6, denied),
			at(4, 4, op(Release, "a", Done)), at(5, 5, op(Get, "b", Locked)), unanswered(7, op(Release, "z", Unknown))}},
		{"a SET that is repeated after DEL", true, []Operation{at(1, 4, b), at(2, 3, op(Delete, "", Done)),
			at(5, 6, op(Get, "b", Locked))}},
		{"a SET that is repeated after its lease", true, []Operation{at(1, 20, denied), at(2, 3, op(Get, "b", Locked)),
			at(12, 13, a)}},
		{"an unknown SET that shows", true, []Operation{unanswered(1, op(Claim, "a", Unknown)), at(3, 4, denied)}},
		{"a forgotten SET", false, []Operation{a, at(3, 4, op(Get, "", Absent))}},
		{"another value", false, []Operation{a, at(3, 4, op(Get, "b", Locked))}},
		{"a release with another value", false, []Operation{a, at(3, 4, op(Release, "b", Done))}},
		{"a denied release of the holder", false, []Operation{a, at(3, 4, op(Release, "a", LockLost))}},
		{"an expired value that returns", false, []Operation{a, at(12, 13, op(Get, "", Absent)),
			at(14, 15, op(Renew, "a", Done))}},
	}
}

// TestRepeatsThatNoNodeMakes checks that the checker refuses them.
func TestRepeatsThatNoNodeMakes(t *testing.T) {
	t.Parallel()
	listener := func(v Verb, r Result, callMs, endMs int64) Operation {
		return Operation{ViaListener: true, Verb: v, Token: "a", GotBody: "a", Lease: caseLease, Result: r, Existed: true,
			Call: callMs * int64(time.Millisecond), End: endMs * int64(time.Millisecond)}
	}
	for name, ops := range map[string][]Operation{
		"a slow PUT": {at(1, 8, put("", "x", Done)), at(2, 3, Operation{Verb: Delete, Result: Done, Existed: true}),
			at(9, 10, get(Completed, "x"))},
		"a quick SET": {listener(Claim, Granted, 1, 40), listener(Delete, Done, 2, 3),
			listener(Get, Locked, 50, 60)},
	} {
		h := &History{}
		for i := range ops {
			h.Add(&ops[i])
		}
		if h.Check() == nil {
			t.Errorf("%s may happen twice", name)
		}
	}
}
