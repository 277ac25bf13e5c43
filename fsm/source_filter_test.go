package fsm

import "testing"

func aFilter(id FilterID) Filter {
	return Filter{ID: id, Fields: []FieldFilter{{"/currency", []string{"eur", ""}}}}
}

func filteredDestination(name string, id FilterID) PutSource {
	c := aDestination(name)
	c.Source.Filter, c.Source.OrderBy = aFilter(id), "/customer"
	return c
}

// filteredJournal is fannedJournal at level 6, where billing has the filter 1 and paid has the filter 2.
func filteredJournal(t *testing.T) *journal {
	j := fannedJournal(t, Plan{})
	j.apply(0, toLevel6)
	j.apply(0, j.edit(2, func(s *Source) { s.Filter = aFilter(1) }))
	j.apply(0, j.edit(3, func(s *Source) { s.Filter = aFilter(2) }))
	return j
}

func refusedBy(refused ...FilterID) AcceptEvent {
	c := typed("e", "invoice.paid", 1)
	c.Refused = refused
	return c
}

func TestFiltersRefuseOnlyWhatWasEvaluated(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name      string
		meanwhile func(*Source) // changes billing
		entries   []AcceptEvent // all with one nonce, as the proposer's retries have
		want      string
	}{
		{"one refuses", nil, []AcceptEvent{refusedBy(1), refusedBy(1)}, "paid:queued"},
		{"all refuse", nil, []AcceptEvent{refusedBy(1, 2), refusedBy(1, 2)}, "*:ignored"},
		{"no filter has the id 0", func(s *Source) { s.Filter = Filter{} }, []AcceptEvent{refusedBy(0, 1, 2)}, "billing:queued"},
		{"the filter changed", func(s *Source) { s.Filter = aFilter(3) }, []AcceptEvent{refusedBy(1, 2)}, "billing:queued"},
		{"the URL changed", func(s *Source) { s.CallbackURL += "/v2" }, []AcceptEvent{refusedBy(1)}, "paid:queued"},
		{"only the retry refuses", nil, []AcceptEvent{refusedBy(), refusedBy(1, 2)}, "billing:queued paid:queued"},
		{"only the retry takes", nil, []AcceptEvent{refusedBy(1), refusedBy()}, "paid:queued billing:queued"},
	} {
		t.Run(c.name, func(t *testing.T) {
			j := filteredJournal(t)
			if c.meanwhile != nil {
				j.apply(0, j.edit(2, c.meanwhile))
			}
			for _, cmd := range c.entries {
				if r := j.apply(0, cmd); r.Outcome != EventAccepted {
					t.Fatalf("the event refused by %v gave %+v, want EventAccepted", cmd.Refused, r)
				}
			}
			j.wantCopies(t, "e", c.want)
			j.wantUsage(t, 1, 0, 0)
		})
	}
}

func TestFiltersLetATestEventThrough(t *testing.T) {
	t.Parallel()
	j, cmd := filteredJournal(t), refusedBy(1, 2)
	cmd.Type, cmd.Synthetic = "syllecta.test", true
	j.apply(0, cmd)
	j.wantCopies(t, "e", "default:queued billing:queued paid:queued")
}

func TestFilterNeedsLevel6(t *testing.T) {
	t.Parallel()
	if r := fannedJournal(t, Plan{}).apply(0, filteredDestination("eu", 7)); r.Outcome == OK {
		t.Error("level 5 has stored a filter, which its snapshots would lose")
	}
}

func TestOnlyPatternsThatSpellOutItsNameMatchAFineType(t *testing.T) {
	t.Parallel()
	kind := EventKind{Type: "pipeline", RawType: "pipeline", FineType: "pipeline:job.failed"}
	for pattern, want := range map[string]bool{
		"pipeline": true, "pipe*": true, "pipeline:job.failed": true, "pipeline:*": true, "pipeline:*.failed": true,
		"pipeline:success": false, "*.failed": false, "*job*": false, "*:*": false, "pipe*:job.failed": false, "pipeline*failed": false,
	} {
		if got := kind.Matches(pattern); got != want {
			t.Errorf("Matches(%q) = %v, want %v", pattern, got, want)
		}
	}
	j, cmd := filteredJournal(t), typed("e", "failed", 1)
	cmd.FineType = "failed:x.paid"
	j.apply(0, j.edit(2, func(s *Source) { s.EventTypes = []string{"failed:x.*"} }))
	j.apply(0, cmd)
	j.wantCopies(t, "e", "billing:queued")
}
