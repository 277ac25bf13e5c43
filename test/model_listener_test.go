package test

// listenerSteps is stepsFrom for the lock listener. The token is the client's value, there is no fence, and a lock is absent
// once its lease ends.
func listenerSteps(s keyState, o *operation) []keyState {
	if s.locked && o.call > s.goneBy {
		return cannot
	}
	next := unexpiredSteps(s, o)
	if s.locked && s.mayHaveLapsed(o) && s.lapse() <= s.goneBy {
		for _, n := range unexpiredSteps(keyState{}, o) {
			n.since = s.lapse()
			next = append(next, n)
		}
	}
	return next
}

func unexpiredSteps(s keyState, o *operation) []keyState {
	mine := s.locked && s.token == o.token
	after, want := s, resultLockLost
	switch {
	case o.verb == verbDelete:
		return deleteSteps(s, o)
	case o.verb == verbRenew:
		return renewSteps(s, o)
	case o.verb == verbGet && o.gotBody != s.token:
		return cannot
	case o.verb == verbGet:
		return getSteps(s, o)
	case o.verb == verbClaim && (!s.locked || mine && s.goneBy == o.end):
		after, want = keyState{locked: true, token: o.token, leaseFrom: o.call, lease: o.lease, goneBy: endOfTime}, resultGranted
		if o.result == resultUnknown {
			after.goneBy = o.end
		}
	case o.verb == verbClaim:
		want = resultInProgress
	case mine:
		after, want = keyState{}, resultDone
	}
	switch o.result {
	case resultUnknown:
		return []keyState{s, after}
	case want:
		return stays(after)
	default:
		return cannot
	}
}

func listenerCases() []modelCase {
	op := func(v verb, value string, r result) operation {
		return operation{viaListener: true, verb: v, token: value, gotBody: value, lease: caseLease, result: r, existed: true}
	}
	a, b := at(1, 2, op(verbClaim, "a", resultGranted)), op(verbClaim, "b", resultGranted)
	denied := op(verbClaim, "b", resultInProgress)
	return []modelCase{
		{"SET, release, SET", true, []operation{a, at(3, 4, denied), at(5, 6, op(verbRelease, "a", resultDone)), at(7, 8, b)}},
		{"two SETs", false, []operation{a, at(3, 4, b)}},
		{"two SETs at once", false, []operation{a, at(1, 2, b)}},
		{"a SET after the lease", true, []operation{a, at(12, 13, b)}},
		{"a SET within an extended lease", false, []operation{a, at(8, 9, op(verbRenew, "a", resultDone)), at(12, 13, b)}},
		{"a denied SET of a free key", false, []operation{at(1, 2, denied)}},
		{"a denied SET that stays", false, []operation{a, at(3, 6, denied), at(4, 5, op(verbRelease, "a", resultDone)),
			at(7, 8, op(verbGet, "b", resultLocked))}},
		{"a SET that is repeated after DEL", true, []operation{at(1, 4, b), at(2, 3, op(verbDelete, "", resultDone)),
			at(5, 6, op(verbGet, "b", resultLocked))}},
		{"a SET that is repeated after its lease", true, []operation{at(1, 20, denied), at(2, 3, op(verbGet, "b", resultLocked)),
			at(12, 13, a)}},
		{"an unknown SET that shows", true, []operation{unanswered(1, op(verbClaim, "a", resultUnknown)), at(3, 4, denied)}},
		{"a forgotten SET", false, []operation{a, at(3, 4, op(verbGet, "", resultAbsent))}},
		{"another value", false, []operation{a, at(3, 4, op(verbGet, "b", resultLocked))}},
		{"a release with another value", false, []operation{a, at(3, 4, op(verbRelease, "b", resultDone))}},
		{"a denied release of the holder", false, []operation{a, at(3, 4, op(verbRelease, "a", resultLockLost))}},
		{"an expired value that returns", false, []operation{a, at(12, 13, op(verbGet, "", resultAbsent)),
			at(14, 15, op(verbRenew, "a", resultDone))}},
	}
}
