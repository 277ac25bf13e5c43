package clienttest_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/client/clienttest"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestWaitingClaimsMeetABlockInOrderOfArrival(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, clock := clienttest.New(t)
		assert.MustGet(c.ClaimRecord(t.Context(), types.Claim{Scope: "s", Key: "k", AtMostOnce: true}))

		reconciles := []bool{false, false, true, true, false}
		got := make([]string, len(reconciles))
		for i, reconcile := range reconciles {
			go func() {
				result, err := c.ClaimRecord(t.Context(), types.Claim{Scope: "s", Key: "k", Reconcile: reconcile, WaitMs: 10_000})
				switch {
				case err != nil:
					got[i] = client.CodeOf(err)
				case result.Locked:
					got[i] = "locked"
				default:
					got[i] = "busy"
				}
			}()
			synctest.Wait()
		}
		clock.Advance(time.Minute)
		time.Sleep(time.Minute)
		synctest.Wait()
		assert.Equal(t, "responses", fmt.Sprint(got), "[key_blocked key_blocked locked busy busy]")
	})
}
