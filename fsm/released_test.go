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

func TestOutcomeNumbers(t *testing.T) {
	t.Parallel()
	for i, o := range []Outcome{
		OK, Granted, InProgress, Cached, Stored, Renewed, Deleted, LockLost, AlreadyCompleted, FingerprintMismatch,
		UsageLimitExceeded, TenantCreated, KeyCreated, NotFound, Conflict, LimitReached, TenantSuspended, EventAccepted,
		EventDuplicate, StorageFull, EventsChanged, AttemptNoted, StoredBytesExceeded, AuditBytesExceeded,
	} {
		if int(o) != i+1 {
			t.Errorf("the outcome that releases hash as %d is now %d", i+1, o)
		}
	}
}

// TestRulesOfLevel1 applies a long history at level 1. Release 55f02ef ran this file and wrote the golden digests and
// snapshot hashes. A failure means that a rule or a stored form changed without asking the level.
func TestRulesOfLevel1(t *testing.T) { wantReleasedHistory(t, "history_v1", 19, level1Command) }

// TestRulesOfLevel5 is the same for level 5 and release 50d1910. Some rounds begin with what level 1 has left.
func TestRulesOfLevel5(t *testing.T) { wantReleasedHistory(t, "history_v5", 20, level5Command) }

func wantReleasedHistory(t *testing.T, name string, minOutcomes int, next func(*journal, func(int) int) Command) {
	t.Parallel()
	const rounds, steps, bytesPerRound = 40, 500, 16
	var got []byte
	outcomes := make(map[Outcome]bool)
	for round := range uint64(rounds) {
		random := rand.NewPCG(round, 1)
		pick := func(n int) int { return int(random.Uint64() % uint64(n)) }
		j := connectedJournal(t, Plan{})
		for range steps {
			pauseMs := []int64{0, 1, 1_000, 20_000}[pick(4)]
			if pick(100) == 0 {
				pauseMs = 9 * dayMs
			}
			outcomes[j.apply(j.m.ClockMs()+pauseMs, next(j, pick)).Outcome] = true
		}
		got = binary.LittleEndian.AppendUint64(got, j.m.Digest())
		got = binary.LittleEndian.AppendUint64(got, hashOfSections(sectionsOf(t, j.m)))
	}
	want := golden(t, name, got)
	for at := 0; at < len(got); at += bytesPerRound {
		if g, w := got[at:at+bytesPerRound], want[at:at+bytesPerRound]; !bytes.Equal(g, w) {
			t.Fatalf("round %d: digest %x and snapshot %x, want %x and %x", at/bytesPerRound, g[:8], g[8:], w[:8], w[8:])
		}
	}
	if len(outcomes) < minOutcomes {
		t.Errorf("the history reaches only the outcomes %v", outcomes)
	}
}

// hashOfSections ignores the order of records, which is no part of the format for locks and results.
func hashOfSections(all []rawSection) uint64 {
	var b []byte
	for _, s := range all {
		slices.SortFunc(s.records, bytes.Compare)
		b = fmt.Appendf(b, "%d %d %x\n", s.id, s.version, s.records)
	}
	return xxhash.Sum64(b)
}

// level1Command draws the next command. It must never change.
func level1Command(j *journal, pick func(int) int) Command {
	id, token := recordID(fmt.Sprint(pick(6))), tok(byte(pick(2)))
	e := eventBySeq(j.m, j.m.acceptedEvents-uint64(pick(5)))
	switch kind := pick(20); {
	case kind < 4:
		return Claim{ID: id, Owner: fmt.Sprint(pick(2)), Token: token, LeaseMs: []int64{1_000, 60_000, NeverMs}[pick(3)],
			TTLMs: 300_000, Fingerprint: []string{"", "a", "b"}[pick(3)]}
	case kind < 6:
		return Complete{ID: id, Token: []Token{token, {}}[pick(2)], Status: 200, Headers: emptyHeaders,
			Body: fmt.Append(nil, pick(2)), TTLMs: 100_000, InheritTTL: pick(2) == 0}
	case kind < 8:
		return []Command{Renew{ID: id, Token: token, LeaseMs: 5_000}, Release{ID: id, Token: token}, Delete{ID: id}}[pick(3)]
	case kind == 8:
		return []Command{StartTerm{GraceMs: 1_500}, SetWallOffset{OffsetMs: int64(pick(3)) * 3_600_000},
			UpdateTenant{Tenant: 1, SetSuspended: true, Suspended: pick(6) == 0, SetPayloadPolicy: true,
				PayloadPolicy: PayloadPolicy(pick(3))}}[pick(3)]
	case kind == 9:
		return PutPlan{Plan{Name: "p", MonthlyClaims: int64(pick(3)) * 20, MonthlyEvents: int64(pick(3)) * 20,
			HoldEvents: pick(2) == 0, MaxStoredBytes: int64(pick(3)) * 10_000, PayloadRetentionMs: int64(pick(2)) * 100_000,
			EventRetentionMs: int64(pick(2)) * dayMs}}
	case kind == 10:
		s := aSource()
		s.Disabled = pick(5) == 0
		if pick(4) == 0 {
			s.CallbackURL = ""
		}
		return PutSource{Source: s, IfRevision: j.m.Directory().SourceByID(1).Revision}
	case kind < 15 || e == nil:
		c := anEvent(fmt.Sprint(pick(60)))
		c.Nonce, c.BodyHash[0], c.Synthetic, c.OccurredAtMs = uint64(1+pick(4)), byte(pick(2)), pick(9) == 0, int64(pick(9))
		return c
	case kind == 15:
		return ReplayEvents{Tenant: 1, Events: []EventID{e.ID}, Nonce: fmt.Sprint(pick(9))}
	case kind == 16:
		return []Command{IgnoreEvents{Tenant: 1, Events: []EventID{e.ID}}, DeletePlan{Name: "none"}}[pick(2)]
	default:
		c := report(j, e.ID.Seq, DeliveryResult(1+pick(4)))
		c.Attempt.Error, c.SetPayload = []string{"", "refused"}[pick(2)], pick(2) == 0
		return c
	}
}

// level5Command draws the next command. It must never change.
func level5Command(j *journal, pick func(int) int) Command {
	d := j.m.Directory()
	if !d.HasLevel(Level5) {
		if pick(20) == 0 {
			return toLevel5
		}
		return level1Command(j, pick)
	}
	source := aSource()
	if pick(3) == 0 {
		source.PublicID, source.Name = "src_2", "second"
	}
	switch kind := pick(32); {
	case kind == 0:
		return Audited{goldenBy, PutPlan{Plan{Name: "p", MaxEvents: int64(pick(3)) * 9, MaxEventBytes: int64(pick(3)) * 8_000,
			MaxStoredBytes: int64(pick(3)) * 15_000, MonthlyEvents: int64(pick(2)) * 60, HoldEvents: pick(2) == 0}}}
	case kind < 4:
		further := pick(3) > 0
		if further {
			source.Parent, source.Destination = source.PublicID, fmt.Sprint("d", pick(2))
			source.PublicID = "dst_" + source.Name + source.Destination
		}
		source.EventTypes = [][]string{nil, {"invoice.*"}, {"*.paid", "order.sent"}}[pick(3)]
		source.Disabled, source.TimeoutMs = pick(6) == 0, int64(pick(2))*5_000
		if pick(2) == 0 {
			source.Headers, source.HeaderNames = []byte("sealed"), []string{"X-Api-Key"}
		}
		c := PutSource{Source: source, AllDestinations: !further && pick(2) == 0}
		if old := d.Source(1, source.PublicID); old != nil {
			c.IfRevision = old.Revision
		}
		return Audited{goldenBy, c}
	case kind == 4:
		return Audited{goldenBy, DeleteSource{Tenant: 1, PublicID: []string{"src_2", "dst_secondd0", "dst_defaultd1"}[pick(3)]}}
	case kind == 5:
		now := d.WallMs(j.m.ClockMs())
		return Audited{goldenBy, PutSession{Session{Tenant: 1, ID: fmt.Sprint("lnk_", pick(4)), Name: "anna", Scopes: ScopeEventsRead,
			State: []SessionState{LinkMade, LinkUsed, LinkRevoked, SignedOut}[pick(4)], MadeAtMs: now, EndsAtMs: now + 300_000}}}
	case kind == 6:
		return RecordUsage{Counts: []TenantCount{{Tenant: 1, Meter: []Meter{MeterReplays, MeterConflicts}[pick(2)], Count: 3}}}
	case kind == 7:
		return Complete{ID: recordID(fmt.Sprint(pick(6))), Status: 200, Headers: emptyHeaders, Body: []byte("1"), TTLMs: 100_000,
			IfState: new(StateLapsed)}
	case kind < 14:
		c := typed(fmt.Sprint(pick(60)), []string{"invoice.paid", "order.sent", "unwanted"}[pick(3)], uint64(1+pick(4)))
		c.Distinction, c.BodyHash[0] = []string{"", "", "0f", "1e"}[pick(4)], byte(pick(2))
		c.Payload = bytes.Repeat([]byte("sealed"), 1+pick(3)*100)
		if s := d.Source(1, source.PublicID); s != nil {
			c.Source = s.ID
		}
		return c
	default:
		return level1Command(j, pick)
	}
}
