package fsm

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"pgregory.net/rapid"

	"github.com/syllecta/syllecta/test/testcluster"
)

func (j *journal) wantStored(what string, want int64) {
	j.tb.Helper()
	if got := j.m.StoredBytes(1); got != want {
		j.tb.Errorf("%s: %d bytes stored, want %d", what, got, want)
	}
}

// TestStoredBytes: a record counts until the end of the hour in which it expires, or until it is deleted.
func TestStoredBytes(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	store := func(key, body string, ttl int64) {
		c := completeWith(Token{}, body)
		c.ID, c.Headers, c.TTLMs, c.InheritTTL = recordID(key), []byte("{}"), ttl, false
		if r := j.apply(noon2026, c); r.Outcome != Stored {
			t.Fatalf("saving %s: %+v, want Stored", key, r)
		}
	}
	own := int64(len("orders") + 1 + len("{}"))
	store("a", "123", ttlMs)
	j.wantStored("one", own+3)
	store("b", "12345", hourMs/2)
	j.wantStored("two", 2*own+8)
	store("a", "123", ttlMs) // a retry
	j.wantStored("one again", 2*own+8)
	j.advance(noon2026 + hourMs/2)
	j.wantStored("expired in this hour", 2*own+8)
	j.advance(noon2026 + hourMs)
	j.wantStored("the hour is over", own+3)
	j.apply(0, Delete{ID: recordID("a")})
	j.wantStored("deleted", 0)
	j.apply(0, Delete{ID: recordID("a")})
	j.wantStored("deleted again", 0)
}

// TestStoredBytesLimit: above the plan's limit a tenant gets no new locks, records or events. Everything else works.
func TestStoredBytesLimit(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{MaxStoredBytes: 1_000})
	j.apply(noon2026, claimBy("a", tok(1)))
	c := completeWith(tok(1), string(make([]byte, 2_000)))
	if r := j.apply(noon2026, c); r.Outcome != Stored {
		t.Errorf("a result beyond the limit: %+v, want Stored", r)
	}
	more := claimBy("a", tok(2))
	more.ID.Key = "other"
	if r := j.apply(noon2026, more); r.Outcome != StoredBytesExceeded || r.Limit != 1_000 {
		t.Errorf("a claim: %+v, want StoredBytesExceeded with Limit 1000", r)
	}
	if r := j.apply(noon2026, claimBy("b", tok(2))); r.Outcome != Cached {
		t.Errorf("a replay: %+v, want Cached", r)
	}
	if r := j.apply(noon2026, anEvent("x")); r.Outcome != StoredBytesExceeded || r.Limit != 1_000 {
		t.Errorf("an event: %+v, want StoredBytesExceeded with Limit 1000", r)
	}
	if u := j.m.UsageDays(1, 0, DayOf(MaxTimestampMs))[0]; u.Count(MeterRejected) != 2 {
		t.Errorf("counted as %v, want 2 rejections", u)
	}
	j.apply(noon2026, Delete{ID: recordID("k")})
	if r := j.apply(noon2026, more); r.Outcome != Granted {
		t.Errorf("after a deletion: %+v, want Granted", r)
	}
}

// TestLocksFillThePlan: one lock reaches the limit, and its holder can still do everything.
func TestLocksFillThePlan(t *testing.T) {
	t.Parallel()
	const size = int64(128 + len("orders"+"k"+"a"+"value"))
	id := recordID("k")
	claim := Claim{ID: id, Owner: "a", Token: tok(1), TTLMs: 1, Fingerprint: "value"}
	more := claim
	more.ID.Key = "other"
	j := connectedJournal(t, Plan{MaxStoredBytes: size})
	for _, s := range []struct {
		what    string
		hour    int64
		cmd     Command
		outcome Outcome
		bytes   int64
	}{
		{"a lock without an end", 0, claim, Granted, size},
		{"another, years later", 50_000, more, StoredBytesExceeded, size},
		{"the holder's claim again", 50_000, claim, Granted, size},
		{"a lease", 50_000, Renew{ID: id, Token: tok(1), LeaseMs: leaseMs}, Renewed, size},
		{"grace into the next hour", 50_000, StartTerm{GraceMs: hourMs}, OK, size},
		{"in that hour", 50_001, more, StoredBytesExceeded, size},
		{"after that hour", 50_002, claim, Granted, size},
		{"released", 50_002, Release{id, tok(1)}, OK, 0},
		{"after the release", 50_002, claim, Granted, size},
		{"deleted", 50_002, Delete{ID: id}, Deleted, 0},
		{"after the deletion", 50_002, claim, Granted, size},
		{"completed", 50_002, Complete{ID: id, Token: tok(1), Status: 200, Headers: emptyHeaders, Body: []byte("1"), TTLMs: 1}, Stored,
			int64(len("orders" + "k" + "value" + "{}" + "1"))},
	} {
		if r := j.apply(noon2026+s.hour*hourMs, s.cmd); r.Outcome != s.outcome {
			t.Errorf("%s: %+v, want outcome %d", s.what, r, s.outcome)
		}
		j.wantStored(s.what, s.bytes)
	}
}

// Stored bytes are the sum of what was stored and is not over, whatever snapshots are taken and restored meanwhile.
func TestStoredBytesProperty(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		var s storedBytes
		want := make(map[int64]int64)
		now := int64(noon2026)
		var captured []tenantBytes
		var before string
		for range rapid.IntRange(1, 80).Draw(rt, "steps") {
			switch rapid.IntRange(0, 4).Draw(rt, "step") {
			case 0:
				captured = s.capture()
				before = fmt.Sprint(captured)
			case 1:
				now += rapid.SampledFrom([]int64{1, hourMs / 2, 3 * hourMs}).Draw(rt, "later")
			default:
				expires := now + int64(rapid.IntRange(1, 6).Draw(rt, "life"))*hourMs/2
				bytes := int64(rapid.IntRange(-50, 100).Draw(rt, "bytes"))
				s.add(2, expires, bytes, now)
				if want[hourOf(expires)] += bytes; want[hourOf(expires)] < 0 {
					want[hourOf(expires)] = 0
				}
			}
			sum := int64(0)
			for hour, bytes := range want {
				if hour >= hourOf(now) {
					sum += bytes
				}
			}
			if got := s.of(2, now); got != sum {
				rt.Fatalf("%d bytes, want %d", got, sum)
			}
			if captured != nil && fmt.Sprint(captured) != before {
				rt.Fatalf("a snapshot has changed to %v, want %s", captured, before)
			}
		}
	})
}

// TestStoredBytesDependOnCommands gives the commands of a random history to a second machine, which reaps at other times
// and is restored, rebased and recovered in between. Both must count what the model counts.
func TestStoredBytesDependOnCommands(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	rng := rand.New(rand.NewPCG(19, 1))
	tr, twin := newTrial(0), newTrial(0).m
	twin.control(Init{ClusterID: "clu_twin", KeyHashSecret: [32]byte{1}})
	do := func(s step) {
		if err := tr.do(s); err != nil {
			t.Fatal(err)
		}
		twin.clockMs = tr.m.clockMs
		if frame := Encode(s.cmd); isAboutRecord(frame) { // Unlike Apply, these calls reap nothing.
			commands[frame[0]].apply(twin, payloadOf(frame), new(Result))
		} else {
			twin.control(s.cmd)
		}
		twin.sweepEvents(maxSweptPerEntry)
	}
	do(step{cmd: PutPlan{Plan{Name: "small", MaxStoredBytes: 400}}})
	do(step{cmd: UpdateTenant{Tenant: 1, SetPlan: true, Plan: "small"}})
	for i := range 4_000 {
		switch s := tr.next(rng.IntN); s.cmd.(type) {
		case Claim, Renew, Release, Complete, Delete, StartTerm:
			do(s)
		}
		switch rng.IntN(200) {
		case 0:
			twin = mustRestore(t, written(t, twin.Snapshot()))
		case 1:
			file, _, err := rebased(written(t, twin.Snapshot()), testIdentity(), 1, 1)
			if err != nil {
				t.Fatal(err)
			}
			twin = mustRestore(t, file)
		case 2:
			if !twin.Recover(Recovery{ClusterID: fmt.Sprint("clu_", i), Epoch: twin.epoch + 1}) {
				t.Fatal("not recovered")
			}
		case 3:
			twin.reap(1)
		}
		for tenant := range TenantID(3) {
			if got, want := twin.StoredBytes(tenant), tr.model.storedBytes(tenant); got != want {
				t.Fatalf("step %d: tenant %d stores %d bytes, want %d", i, tenant, got, want)
			}
		}
	}
	if tr.outcomes[StoredBytesExceeded] == 0 {
		t.Error("the history never reached the limit")
	}
}
