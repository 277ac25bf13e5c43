package main

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSurgeKeepsItsRateAlthoughJobsAreSlow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		got := offerSurge(t.Context(), 10, func(i int) (ran bool, err error) {
			time.Sleep(20 * time.Second)
			switch i % 10 {
			case 0:
				return true, errNotSaved
			case 1, 2:
				return false, errNotSaved
			default:
				return true, nil
			}
		})
		if got.perSecond() != 7 {
			t.Errorf("successful jobs per second: got %v, want 7", got.perSecond())
		}
		if got.rejected != 120 {
			t.Errorf("rejected jobs: got %d, want 120", got.rejected)
		}
		if len(got.doubtful) != 60 {
			t.Errorf("jobs that ran and failed: got %d, want 60", len(got.doubtful))
		}
	})
}
