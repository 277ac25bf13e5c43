package fsm

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"
)

// TestRulesOfLevel6 applies a long history at level 6. Release 9b7e554 ran this file and wrote the golden hashes. They include the
// commands, so a changed generator or helper fails the test, too. Each round begins with what the earlier levels have left.
func TestRulesOfLevel6(t *testing.T) {
	t.Parallel()
	const rounds, steps = 30, 600
	parts := []string{"commands", "digest", "results beyond the digest", "snapshots"}
	var got []byte
	effective := make(map[CommandType]bool)
	for round := range uint64(rounds) {
		random := rand.NewPCG(round, 6)
		pick := func(n int) int { return int(random.Uint64() % uint64(n)) }
		j := connectedJournal(t, Plan{})
		sent, results, snapshots := xxhash.New(), xxhash.New(), xxhash.New()
		for step := 1; step <= steps; step++ {
			pauseMs := []int64{0, 1, 1_000, 20_000}[pick(4)]
			if pick(50) == 0 {
				pauseMs = []int64{600_000, 3_600_000, dayMs, 3 * dayMs, 7 * dayMs}[pick(5)]
			}
			cmd := level6Command(j, pick)
			r := j.apply(j.m.ClockMs()+pauseMs, cmd)
			fmt.Fprintf(sent, "%d %s", pauseMs, Encode(cmd))
			fmt.Fprintf(results, "%d %d %d %t %d\n", r.State, r.Attempt, r.EarlierAttemptMs, r.SoleOwner, r.Gone)
			if step%100 == 0 { // the last snapshot alone would miss what has expired or was deleted
				fmt.Fprintln(snapshots, hashOfSections(sectionsOf(t, j.m)))
			}
			if RequiredLevel(cmd) == Level6 && hadEffect(cmd, &r) {
				effective[Bare(cmd).commandType()] = true
			}
		}
		for _, hash := range []uint64{sent.Sum64(), j.m.Digest(), results.Sum64(), snapshots.Sum64()} {
			got = binary.LittleEndian.AppendUint64(got, hash)
		}
	}
	want := golden(t, "history_v6", got)
	if len(got) != len(want) {
		t.Fatalf("the history has %d bytes of hashes, want %d", len(got), len(want))
	}
	for i := range rounds * len(parts) {
		if g, w := got[8*i:][:8], want[8*i:][:8]; !bytes.Equal(g, w) {
			t.Fatalf("round %d: the hash of the %s is %x, want %x; a rule, a format or the generator has changed",
				i/len(parts), parts[i%len(parts)], g, w)
		}
	}
	for _, g := range goldenCommands {
		if RequiredLevel(g.cmd) == Level6 && !effective[Bare(g.cmd).commandType()] {
			t.Errorf("no %T of level 6 has an effect in the history", Bare(g.cmd))
		}
	}
}

func hadEffect(cmd Command, r *Result) bool {
	if _, isStep := cmd.(DeletionStep); isStep || r.Outcome == EventsChanged {
		return r.Count > 0
	}
	return slices.Contains([]Outcome{OK, Renewed, Deleted, TenantCreated, EventAccepted}, r.Outcome)
}

// level6Command draws the next command. It and the functions that it calls must never change.
func level6Command(j *journal, pick func(int) int) Command {
	if d := j.m.Directory(); !d.HasLevel(Level6) {
		if d.HasLevel(Level5) && pick(30) == 0 {
			return toLevel6
		}
		return level5Command(j, pick)
	}
	switch kind := pick(20); {
	case kind < 3:
		return level6RecordCommand(j, pick)
	case kind < 5:
		return level6TenantCommand(j, pick)
	case kind < 6:
		return level6SourceCommand(j, pick)
	case kind < 13:
		return level6EventCommand(j, pick)
	default:
		return level5Command(j, pick)
	}
}

func level6RecordCommand(j *journal, pick func(int) int) Command {
	id, token := recordID(fmt.Sprint(pick(2))), tok(byte(pick(2)))
	switch kind := pick(12); {
	case kind < 5:
		return Claim{ID: id, Owner: fmt.Sprint(pick(2)), Token: token, LeaseMs: 10_000, TTLMs: dayMs}
	case kind < 7:
		return Renew{ID: id, Token: token, KeepLease: true, NewAttempt: true}
	case kind == 7:
		return Audited{goldenBy, Complete{ID: id, Token: token, Status: 200, Headers: emptyHeaders, Body: []byte("6"), TTLMs: dayMs}}
	case kind == 8:
		return Audited{goldenBy, Delete{ID: id}}
	case kind == 9:
		return Audited{goldenBy, DeleteRecords{Tenant: 1, Scope: id.Scope, Prefix: []string{"", "1"}[pick(2)]}}
	default:
		return level6DeletionStep(j, pick)
	}
}

// level6DeletionStep names its items itself, because the leader's search is no rule and may change.
func level6DeletionStep(j *journal, pick func(int) int) Command {
	c := DeletionStep{Deletion: 1, Epoch: j.m.Epoch() + uint64(pick(10)/9), Last: pick(2) == 0, KeptLocks: int64(pick(2))}
	if running := j.m.RunningDeletions(); len(running) > 0 {
		c.Deletion = running[pick(len(running))]
	}
	for key := range 6 {
		if id := recordID(fmt.Sprint(key)); c.Last || pick(2) == 0 {
			c.Records = append(c.Records, RecordPosition{id.Scope, id.Key})
		}
	}
	for back := range min(j.m.acceptedEvents, uint64(pick(3))*100) {
		c.Events = append(c.Events, j.m.acceptedEvents-back)
	}
	return c
}

// level6TenantCommand creates, fills and deletes further tenants. The first tenant stays, because the other commands need it.
func level6TenantCommand(j *journal, pick func(int) int) Command {
	d, newest := j.m.Directory(), TenantID(1)
	for d.Tenant(newest+1) != nil {
		newest++
	}
	id := recordID(fmt.Sprint(pick(6)))
	id.Tenant = newest
	switch kind := pick(10); {
	case kind < 2:
		return Audited{goldenBy, UpdateTenant{Tenant: 1, SetPayloadPolicy: true, PayloadPolicy: PayloadReplayWindow,
			SetHashAuditKeys: true, HashAuditKeys: pick(2) == 0}}
	case newest == 1 || d.IsDeleted(newest) && kind < 6:
		c := CreateTenant{PublicID: fmt.Sprint("ten_", newest+1), Slug: fmt.Sprint("guest", pick(2))}
		if pick(2) == 0 {
			c.SetPayloadPolicy, c.PayloadPolicy = true, PayloadPolicy(pick(4))
		}
		return Audited{goldenBy, c}
	case kind == 2 || d.Tenant(newest).Suspended && kind < 7:
		return Audited{goldenBy, DeleteTenant{newest}}
	case kind == 3:
		return Audited{goldenBy, UpdateTenant{Tenant: newest, SetSuspended: true, Suspended: true}}
	case kind == 4 || kind == 7:
		return Claim{ID: id, Owner: "guest", Token: tok(1), LeaseMs: 60_000, TTLMs: dayMs}
	case kind == 8:
		return Audited{goldenBy, Complete{ID: id, Status: 200, Headers: emptyHeaders, Body: []byte("6"), TTLMs: dayMs}}
	case len(d.Sources(newest)) == 0:
		s := aSource()
		s.Tenant, s.PublicID = newest, fmt.Sprint("src_guest", newest)
		return Audited{goldenBy, PutSource{Source: s}}
	default:
		c := anEvent(id.Key)
		c.Tenant, c.Source = newest, d.Sources(newest)[0].ID
		return c
	}
}

func level6SourceCommand(j *journal, pick func(int) int) Command {
	s := aSource()
	switch pick(4) {
	case 0:
		s.PublicID, s.Provider = "src_warnings", OwnProvider
	case 1:
		s.Parent, s.Destination, s.PublicID = s.PublicID, "d1", "dst_defaultd1"
	default:
		s.Dedupe, s.OrderBy = Dedupe(pick(5)), []string{"", "/customer"}[pick(2)]
	}
	if id := pick(3); id > 0 && s.Provider != OwnProvider {
		s.Filter = Filter{ID: FilterID(id), Fields: []FieldFilter{{Pointer: "/plan", Values: []string{fmt.Sprint(id, "*")}}}}
	}
	c := PutSource{Source: s}
	if old := j.m.Directory().Source(1, s.PublicID); old != nil {
		c.IfRevision = old.Revision
	}
	return Audited{goldenBy, c}
}

func level6EventCommand(j *journal, pick func(int) int) Command {
	e := eventBySeq(j.m, j.m.acceptedEvents-uint64(pick(8)))
	switch kind := pick(14); {
	case kind < 7 || e == nil:
		c := typed(fmt.Sprint(pick(8)), []string{"invoice.paid", "order.sent", "unwanted"}[pick(3)], uint64(1+pick(4)))
		c.Distinction, c.BodyHash[0] = []string{"", "0f", "0f.aa", "0f.bb", "1e.aa.cc"}[pick(5)], byte(pick(2))
		c.Repeats, c.Refused = Repeats(pick(3)), [][]FilterID{nil, {1}, {1, 2}}[pick(3)]
		if pick(3) == 0 {
			c.Routing.FineType, c.Routing.OrderKey = "invoice.fine", 77
		}
		if pick(5) == 0 {
			c.Former = FormerID{ID: fmt.Sprint(pick(8)), Distinction: []string{"", "0f"}[pick(2)]}
		}
		return c
	case kind == 7:
		return Audited{goldenBy, ForgetEvent{Tenant: 1, Event: e.ID}}
	case kind == 8:
		return Audited{goldenBy, EraseEvents{Tenant: 1, Events: []EventID{e.ID}}}
	case kind == 9:
		return Audited{goldenBy, ReplayEvents{Tenant: 1, Events: []EventID{e.ID}, Nonce: fmt.Sprint(pick(9)),
			Refused: map[EventID][]FilterID{e.ID: {FilterID(1 + pick(2))}}}}
	case kind < 12:
		return Audited{goldenBy, ReplayTo{Tenant: 1, Destination: SourceID(1 + pick(5)), Events: []EventID{e.ID},
			PayloadBytes: int64(pick(4)) * 500, Nonce: fmt.Sprint(pick(9))}}
	default:
		return report(j, e.ID.Seq, DeliveryResult(1+pick(4)))
	}
}

// TestLimitsOfLevel6 pins the limits that decide a result, but that the history is too small to reach.
func TestLimitsOfLevel6(t *testing.T) {
	t.Parallel()
	got := fmt.Appendln(nil, MaxDeletions, MaxDeletionsOfTenant, maxEndedDeletions, MaxStepItems, MaxEventsPerReplayTo, MaxReplayToBytes,
		MaxFilterFields, MaxFilterValues, MaxFilterValueBytes, MaxPointerBytes, maxWarningsBeyondLimits, maxEvictedPerEvent)
	if want := golden(t, "limits_v6", got); !bytes.Equal(got, want) {
		t.Errorf("the limits are\n%swant\n%s", got, want)
	}
}
