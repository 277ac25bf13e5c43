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
