package fsm

import "testing"

// TestWallClocksEndNothing: wall clocks change only the dates that are shown. Records, locks and events last as long as
// before.
func TestWallClocksEndNothing(t *testing.T) {
	t.Parallel()
	for _, offset := range []int64{40 * dayMs, -40 * dayMs, MaxTimestampMs, -MaxTimestampMs} {
		j := connectedJournal(t, Plan{})
		j.apply(0, claimBy("a", tok(1)))
		stored := j.apply(0, completeWith(tok(1), `1`))
		held := claimBy("a", tok(2))
		held.ID = recordID("held")
		j.apply(0, held)
		event := j.apply(0, anEvent("1")).Event
		for i, to := range []int64{offset, 0, offset} {
			j.apply(0, SetWallOffset{to})
			j.advance(j.m.ClockMs() + leaseMs/4)
			if i == 0 {
				j.apply(0, IgnoreEvents{Tenant: 1, Events: []EventID{event.ID}}) // from here on it may be dropped
			}
			v := j.m.View(recordID("k"))
			if want := min(max(stored.ExpiresAtMs+to, 0), maxInstantMs); v.State != StateCompleted || v.ExpiresAtMs != want {
				t.Errorf("offset %d: the record is %v until %d, want until %d", to, v.State, v.ExpiresAtMs, want)
			}
			if v := j.m.View(held.ID); v.State != StateLocked {
				t.Errorf("offset %d: the lock is %v", to, v.State)
			}
			if j.m.events.get(1, event.ID) == nil {
				t.Errorf("offset %d: the event is gone", to)
			}
			j.m = mustRestore(t, written(t, j.m.Snapshot()))
		}
		j.advance(noon2026 + 2*ttlMs)
		if v := j.m.View(recordID("k")); v.State != StateAbsent {
			t.Errorf("offset %d: the record is still %v", offset, v.State)
		}
	}
}

// TestRevokedBeforeTime: a key that is revoked while wall clocks show 1970 is revoked all the same.
func TestRevokedBeforeTime(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	j.apply(noon2026, CreateKey{Tenant: 1, PublicID: "key_z", Hash: [32]byte{9}})
	j.apply(noon2026, SetWallOffset{-MaxTimestampMs})
	j.apply(noon2026, RevokeKey{Tenant: 1, PublicID: "key_z"})
	if k := j.m.Directory().key(1, "key_z"); k.Good(0) {
		t.Errorf("still good: %+v", k)
	}
}
