package judge

import "testing"

func TestRuleOfReplacedCards(t *testing.T) {
	withCardOfA := func(call string, at float64, k kind) event {
		e := on(call, at, k)
		e.cardOf = "a"
		return e
	}
	// Call a fails at 2 s, and the customer replaces its card at 3 s.
	replaced := func(events ...event) []event {
		return append(events, on("a", 1, called), on("a", 2, failed), on("b", 3, called))
	}
	resent := func(events ...event) []event {
		return append(events, on("b", 3.1, began), withCardOfA("b", 3.2, requested), withCardOfA("b", 3.3, charged))
	}
	for _, c := range []struct {
		name        string
		events      []event
		isViolation bool
	}{
		{"a later call sends the replaced card", replaced(resent()...), true},
		{"the first request got a 429", replaced(resent(on("a", 1.1, began), on("a", 1.2, rateLimited))...), true},
		{"the first request had arrived", replaced(resent(on("a", 1.1, began), withCardOfA("a", 1.2, requested))...), false},
		{"a request was on its way", replaced(on("a", 1.1, began), withCardOfA("a", 4, requested), withCardOfA("a", 5, charged)), false},
		{"work begins after its call", replaced(on("a", 3.5, began), withCardOfA("a", 4, requested), withCardOfA("a", 5, charged)), true},
		{"the calls overlap", resent(on("a", 1, called), on("b", 3, called), on("a", 4, failed)), false},
		{"the new card is charged", replaced(event{at: sec(4), kind: charged, call: "b", cardOf: "b"}), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			sortEvents(c.events)
			got := keyRules[10](history{}, story{replacesCards: true, events: c.events})
			if (got != "") != c.isViolation {
				t.Errorf("got the violation %q, want one: %t", got, c.isViolation)
			}
		})
	}
}

func TestRuleOfTwoCalls(t *testing.T) {
	for _, c := range []struct {
		name        string
		secondEnd   kind
		spans       spans
		isViolation bool
	}{
		{"the second call returns", returned, nil, false},
		{"the second call fails", failed, nil, true},
		{"it fails while the first process is down", failed, during(killed, "a", 2, 9), true},
		{"it fails during a fault of its own process", failed, during("429", "b", 4, 5), false},
		{"it fails during an outage", failed, during("no leader", "", 4, 5), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			events := []event{on("a", 1, called), on("a", 2, failed), on("b", 3, called), on("b", 6, c.secondEnd)}
			got := keyRules[9](history{spans: c.spans, end: sec(100)}, story{triesTwice: true, events: events})
			if (got != "") != c.isViolation {
				t.Errorf("got the violation %q, want one: %t", got, c.isViolation)
			}
		})
	}
}

func TestRuleOfChargedOrders(t *testing.T) {
	charge := on("a", 1, charged)
	booking := event{at: sec(5), kind: booked, call: "b", detail: "a"}
	for _, c := range []struct {
		name        string
		events      []event
		isViolation bool
	}{
		{"nobody books the charge", []event{charge, on("a", 2, failed)}, true},
		{"the booking step finds the charge", []event{charge, booking}, false},
		{"a call returns the receipt", []event{charge, receipt("a")}, false},
		{"a decline stays unpaid", []event{on("a", 1, declined)}, false},
		{"a decline is booked", []event{on("a", 1, declined), booking}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := keyRules[11](history{}, story{hasBooking: true, events: c.events})
			if (got != "") != c.isViolation {
				t.Errorf("got the violation %q, want one: %t", got, c.isViolation)
			}
		})
	}
}
