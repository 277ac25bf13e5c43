package history

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

// TestManyUnansweredOperations checks that Check decides a history with an outage, during which no request gets a response.
func TestManyUnansweredOperations(t *testing.T) {
	t.Parallel()
	var outage []Operation
	for i := range 12 {
		name := fmt.Sprint("lost-", i)
		outage = append(outage,
			unanswered(5, claim(name, Unknown, "", 0)),
			unanswered(5, put(name, name, Unknown)),
			unanswered(5, Operation{Verb: Release, Token: name, Result: Unknown}))
	}
	// Either PUT may be the last of these, and only a read after the outage shows which.
	before := []Operation{
		at(1, 4, put("", "y", Done)),
		at(2, 4, Operation{Verb: Delete, Result: Done, Existed: true}),
		at(3, 4, put("", "x", Done)),
	}
	for body, want := range map[string]porcupine.CheckResult{"x": porcupine.Ok, "y": porcupine.Ok, "z": porcupine.Illegal} {
		ops := pointersTo(before, outage, []Operation{at(6, 7, get(Completed, body))})
		if got := search(ops); got != want {
			t.Errorf("a read of %q after the outage: the result is %s, want %s", body, got, want)
		}
	}

	// On a free key, the unanswered claims can take effect. Each explains one lock, so eight claims allow eight locks.
	for locks, want := range map[int64]porcupine.CheckResult{8: porcupine.Ok, 9: porcupine.Illegal} {
		var deletions []Operation
		for i := range locks {
			deletions = append(deletions, at(6+i, 6+i, Operation{Verb: Delete, Result: Done, Existed: true}))
		}
		if got := search(pointersTo(outage[:3*8], deletions)); got != want {
			t.Errorf("%d deleted locks after the outage: the result is %s, want %s", locks, got, want)
		}
	}
}

// TestEarlierPossibilityIsKept checks a case that random histories rarely reach: two possibilities differ only in their time.
func TestEarlierPossibilityIsKept(t *testing.T) {
	t.Parallel()
	early := possibility{state: keyState{since: 1}}
	late := possibility{state: keyState{since: 2}}
	all := make(possibilities)
	all.add(late)
	all.add(early)
	if got := all.list(); len(got) != 1 || got[0].state != early.state {
		t.Errorf("the possibilities are %+v, want only %+v", got, early)
	}
}

// TestSearchAgreesWithThePlainSearch compares the verdicts on small random histories. Each history is possible at first, and
// then gets a random result for one of its operations.
func TestSearchAgreesWithThePlainSearch(t *testing.T) {
	t.Parallel()
	verdicts := make(map[porcupine.CheckResult]int)
	for seed := range uint64(1000) {
		random := rand.New(rand.NewPCG(seed, 0))
		ops := possibleHistory(random, 8, seed%4 == 0)
		if got := search(ops); got != porcupine.Ok {
			t.Fatalf("seed %d: the result for a possible history is %s:\n%s", seed, got, listing(ops))
		}

		if o := ops[random.IntN(len(ops))]; o.Result != Unknown {
			setRandomResult(random, o)
		}
		got, want := search(ops), plainSearch(ops)
		if got != want {
			t.Fatalf("seed %d: the result is %s, want %s:\n%s", seed, got, want, listing(ops))
		}
		verdicts[got]++
	}
	if verdicts[porcupine.Ok] < 100 || verdicts[porcupine.Illegal] < 100 {
		t.Errorf("the verdicts are %v, want at least 100 of each kind", verdicts)
	}
}

// plainSearch tries every order of all operations, including the unanswered ones. It is slow, but easy to trust.
func plainSearch(ops []*Operation) porcupine.CheckResult {
	ops = attempts(ops)
	type position struct {
		state  keyState
		placed uint // a bit for each operation
	}
	tried := make(map[position]bool)
	var completes func(position) bool
	completes = func(p position) bool {
		if tried[p] {
			return false
		}
		tried[p] = true

		firstEnd := int64(EndOfTime)
		for i, o := range ops {
			if p.placed&(1<<i) == 0 {
				firstEnd = min(firstEnd, o.End)
			}
		}
		for i, o := range ops {
			if p.placed&(1<<i) != 0 || o.Call > firstEnd {
				continue
			}
			for _, s := range steps(p.state, o) {
				if completes(position{s, p.placed | 1<<i}) {
					return true
				}
			}
		}
		return p.placed == 1<<len(ops)-1
	}
	if completes(position{}) {
		return porcupine.Ok
	}
	return porcupine.Illegal
}

// possibleHistory runs random operations on one key, one per second. Many of them get no response.
func possibleHistory(random *rand.Rand, length int, viaListener bool) (ops []*Operation) {
	var state keyState
	for len(ops) < length {
		now := int64(len(ops)+10) * int64(time.Second)
		o := randomOperation(random, viaListener)
		o.Call, o.End = now, now
		setRandomResult(random, o)
		if o.Verb != Get && random.IntN(3) == 0 {
			o = lostAttempt(*o)
			o.Call -= random.Int64N(int64(5 * time.Second))
			o.End = EndOfTime
		}
		next := slices.DeleteFunc(steps(state, o), func(s keyState) bool { return s.since > now })
		if len(next) == 0 {
			continue
		}
		state = next[random.IntN(len(next))]

		if o.End != EndOfTime {
			o.Call -= random.Int64N(int64(2 * time.Second))
			o.End += random.Int64N(int64(2 * time.Second))
		}
		ops = append(ops, o)
	}
	return ops
}

// randomOperation returns a request without a result. There are few owners and tokens, so they often repeat.
func randomOperation(random *rand.Rand, viaListener bool) *Operation {
	verbs := []Verb{Claim, Claim, Claim, Get, Delete, Renew, Release, Put}
	if viaListener {
		verbs = verbs[:len(verbs)-1]
	}
	o := &Operation{
		Verb:        verbs[random.IntN(len(verbs))],
		Owner:       randomName(random),
		Token:       randomName(random),
		Body:        fmt.Sprint(random.IntN(2)),
		Lease:       int64(1+random.IntN(6)) * int64(time.Second),
		Waits:       random.IntN(3) == 0,
		ViaListener: viaListener,
	}
	if !viaListener {
		o.Reconcile = random.IntN(2) == 0
		o.NewAttempt = random.IntN(3) == 0
		o.IfLocked = random.IntN(4) == 0
	}
	if o.Verb == Put && random.IntN(3) == 0 {
		o.Token = ""
	}
	return o
}

func randomName(random *rand.Rand) string { return fmt.Sprint("n", random.IntN(3)) }

// setRandomResult gives o a random response that its verb can get.
func setRandomResult(random *rand.Rand, o *Operation) {
	results := map[Verb][]Result{
		Claim:   {Granted, InProgress, Completed},
		Put:     {Done, LockLost, Completed},
		Get:     {Completed, Absent, Locked, Lapsed},
		Delete:  {Done, Conflict},
		Renew:   {Done, LockLost},
		Release: {Done, LockLost},
	}[o.Verb]
	o.Result = results[random.IntN(len(results))]
	o.Existed = random.IntN(2) == 0
	o.GotToken = ""
	o.GotBody = ""
	switch {
	case o.Result == Granted:
		o.GotToken = randomName(random)
		o.Fence = uint64(o.End / int64(time.Second))
	case o.Result == Completed:
		o.GotBody = fmt.Sprint(random.IntN(2))
	case o.Result == Locked && o.ViaListener:
		o.GotBody = randomName(random)
	}
}

func pointersTo(parts ...[]Operation) (ops []*Operation) {
	for _, part := range parts {
		for _, o := range part {
			ops = append(ops, &o)
		}
	}
	return ops
}
