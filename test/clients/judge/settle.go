package judge

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/syllecta/syllecta/api/types"
)

// settle runs after the last injected fault. Some orders (test payments) have an unusual response, such as one with a binary
// body. If such an order was charged, settle sends it once more, so that the response is replayed. settle also retries each
// order that is not at-most-once and whose customer has stayed, until the order is paid or the time is up.
func (s *subject) settle() {
	together(s.a.recover, s.b.recover)
	s.customers.Wait()
	slots := make(chan struct{}, 4)
	each(s.allOrders(), func(o order) {
		slots <- struct{}{}
		defer func() { <-slots }()
		if o.shape != plain && s.saw(o, charged) {
			s.retry(o, 1, s.b)
		}
		isRetried := !o.atMostOnce && !o.leaves
		if isRetried && !s.saw(o, returned) {
			s.insist(o)
		}
	})
}

// insist retries an order until it is paid, or until it has broken rule 9.
func (s *subject) insist(o order) {
	from := now()
	s.journal.add(o.key, event{kind: insists, at: from})
	for !s.retry(o, 2, s.a) && s.ctx.Err() == nil {
		if o.byCard && s.a.call(o, attempt{card: otherCard}) {
			return
		}
		if _, calm := s.spans().calm(from, now()); calm > o.paidWithin() {
			return
		}
	}
}

// history returns all observations, with the final state of each record. It waits while a client may still save or release a
// record. It stops waiting after more than recoveryTime in total has passed without a fault.
func (s *subject) history() (history, error) {
	from := now()
	states := map[string]string{}
	for {
		h := history{spans: s.spans(), loads: []load{s.a.load(), s.b.load()}, end: now()}
		waiting := false
		for _, o := range s.allOrders() {
			if states[o.key] != "completed" {
				record, err := s.records.Record(s.ctx, types.RecordQuery{Scope: scope, Key: s.recordKey(o)})
				if err != nil {
					return h, fmt.Errorf("reading the record of %s: %w", o.key, err)
				}
				states[o.key] = record.State
			}
			story := s.journal.story(o.key)
			story.state = states[o.key]
			h.stories = append(h.stories, story)
			waiting = waiting || h.mayStillChange(story)
		}
		if _, calm := h.spans.calm(from, h.end); !waiting || calm > recoveryTime || !sleep(s.ctx, time.Second) {
			slices.SortFunc(h.stories, func(a, b story) int { return cmp.Compare(a.key, b.key) })
			return h, nil
		}
	}
}

// mayStillChange reports whether a client still has to release the lock of an order, to save its result, or to book its
// charge. The story s has the observations about that order.
func (h history) mayStillChange(s story) bool {
	awaitsBank := s.leaves && len(s.all(requested)) > len(s.all(charged, declined))
	if awaitsBank || booksCharge(h, s) != "" {
		return true
	}
	if freesKey(h, s) != "" || releasesAfterFailure(h, s) != "" {
		return true
	}
	return slices.ContainsFunc(s.unsaved(), func(result event) bool {
		return s.protectedUntil(result) > h.end && h.killedAfter(result.process, result.at) == forever
	})
}
func (s *subject) recordKey(o order) string {
	if s.serves {
		return fmt.Sprintf("%.16x:%s", sha256.Sum256([]byte("ann")), o.key)
	}
	return o.key
}
