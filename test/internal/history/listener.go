package history

// listenerSteps returns the states that a key in state s can have after the operation o. It is the variant of stepsFrom for
// the Redis-compatible endpoint. There, the value that the client sets is the lock's token, there is no fence, and a lock is
// absent once its lease ends.
func listenerSteps(s keyState, o *Operation) []keyState {
	if s.locked && o.Call > s.goneBy {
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

// unexpiredSteps is listenerSteps under the assumption that the lease of s has not ended.
func unexpiredSteps(s keyState, o *Operation) []keyState {
	mine := s.locked && s.token == o.Token
	fromOwnLostAttempt := mine && s.goneBy == o.End
	after := s
	want := LockLost
	switch {
	case o.Verb == Delete:
		return deleteSteps(s, o)
	case o.Verb == Renew:
		return renewSteps(s, o)
	case o.Verb == Get && o.GotBody != s.token:
		return cannot
	case o.Verb == Get:
		return getSteps(s, o)
	case o.Verb == Claim && (!s.locked || fromOwnLostAttempt):
		after = keyState{locked: true, token: o.Token, leaseFrom: o.Call, lease: o.Lease, goneBy: EndOfTime}
		want = Granted
		if o.Result == Unknown {
			after.goneBy = o.End
		}
	case o.Verb == Claim:
		want = InProgress
	case mine:
		after = keyState{}
		want = Done
	}
	switch o.Result {
	case Unknown:
		return []keyState{s, after}
	case want:
		return stays(after)
	default:
		return cannot
	}
}
