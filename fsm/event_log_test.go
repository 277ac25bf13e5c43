package fsm

import (
	"fmt"
	"testing"
)

// The events of both levels share blocks, and some change after the upgrade.
func TestTypeFilterTakesEveryName(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	j.apply(0, toLevel5)
	for i := range 300 {
		c := typed(fmt.Sprint("e", i), []string{"payment.refunded", "payment.refunded", "other"}[i%3], 7)
		c.RawType = []string{"charge.refunded", "refund.created", "invoice.paid"}[i%3]
		if i == 150 {
			j.apply(0, toLevel6)
		}
		if i >= 150 && i%3 == 2 {
			c.FineType = "invoice.paid:late"
		}
		j.apply(0, c)
	}
	j.apply(0, IgnoreEvents{Tenant: 1, Events: []EventID{{1, 7}, {151, 7}, {300, 7}}})
	log := j.m.EventLog()
	defer log.Close()
	for pattern, want := range map[string]int{
		"payment.refunded": 200, "charge.refunded": 100, "invoice.paid:late": 50, "payment.*": 200, "charge.*": 100, "*.paid": 100,
		"*refund*": 200, "invoice.paid:*": 50, "*": 300, "charge": 0, "Charge.*": 0,
	} {
		counted := 0
		for _, c := range log.Count(EventQuery{Tenant: 1, Type: pattern}) {
			counted += int(c.Events)
		}
		if listed := len(j.listed(EventQuery{Type: pattern})); listed != want || counted != want {
			t.Errorf("%s: %d events are listed and %d counted, want %d", pattern, listed, counted, want)
		}
	}
	if n := len(j.listed(EventQuery{Type: "charge.refunded", Unsettled: true})); n != 98 {
		t.Errorf("%d events are not settled, want 98", n)
	}
}
