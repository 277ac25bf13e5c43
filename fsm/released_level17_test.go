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

// TestRulesOfLevel17 applies a long history at level 17. Release 37c56f1 ran this file and wrote the golden hashes. They include the
// commands, so a changed generator or helper fails the test, too. Each round begins with what the earlier levels have left.
func TestRulesOfLevel17(t *testing.T) {
	t.Parallel()
	const rounds = 16
	parts := []string{"commands", "digest", "results beyond the digest", "snapshots"}
	var got []byte
	met := make(map[string]int)
	for round := range uint64(rounds) {
		for _, hash := range level17History(t, round, met) {
			got = binary.LittleEndian.AppendUint64(got, hash)
		}
	}
	want := golden(t, "history_v17", got)
	if len(got) != len(want) {
		t.Fatalf("the history has %d bytes of hashes, want %d", len(got), len(want))
	}
	for i := range rounds * len(parts) {
		gotHash := got[8*i:][:8]
		wantHash := want[8*i:][:8]
		if !bytes.Equal(gotHash, wantHash) {
			t.Fatalf("round %d: the hash of the %s is %x, want %x; a rule, a format or the generator has changed",
				i/len(parts), parts[i%len(parts)], gotHash, wantHash)
		}
	}
	for rule := range level17Rules {
		if met[rule] == 0 {
			t.Errorf("the history never meets the rule %q", rule)
		}
	}
}

// level17Step is an applied command.
type level17Step struct {
	Result
	cmd     Command // without its actor
	claim   Claim   // zero for other commands
	audited bool
	tenant  *Tenant
	erased  *Event // the event that an EraseEvents names, as it was before
}

func isA[C Command](cmd Command) bool {
	_, ok := cmd.(C)
	return ok
}

// level17Rules recognize the steps that a rule of level 17 has decided.
var level17Rules = map[string]func(s *level17Step) bool{
	"a protected lock blocks a plain claim": func(s *level17Step) bool { return s.Outcome == Blocked && !s.claim.AtMostOnce },
	"an at-most-once claim is blocked":      func(s *level17Step) bool { return s.Outcome == Blocked && s.claim.AtMostOnce },
	"a reconciler takes over":               func(s *level17Step) bool { return s.claim.Reconcile && s.Attempt > 1 },
	"a result matches with a suffix": func(s *level17Step) bool {
		return s.Outcome == Cached && differ(s.claim.Fingerprint, s.Record.Fingerprint)
	},
	"a lock matches with a suffix": func(s *level17Step) bool {
		return s.Outcome == InProgress && differ(s.claim.Fingerprint, s.Fingerprint)
	},
	"too long a TTL gets no lock":  func(s *level17Step) bool { return s.Outcome == TTLRefused },
	"too long a TTL gets a result": func(s *level17Step) bool { return s.Outcome == Cached && s.claim.TTLTooLong },
	"another caller cannot save": func(s *level17Step) bool {
		c, ok := s.cmd.(Complete)
		return ok && c.Token.IsZero() && s.Outcome == LockLost
	},
	"a claim is withdrawn":      func(s *level17Step) bool { return isA[Withdraw](s.cmd) && s.Existed },
	"lapsed locks are released": func(s *level17Step) bool { return isA[ReleaseLapsed](s.cmd) && s.Count > 0 },
	"a suspended tenant's event is queued": func(s *level17Step) bool {
		return s.Outcome == EventAccepted && s.tenant.Suspended && s.Event.Status == EventQueued
	},
	"every tenant's audit keys are hashed": func(s *level17Step) bool {
		return isA[Delete](s.cmd) && s.audited && s.Existed && !s.tenant.HashAuditKeys
	},
	"a generic event has a key nonce": func(s *level17Step) bool { return s.Outcome == EventAccepted && s.Event.KeyNonce != 0 },
	"an event is erased":              func(s *level17Step) bool { return s.erased != nil && !s.erased.Erased() && s.Count > 0 },
	"an event is erased again":        func(s *level17Step) bool { return s.erased != nil && s.erased.Erased() && s.Count > 0 },
	"an erased event has a duplicate": func(s *level17Step) bool {
		return s.Outcome == EventDuplicate && s.Event != nil && s.Event.ProviderID == s.Event.erasedID()
	},
}

// differ reports whether two fingerprints would be a mismatch without the rule for suffixes.
func differ(a, b string) bool { return a != "" && b != "" && a != b }

// level17History applies one round, and returns its hashes. It counts in met how often each of level17Rules has decided a step.
func level17History(t *testing.T, round uint64, met map[string]int) []uint64 {
	const steps = 2000
	random := rand.NewPCG(round, 17)
	pick := func(n int) int { return int(random.Uint64() % uint64(n)) }
	j := connectedJournal(t, Plan{})
	sent := xxhash.New()
	results := xxhash.New()
	snapshots := xxhash.New()
	for step := 1; step <= steps; step++ {
		pauseMs := []int64{0, 1, 1_000, 5_000}[pick(4)]
		if pick(100) == 0 {
			pauseMs = []int64{280_000, 3_600_000, dayMs, 7 * dayMs}[pick(4)]
		}
		cmd := level17Command(j, pick)
		s := applyLevel17Step(j, pauseMs, cmd)
		fmt.Fprintf(sent, "%d %s", pauseMs, Encode(cmd))
		fmt.Fprintln(results, s.State, s.Attempt, s.EarlierAttemptMs, s.SoleOwner, s.EarlierDeclined, s.AtMostOnce, s.Gone)
		if step%50 == 0 { // the last snapshot alone would miss what has expired or was evicted
			fmt.Fprintln(snapshots, hashOfSections(sectionsOf(t, j.m)))
		}
		for rule, decides := range level17Rules {
			if j.m.Directory().HasLevel(Level17) && decides(s) {
				met[rule]++
			}
		}
	}
	return []uint64{sent.Sum64(), j.m.Digest(), results.Sum64(), snapshots.Sum64()}
}

func applyLevel17Step(j *journal, pauseMs int64, cmd Command) *level17Step {
	s := &level17Step{cmd: Bare(cmd), audited: isA[Audited](cmd), tenant: j.m.Directory().Tenant(1)}
	switch c := s.cmd.(type) {
	case Claim:
		s.claim = c
	case EraseEvents:
		s.erased = j.m.Event(c.Tenant, c.Events[0])
	}
	s.Result = j.apply(j.m.ClockMs()+pauseMs, cmd)
	return s
}

// level17Command draws the next command. It and the functions that it calls must never change. From level 10 on, it draws those
// commands of level 17 that the level allows, so that the new rules meet old suffixes, suspensions and erasures.
func level17Command(j *journal, pick func(int) int) Command {
	d := j.m.Directory()
	switch {
	case !d.HasLevel(Level10):
		return level10Command(j, pick)
	case !d.HasLevel(Level11):
		return toLevel11
	case !d.HasLevel(Level17) && pick(200) == 0:
		return toLevel17
	}
	var cmd Command
	switch kind := pick(40); {
	case kind < 11:
		cmd = level17Claim(pick)
	case kind < 16:
		cmd = level17LockEnding(j, pick)
	case kind == 16:
		cmd = UpdateTenant{Tenant: 1, SetSuspended: true, Suspended: pick(3) == 0, SetHashAuditKeys: true}
	case kind < 24:
		cmd = level17Event(j, pick)
	case kind < 26:
		cmd = level17Erasure(j, pick)
	}
	if cmd == nil || !d.HasLevel(RequiredLevel(cmd)) {
		return level10Command(j, pick)
	}
	return cmd
}

var level17Keys = []string{"p0", "p1", "p2"}

// level17Fingerprint may have a suffix, or something that only looks like one.
func level17Fingerprint(pick func(int) int) string {
	all := []string{"", "f", "f", "f", "g", "f#0123456789abcdef", "f#fedcba9876543210", "#0123456789abcdef", "f#0123456789ABCDEF", "f#01"}
	return all[pick(len(all))]
}

func level17Owner(pick func(int) int) string { return fmt.Sprint("o:", pick(2)) }

func level17Claim(pick func(int) int) Command {
	return Claim{
		ID:          recordID(level17Keys[pick(3)]),
		Owner:       level17Owner(pick),
		Token:       tok(byte(pick(2))),
		LeaseMs:     []int64{1_000, 30_000}[pick(2)],
		TTLMs:       300_000,
		Fingerprint: level17Fingerprint(pick),
		AtMostOnce:  pick(3) == 0,
		Reconcile:   pick(4) == 0,
		TTLTooLong:  pick(8) == 0,
	}
}

// level17LockEnding draws one of the ways in which a lock can end, or be declined.
func level17LockEnding(j *journal, pick func(int) int) Command {
	id := recordID(level17Keys[pick(3)])
	switch kind := pick(10); {
	case kind < 3:
		return Complete{
			ID: id, Token: []Token{{}, {}, tok(0)}[pick(3)], Status: 200, Headers: emptyHeaders, Body: []byte("1"), TTLMs: 30_000,
			Owner: []string{"", level17Owner(pick)}[pick(2)], Fingerprint: level17Fingerprint(pick),
		}
	case kind < 6:
		return Withdraw{ID: id, Owner: level17Owner(pick)}
	case kind == 6:
		return Renew{ID: id, Token: tok(byte(pick(2))), LeaseMs: 1_000, Declined: true}
	case kind == 7:
		return Audited{level10Actor(pick), Delete{ID: id}}
	default:
		return Audited{level10Actor(pick), level17Release(j, pick)}
	}
}

// level17Release lists all locks, also the live ones. Some of the fences and lease ends are outdated.
func level17Release(j *journal, pick func(int) int) Command {
	c := ReleaseLapsed{Tenant: 1, Scope: recordID("").Scope}
	for _, key := range level17Keys {
		held, ok := j.m.held(j.m.hasher.Key(appendStoreKey(nil, recordID(key))))
		if !ok {
			continue
		}
		leaseEndMs := j.m.Directory().DateMs(held.LeaseEndMs)
		c.Locks = append(c.Locks, ListedLock{Key: key, Fence: held.Fence - uint64(pick(4)/3), LeaseEndMs: leaseEndMs - int64(pick(4)/3)})
	}
	return c
}

// level17Event sends a webhook to the first source or to a generic one, which it creates if necessary. The ids repeat often.
func level17Event(j *journal, pick func(int) int) Command {
	generic := j.m.Directory().Source(1, "src_generic")
	if generic == nil {
		s := aSource()
		s.PublicID = "src_generic"
		s.Provider = genericProvider
		return PutSource{Source: s}
	}
	c := typed(fmt.Sprint("+", pick(30)), "invoice.paid", uint64(1+pick(1_000)))
	c.Source = []SourceID{1, generic.ID}[pick(2)]
	c.Distinction = []string{"", "", "0f", "1e"}[pick(4)]
	return withFilterVersion(j, pick, c)
}

// level17Erasure erases one of the latest events, or one that was erased before. It returns nil if there is none.
func level17Erasure(j *journal, pick func(int) int) Command {
	var candidates []EventID
	again := pick(4) == 0
	for back := range min(j.m.acceptedEvents, 30) {
		if e := eventAt(j.m.rows, 1, j.m.acceptedEvents-back); e != nil && e.Erased() == again {
			candidates = append(candidates, e.ID)
		}
	}
	if len(candidates) == 0 {
		return nil
	}
	return Audited{goldenBy, EraseEvents{Tenant: 1, Events: []EventID{candidates[pick(len(candidates))]}}}
}

// TestLimitsOfLevel17 pins the numbers, limits and rules that decide a result, but that the history is too small to reach.
func TestLimitsOfLevel17(t *testing.T) {
	t.Parallel()
	got := fmt.Appendln(nil, uint8(Blocked), uint8(TTLRefused), MaxLocksPerRelease, MaxSuspendedEventBytes)

	// A suspended tenant's events may grow by MaxSuspendedEventBytes. Those from before the suspension do not count.
	j := connectedJournal(t, Plan{})
	j.apply(0, toLevel17)
	j.send(1, 5_000)
	suspend := UpdateTenant{Tenant: 1, SetSuspended: true, Suspended: true}
	resume := UpdateTenant{Tenant: 1, SetSuspended: true}
	for _, c := range []Command{suspend, anEvent("during"), suspend, resume, suspend} {
		j.apply(0, c)
		space, limited := j.m.spaceWhileSuspended(j.m.Directory().Tenant(1))
		got = fmt.Appendln(got, space, limited)
	}

	// An API key's bulk releases may use half of the tenant's daily audit limit.
	j = connectedJournal(t, Plan{})
	j.apply(0, toLevel17)
	key := Actor{Name: "key_a", Role: TenantRole}
	var outcomes []Outcome
	for len(outcomes) < 10_000 && !slices.Contains(outcomes, AuditBytesExceeded) {
		lock := j.apply(0, Claim{ID: recordID("k"), Owner: "o:a", Token: tok(1), LeaseMs: MinLeaseMs, TTLMs: dayMs})
		listed := ListedLock{Key: "k", Fence: lock.Fence, LeaseEndMs: j.m.Directory().DateMs(lock.LeaseEndMs)}
		release := ReleaseLapsed{Tenant: 1, Scope: recordID("k").Scope, Locks: []ListedLock{listed}}
		outcomes = append(outcomes, j.apply(lock.LeaseEndMs, Audited{key, release}).Outcome)
	}
	got = fmt.Appendln(got, len(outcomes))

	// A resend replaces a dead letter that has lost its payload, and keeps its key nonce.
	j = connectedJournal(t, Plan{})
	j.apply(0, toLevel17)
	generic := aSource()
	generic.PublicID = "src_generic"
	generic.Provider = genericProvider
	event := typed("resent", "invoice.paid", 1)
	event.Source = j.apply(0, PutSource{Source: generic}).Source.ID
	first := j.apply(0, event).Event
	j.attempt(first, DeliveryFailed)
	j.m.removePayload(j.m.events.find(1, first.ID))
	event.Nonce = 2
	resent := j.apply(0, event).Event
	got = fmt.Appendln(got, resent.ID.Nonce, resent.KeyNonce)
	if want := golden(t, "limits_v17", got); !bytes.Equal(got, want) {
		t.Errorf("the limits are\n%s\nwant\n%s", got, want)
	}
}
