package judge

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/syllecta/syllecta/api/types"
)

// settle runs after the last fault. It retries each order without at most once until it is paid, and asks for the replays.
func (s *subject) settle() {
	together(s.a.recover, s.b.recover)
	s.customers.Wait()
	from, room := now(), make(chan struct{}, 4)
	each(s.allOrders(), func(o order) {
		room <- struct{}{}
		defer func() { <-room }()
		if o.shape != plain && s.saw(o, charged) {
			s.retry(o, 1, s.b)
		}
		for !o.atMostOnce && !s.saw(o, returned) && !s.retry(o, 2, s.a) && s.ctx.Err() == nil {
			if o.byCard && s.a.call(o, attempt{card: otherCard}) {
				return
			}
			// A lock can have a whole lease left, and the client has its time to recover.
			if _, calm := s.spans().calm(from, now()); calm > o.lease+recoveryTime {
				return
			}
		}
	})
}

// history reads the final records. It waits for those that a client may still be about to save or release.
func (s *subject) history() (history, error) {
	from, states := now(), map[string]string{}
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
			waiting = waiting || freesKey(h, story)+releasesAfterFailure(h, story) != "" || slices.ContainsFunc(story.unsaved(), func(result event) bool {
				return story.protectedUntil(result) > h.end && h.killedAfter(result.process, result.at) == forever
			})
		}
		if _, calm := h.spans.calm(from, h.end); !waiting || calm > recoveryTime || !sleep(s.ctx, time.Second) {
			slices.SortFunc(h.stories, func(a, b story) int { return cmp.Compare(a.key, b.key) })
			return h, nil
		}
	}
}

func (s *subject) recordKey(o order) string {
	if s.serves {
		return fmt.Sprintf("%.16x:%s", sha256.Sum256([]byte("ann")), o.key)
	}
	return o.key
}
