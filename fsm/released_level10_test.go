package fsm

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"
)

// TestRulesOfLevel10 applies a long history at level 10. Release 92dbb9e ran this file and wrote the golden hashes. They include the
// commands, so a changed generator or helper fails the test, too. Each round begins with what the earlier levels have left.
func TestRulesOfLevel10(t *testing.T) {
	t.Parallel()
	const rounds = 24
	parts := []string{"commands", "digest", "results beyond the digest", "snapshots"}
	var got []byte
	effective := make(map[CommandType]bool)
	for round := range uint64(rounds) {
		for _, hash := range level10History(t, round, effective) {
			got = binary.LittleEndian.AppendUint64(got, hash)
		}
	}
	want := golden(t, "history_v10", got)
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
	for _, g := range goldenCommands {
		if RequiredLevel(g.cmd) == Level10 && !effective[Bare(g.cmd).commandType()] {
			t.Errorf("no %T of level 10 has an effect in the history", Bare(g.cmd))
		}
	}
	if !effective[TypeReplayTo] {
		t.Error("no replay to a temporary destination has an effect in the history")
	}
}

// level10History applies one round, and returns its hashes. It notes in effective which commands of level 10 have had an effect.
func level10History(t *testing.T, round uint64, effective map[CommandType]bool) []uint64 {
	const steps = 1500
	random := rand.NewPCG(round, 10)
	pick := func(n int) int { return int(random.Uint64() % uint64(n)) }
	j := connectedJournal(t, Plan{})
	sent := xxhash.New()
	results := xxhash.New()
	snapshots := xxhash.New()
	for step := 1; step <= steps; step++ {
		pauseMs := []int64{0, 1, 1_000, 20_000}[pick(4)]
		if pick(50) == 0 {
			pauseMs = []int64{280_000, 1_800_000, 3_600_000, dayMs, 7 * dayMs}[pick(5)]
		}
		cmd := level10Command(j, pick)
		r := j.apply(j.m.ClockMs()+pauseMs, cmd)
		fmt.Fprintf(sent, "%d %s", pauseMs, Encode(cmd))
		fmt.Fprintln(results, r.State, r.Attempt, r.EarlierAttemptMs, r.SoleOwner, r.EarlierDeclined, r.Gone)
		if step%50 == 0 { // the last snapshot alone would miss what has expired or was evicted
			fmt.Fprintln(snapshots, hashOfSections(sectionsOf(t, j.m)))
		}
		changedSomething := r.Outcome == KeyCreated || hadEffect(cmd, &r)
		if changedSomething && usesLevel10(j.m.Directory(), cmd) {
			effective[Bare(cmd).commandType()] = true
		}
	}
	return []uint64{sent.Sum64(), j.m.Digest(), results.Sum64(), snapshots.Sum64()}
}

// usesLevel10 also knows the replay to a temporary destination, which is an older command with a new rule.
func usesLevel10(d *Directory, cmd Command) bool {
	replay, ok := Bare(cmd).(ReplayTo)
	if !ok {
		return RequiredLevel(cmd) == Level10
	}
	to := d.SourceByID(replay.Destination)
	return d.HasLevel(Level10) && to != nil && to.Temporary()
}

// level10Command draws the next command. It and the functions that it calls must never change.
func level10Command(j *journal, pick func(int) int) Command {
	if d := j.m.Directory(); !d.HasLevel(Level10) {
		if d.HasLevel(Level9) && pick(60) == 0 {
			return toLevel10
		}
		return level9Command(j, pick)
	}
	switch kind := pick(40); {
	case kind < 3:
		return Audited{level10Actor(pick), level10Destination(j, pick)}
	case kind < 5:
		return level9Removal(j, pick)
	case kind < 8:
		return Audited{level10Actor(pick), level10Test(pick)}
	case kind < 12:
		return level10Replay(j, pick)
	case kind == 12:
		return Audited{level10Actor(pick), level10Access(j, pick)}
	case kind < 15:
		return level10Report(j, pick)
	case kind < 17:
		return level8Event(j, pick)
	default:
		return level9Command(j, pick)
	}
}

// level10Actor is the admin or one of two API keys. Each has its own hourly audit entries, and only the keys have a daily limit.
func level10Actor(pick func(int) int) Actor {
	return []Actor{goldenBy, {Name: "key_a", Role: TenantRole}, {Name: "key_b", Role: TenantRole}}[pick(3)]
}

// level10Destination creates or changes a destination for listeners. If it is temporary, it has a creator.
func level10Destination(j *journal, pick func(int) int) Command {
	c := Bare(level9Destination(j, pick)).(PutSource)
	if c.Source.Temporary() {
		c.Source.CreatedBy = []string{"key_a", "key_b"}[pick(2)]
	}
	return c
}

// level10Test audits a test payload. The destination may be gone, and the event's id may be too long for an audit entry.
func level10Test(pick func(int) int) Command {
	return AuditTest{
		Tenant:     1,
		PublicID:   []string{"src_1", "src_warnings", "dst_behind", "dst_listen_a"}[pick(4)],
		ProviderID: []string{"test_own_1", strings.Repeat("long", 100)}[pick(2)],
		RawType:    []string{"", "invoice.paid"}[pick(2)],
	}
}

// level10Replay replays some of the latest events to a temporary destination, which may already have copies of them.
func level10Replay(j *journal, pick func(int) int) Command {
	temporary := j.m.Directory().TemporaryDestinations(nil)
	if len(temporary) == 0 {
		return Audited{level10Actor(pick), level10Destination(j, pick)}
	}
	c := ReplayTo{
		Tenant:       1,
		Destination:  temporary[pick(len(temporary))].ID,
		PayloadBytes: []int64{0, 1_500, 20_000}[pick(3)],
		Nonce:        fmt.Sprint(pick(4)),
	}
	for back := range min(j.m.acceptedEvents, 16) {
		if e := eventBySeq(j.m, j.m.acceptedEvents-back); e != nil && pick(2) == 0 {
			c.Events = append(c.Events, e.ID)
		}
	}
	if len(c.Events) == 0 {
		return level8Event(j, pick)
	}
	return withFilterVersion(j, pick, c)
}

// level10Access creates an API key, or changes a sign-in link, with the permissions of level 10.
func level10Access(j *journal, pick func(int) int) Command {
	scopes := []Scopes{ScopeWebhooksRead, ScopeWebhooksListen, ScopeWebhooksRead | ScopeWebhooksListen | ScopeEventsRead}[pick(3)]
	number := pick(6)
	if pick(2) == 0 {
		return CreateKey{Tenant: 1, PublicID: fmt.Sprint("key_narrow", number), Hash: [32]byte{10, byte(number)}, Scopes: scopes}
	}
	nowMs := j.m.Directory().WallMs(j.m.ClockMs())
	return PutSession{Session{
		Tenant:   1,
		ID:       fmt.Sprint("lnk_narrow", number),
		State:    []SessionState{LinkMade, LinkUsed, LinkRevoked, SignedOut}[pick(4)],
		Name:     "support",
		Scopes:   scopes,
		MadeAtMs: nowMs,
		EndsAtMs: nowMs + dayMs,
	}}
}

// level10Report reports an attempt whose response body was withheld.
func level10Report(j *journal, pick func(int) int) Command {
	cmd := level7Report(j, pick)
	c, ok := cmd.(ReportAttempt)
	if !ok {
		return cmd
	}
	c.Attempt.Answer = []string{WithheldAllowedRange, WithheldUnknownAddress}[pick(2)]
	return c
}

// TestLimitsOfLevel10 pins the names and limits that decide a result, but that the history is too small to reach.
func TestLimitsOfLevel10(t *testing.T) {
	t.Parallel()
	got := fmt.Appendln(nil, uint32(ScopeWebhooksRead), ScopeWebhooksRead, uint32(ScopeWebhooksListen), ScopeWebhooksListen)

	// At level 9, an API key uses up the tenant's daily audit limit. Level 10 then accepts its listeners and tests, and nothing else.
	j := connectedJournal(t, Plan{})
	j.apply(0, toLevel9)
	key := Actor{Name: "key_a", Role: TenantRole}
	listener := aDestination(TemporaryPrefix + "a")
	listener.Source.CallbackURL = ListenerURL
	starts := 0
	for starts < 10_000 && j.apply(0, Audited{key, listener}).Outcome == OK {
		j.apply(0, RemoveTemporary{Tenant: 1, PublicID: listener.Source.PublicID})
		starts++
	}
	got = fmt.Appendln(got, starts)
	j.apply(0, toLevel10)
	change := listener
	change.IfRevision = 1
	for _, c := range []Command{listener, AuditTest{Tenant: 1, PublicID: "src_1", ProviderID: "test_own_1"}, change, aDestination("lasting")} {
		got = fmt.Append(got, uint8(j.apply(0, Audited{key, c}).Outcome), " ")
	}

	// These replays exceed MaxTemporaryBytes, so the destination drops its oldest copies.
	j = connectedJournal(t, Plan{})
	j.apply(0, toLevel10)
	for i := range uint64(40) {
		c := typed(fmt.Sprint(i), "invoice.paid", 1+i)
		c.Payload = make([]byte, 1<<20)
		j.apply(0, c)
	}
	to := j.apply(0, listener).Source
	for i := range uint64(40) {
		events := []EventID{eventBySeq(j.m, 1+i).ID}
		j.apply(0, ReplayTo{Tenant: 1, Destination: to.ID, Events: events, PayloadBytes: 1 << 20, Nonce: "all"})
	}
	got = fmt.Appendln(got)
	eachEvent(j.m.rows, func(e *Event) bool {
		if e.Temporary() {
			got = fmt.Append(got, e.ProviderID, " ")
		}
		return true
	})
	if want := golden(t, "limits_v10", got); !bytes.Equal(got, want) {
		t.Errorf("the limits are\n%s\nwant\n%s", got, want)
	}
}
