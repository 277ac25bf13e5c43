package history

func atMostOnce(o Operation) Operation {
	o.AtMostOnce = true
	return o
}

func reconciling(o Operation) Operation {
	o.Reconcile = true
	return o
}

// blockedCases are the histories of protected locks, and of releases by owner.
func blockedCases() []modelCase {
	plain := at(1, 2, claim("a", Granted, "A", 1))
	protected := atMostOnce(plain)
	takeover := at(20, 21, claim("b", Granted, "B", 2))
	blocked := at(20, 21, claim("b", Blocked, "", 0))
	withdraw := func(call int64, owner string) Operation {
		return at(call, call+1, Operation{Verb: Withdraw, Owner: owner, Result: Done})
	}
	return []modelCase{
		{"a protected lock blocks", true, []Operation{protected, blocked}},
		{"a protected lock is taken over", false, []Operation{protected, takeover}},
		{"a protected lock is taken over by its owner", false, []Operation{protected, at(20, 21, claim("a", Granted, "B", 2))}},
		{"a protected lock is reconciled", true, []Operation{protected, reconciling(takeover)}},
		{"a reconciler is blocked", false, []Operation{protected, reconciling(blocked)}},
		{"a reconciler's lock is taken over", false, []Operation{reconciling(plain), takeover}},
		{"a live lock blocks", false, []Operation{protected, at(3, 4, claim("b", Blocked, "", 0))}},
		{"a plain lock blocks a plain claim", false, []Operation{plain, blocked}},
		{"a plain lock blocks a protected claim", true, []Operation{plain, atMostOnce(blocked)}},
		{"a protected claim takes over", false, []Operation{plain, atMostOnce(takeover)}},
		{"a free key blocks", false, []Operation{atMostOnce(blocked)}},
		{"a lost claim blocks", true, []Operation{unanswered(1, atMostOnce(claim("a", Unknown, "", 0))), blocked}},
		{"a withdrawal frees the key", true, []Operation{protected, withdraw(3, "a"), takeover}},
		{"a withdrawal leaves the block", false, []Operation{protected, withdraw(3, "a"), blocked}},
		{"another's withdrawal frees the key", false, []Operation{protected, withdraw(3, "b"), takeover}},
		{"a withdrawn takeover lapses", true, []Operation{protected, reconciling(takeover), withdraw(22, "b"), at(24, 25, get(Lapsed, ""))}},
		{"a withdrawn takeover frees the key", false, []Operation{protected, reconciling(takeover), withdraw(22, "b"), at(24, 25, get(Absent, ""))}},
	}
}

func withFingerprint(fingerprint string, o Operation) Operation {
	o.Fingerprint = fingerprint
	return o
}

// endingCases are the histories of releases by token, and of deletions (L8).
func endingCases() []modelCase {
	plain := at(1, 2, claim("a", Granted, "A", 1))
	protected := withFingerprint("visa", atMostOnce(plain))
	plainTakeover := at(20, 21, claim("b", Granted, "B", 2))
	takeover := reconciling(plainTakeover)
	ownTakeover := reconciling(at(20, 21, claim("a", Granted, "B", 2)))
	renewal := at(22, 23, Operation{Verb: Renew, Token: "B", Lease: caseLease, Result: Done})
	newAttempt := renewal
	newAttempt.NewAttempt = true
	lostNewAttempt := *lostAttempt(unanswered(22, newAttempt))
	firstNewAttempt := at(3, 4, Operation{Verb: Renew, Token: "A", Lease: caseLease, NewAttempt: true, Result: Done})
	release := at(24, 25, Operation{Verb: Release, Token: "B", Result: Done})
	lostRelease := *lostAttempt(unanswered(24, release))
	firstRelease := at(24, 25, Operation{Verb: Release, Token: "A", Result: Done})
	reads := func(r Result) Operation { return at(26, 27, get(r, "")) }
	nextClaim := func(r Result) Operation { return withFingerprint("amex", at(26, 27, claim("c", r, "C", 3))) }
	deletion := func(call int64, r Result) Operation {
		return at(call, call+1, Operation{Verb: Delete, Result: r, Existed: r == Done})
	}
	ifLocked := func(o Operation) Operation {
		o.IfLocked = true
		return o
	}
	lostDeletion := unanswered(3, Operation{Verb: Delete})
	return []modelCase{
		{"a released takeover lapses", true, []Operation{protected, takeover, release, reads(Lapsed)}},
		{"a released takeover frees the key", false, []Operation{protected, takeover, release, reads(Absent)}},
		{"a released takeover stays live", false, []Operation{protected, takeover, release, reads(Locked)}},
		{"a released takeover blocks", true, []Operation{protected, takeover, release, nextClaim(Blocked)}},
		{"a released takeover lets a plain claim in", false, []Operation{protected, takeover, release, nextClaim(Granted)}},
		{"a released takeover makes a claim wait", false, []Operation{protected, takeover, release, nextClaim(InProgress)}},
		{"a released takeover drops its fingerprint", true, []Operation{protected, takeover, release, reconciling(nextClaim(Granted))}},
		{"a released takeover keeps its fingerprint", false, []Operation{protected, takeover, release, nextClaim(Mismatch)}},
		{"a takeover inherits the fingerprint", true, []Operation{protected, takeover, nextClaim(Mismatch)}},
		{"another request takes over", false, []Operation{protected, reconciling(nextClaim(Granted))}},
		{"a released takeover is renewed", true, []Operation{protected, takeover, release, at(26, 26, renewal), at(27, 28, get(Locked, ""))}},
		{"a lost release of a takeover lapses", true, []Operation{protected, takeover, lostRelease, reads(Lapsed)}},
		{"a lost release of a takeover frees the key", false, []Operation{protected, takeover, lostRelease, reads(Absent)}},
		{"a takeover by the same owner frees the key", false, []Operation{protected, ownTakeover, release, reads(Absent)}},
		{"a reconciler of a plain lock frees the key", false, []Operation{plain, takeover, release, reads(Absent)}},
		{"a plain takeover frees the key", true, []Operation{plain, plainTakeover, release, reads(Absent)}},
		{"a plain takeover lapses", false, []Operation{plain, plainTakeover, release, reads(Lapsed)}},
		{"a first holder frees the key", true, []Operation{protected, firstRelease, reads(Absent)}},
		{"a first holder's lock lapses", false, []Operation{protected, firstRelease, reads(Lapsed)}},
		{"a new attempt frees the key", true, []Operation{protected, takeover, newAttempt, release, reads(Absent)}},
		{"a new attempt lapses", false, []Operation{protected, takeover, newAttempt, release, reads(Lapsed)}},
		{"a renewal forgets the new attempt", false, []Operation{protected, takeover, at(22, 22, newAttempt), at(23, 23, renewal),
			release, reads(Lapsed)}},
		{"a lost new attempt frees the key", true, []Operation{protected, takeover, lostNewAttempt, release, reads(Absent)}},
		{"a plain renewal frees the key", false, []Operation{protected, takeover, renewal, release, reads(Absent)}},
		{"an earlier holder's new attempt frees the key", false, []Operation{protected, firstNewAttempt, takeover, release, reads(Absent)}},

		{"a live protected lock refuses a deletion", true, []Operation{protected, deletion(3, Conflict), at(5, 6, get(Locked, ""))}},
		{"a refused deletion takes effect", false, []Operation{protected, deletion(3, Conflict), at(5, 6, get(Absent, ""))}},
		{"a live protected lock is deleted", false, []Operation{protected, deletion(3, Done)}},
		{"a lost deletion removes a live protected lock", false, []Operation{protected, lostDeletion, at(5, 6, get(Absent, ""))}},
		{"a lost deletion removes it after its lease", true, []Operation{protected, lostDeletion, reads(Absent)}},
		{"a lapsed protected lock is deleted", true, []Operation{protected, deletion(12, Done), reads(Absent)}},
		{"a released takeover is deleted", true, []Operation{protected, takeover, release, deletion(26, Done)}},
		{"a released takeover refuses a deletion", false, []Operation{protected, takeover, release, deletion(26, Conflict)}},
		{"a plain lock refuses a deletion", false, []Operation{plain, deletion(3, Conflict)}},
		{"ifState deletes a live protected lock", true, []Operation{protected, ifLocked(deletion(3, Done)), reads(Absent)}},
		{"ifState is refused at a live lock", false, []Operation{protected, ifLocked(deletion(3, Conflict))}},
		{"ifState is refused at a free key", true, []Operation{ifLocked(deletion(3, Conflict))}},
		{"ifState deletes a result", false, []Operation{at(1, 2, put("", "x", Done)), ifLocked(deletion(3, Done))}},
	}
}

// ttlCases are the histories in which a read shows how long a record is kept.
func ttlCases() []modelCase {
	plain := at(1, 2, claim("a", Granted, "A", 1))
	protected := atMostOnce(plain)
	withTTL := protected
	withTTL.TTLDays = 2
	saved := at(3, 4, put("A", "x", Done))
	lock := func(days int) Operation { return at(5, 6, Operation{Verb: Get, Result: Locked, GotDays: days}) }
	result := func(days int) Operation {
		return at(5, 6, Operation{Verb: Get, Result: Completed, GotBody: "x", GotDays: days})
	}
	return []modelCase{
		{"a protected lock is kept for 30 days", true, []Operation{protected, lock(30)}},
		{"a protected lock is kept for a day", false, []Operation{protected, lock(1)}},
		{"a reconciler's lock is kept for a day", false, []Operation{reconciling(plain), lock(1)}},
		{"a plain lock is kept for 30 days", false, []Operation{plain, lock(30)}},
		{"a protected lock is kept for its TTL", true, []Operation{withTTL, lock(2)}},
		{"a protected lock outlasts its TTL", false, []Operation{withTTL, lock(30)}},
		{"its result is kept for a day", true, []Operation{protected, saved, result(1)}},
		{"its result inherits the 30 days", false, []Operation{protected, saved, result(30)}},
		{"its result inherits the claim's TTL", true, []Operation{withTTL, saved, result(2)}},
		{"its result loses the claim's TTL", false, []Operation{withTTL, saved, result(1)}},
	}
}
