package delivery

import (
	"fmt"
	"testing"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

// A search reads thousands of events, and a weekend of timeouts leaves thousands of events that have hung.
func TestBacklogDrainsWithoutSearches(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for _, status := range []int{503, hang} {
		play(t, fmt.Sprint(status), status, nil, func(t *testing.T, s *scene) {
			s.down.Store(true)
			for range 10 {
				s.send(100, "good", "a")
				time.Sleep(20 * time.Second)
			}
			s.down.Store(false)
			for back := time.Now(); s.count(fsm.EventProcessed) < 50; time.Sleep(250 * time.Millisecond) {
				if time.Since(back) > breakerCooldown+AttemptTimeout {
					t.Fatal("the drain does not begin")
				}
			}
			s.mu.Lock()
			clear(s.reads)
			s.mu.Unlock()
			s.delivered(AttemptTimeout + 10*time.Second) // one that hangs still, and its retry
			s.stop()
			if n := s.reads[s.source.ID]; n > 1_000/10 {
				t.Errorf("the queue was read %d times for 1,000 events, want at most 100", n)
			}
		})
	}
}
