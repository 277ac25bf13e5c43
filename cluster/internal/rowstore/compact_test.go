package rowstore

import (
	"errors"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"

	"github.com/syllecta/syllecta/fsm/store"
)

// The test holds the scheduler's turn, as a running compaction does. So Pebble has picked the request when its caller gives up.
func TestGivingUpOnACompactionDoesNotPanic(t *testing.T) {
	t.Parallel()
	for _, closes := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const rows = 100
			s, half := newSmallDisk(t).open(), func(i int) bool { return i%2 == 0 }
			fill(s.DB, store.KindPayload, 0, rows)
			s.compactAll()
			before, _ := s.used()
			if synctest.Wait(); !s.compactions.take() {
				t.Fatal("a compaction runs")
			}
			s.remove(store.KindPayload, rows, half)
			scrubbed := make(chan error)
			go func() { scrubbed <- s.Scrub(t.Context(), ample) }()
			synctest.Wait()
			_, release := s.Freeze() // keeps Pebble open
			want := errScrubSpace
			if closes {
				want, _ = ErrClosed, s.Close()
			} else {
				s.compactionEnded(pebble.CompactionInfo{Err: errNoSpace})
			}
			if err := <-scrubbed; !errors.Is(err, want) {
				t.Errorf("the scrub ends with %v, want %v", err, want)
			}
			synctest.Wait()
			if !closes {
				release()
			}
			s.compactions.Done()
			s.compactions.resume()
			if closes {
				release()
				<-s.Closed()
				return
			}
			s.want(store.KindPayload, rows, half, before*3/4)
		})
	}
}

func TestCheckpointWaitsForRoomToFlush(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSmallDisk(t).open()
		fill(s.DB, store.KindPayload, 0, 10)
		s.size.Store(1000)
		s.options.FreeSpace = func() {}
		if err := s.Checkpoint("copy"); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("without room: %v", err)
		}
		s.options.FreeSpace = func() { s.size.Store(1 << 30) }
		checkpoint(t, s.DB, "copy")
	})
}
