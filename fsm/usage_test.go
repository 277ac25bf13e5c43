package fsm

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
)

func TestUsageMonths(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name        string
		last        string // the last instant of a month
		month, next Month
		following   string // the first instant of the month after the next
	}{
		{"30 days", "2026-11-30T23:59:59.999Z", 202611, 202612, "2027-01-01T00:00:00Z"},
		{"December", "2026-12-31T23:59:59.999Z", 202612, 202701, "2027-02-01T00:00:00Z"},
		{"January", "2027-01-31T23:59:59.999Z", 202701, 202702, "2027-03-01T00:00:00Z"},
		{"common February", "2027-02-28T23:59:59.999Z", 202702, 202703, "2027-04-01T00:00:00Z"},
		{"leap February", "2028-02-29T23:59:59.999Z", 202802, 202803, "2028-04-01T00:00:00Z"},
		{"century February", "2100-02-28T23:59:59.999Z", 210002, 210003, "2100-04-01T00:00:00Z"},
		{"400-year February", "2400-02-29T23:59:59.999Z", 240002, 240003, "2400-04-01T00:00:00Z"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			last := instant(t, tt.last)
			j := limitedJournal(t, last-5, 2)
			refusedUntil := func(ms int64) Result { return Result{Outcome: UsageLimitExceeded, Limit: 2, ResetAtMs: ms} }

			j.grant(last - 1)
			j.grant(last)
			j.wantUsage(tt.month, 2)
			wantResult(t, "last instant", j.next(last), refusedUntil(last+1))
			j.grant(last + 1)
			j.wantUsage(tt.next, 1)
			wantResult(t, "timestamp behind the clock", j.next(last), granted(tok(1), 4, last+1+leaseMs))
			wantResult(t, "next month is full", j.next(last+1), refusedUntil(instant(t, tt.following)))
		})
	}
}

// TestUsageOfAnIdleTenant: a month's usage ends with the month, even without any claims.
func TestUsageOfAnIdleTenant(t *testing.T) {
	t.Parallel()
	j := limitedJournal(t, noon2026, 1)
	j.grant(noon2026)
	j.advance(instant(t, "2027-11-30T23:59:59.999Z"))
	j.wantUsage(202711, 0)
	j.grant(noon2026)
	j.wantUsage(202711, 1)
}

func TestUsageIsPerTenant(t *testing.T) {
	t.Parallel()
	j := limitedJournal(t, noon2026, 1)
	j.apply(noon2026, CreateTenant{PublicID: "ten_2", Slug: "umbrella", MonthlyClaims: 1})
	j.grant(noon2026)
	c := claimBy("a", tok(1))
	c.ID.Tenant = 2
	wantResult(t, "another tenant", j.apply(noon2026, c), granted(tok(1), 2, noon2026+leaseMs))
	for tenant := TenantID(1); tenant <= 2; tenant++ {
		if _, claims := j.m.Usage(tenant); claims != 1 {
			t.Errorf("tenant %d used %d, want 1", tenant, claims)
		}
	}
	if _, claims := j.m.Usage(3); claims != 0 {
		t.Errorf("a tenant that does not exist used %d", claims)
	}
}

// TestUsageCountsGrantsOnly: only granted claims count, and only they are refused when the month is used up.
func TestUsageCountsGrantsOnly(t *testing.T) {
	t.Parallel()
	j := limitedJournal(t, noon2026, 1)
	j.apply(noon2026, claimBy("a", tok(1)))
	steps := []struct {
		name string
		cmd  Command
		want Outcome
	}{
		{"re-entry", claimBy("a", tok(2)), Granted},
		{"in progress", claimBy("b", tok(2)), InProgress},
		{"renew", Renew{ID: recordID("k"), Token: tok(1), KeepLease: true}, Renewed},
		{"complete", completeWith(tok(1), `1`), Stored},
		{"replay", claimBy("b", tok(2)), Cached},
		{"delete", Delete{ID: recordID("k")}, Deleted},
		{"a new grant", claimBy("b", tok(2)), UsageLimitExceeded},
	}
	for _, s := range steps {
		if got := j.apply(noon2026, s.cmd); got.Outcome != s.want {
			t.Errorf("%s: %+v, want outcome %d", s.name, got, s.want)
		}
		j.wantUsage(202611, 1)
	}
}

// TestUsageRefusesTakeOver: if usage keeps a claim from taking over a lapsed lock, its holder keeps it.
func TestUsageRefusesTakeOver(t *testing.T) {
	t.Parallel()
	j := limitedJournal(t, noon2026, 1)
	j.apply(noon2026, claimBy("a", tok(1)))
	if got := j.apply(noon2026+leaseMs, claimBy("b", tok(2))); got.Outcome != UsageLimitExceeded {
		t.Fatalf("take-over: %+v, want UsageLimitExceeded", got)
	}
	if got := j.apply(noon2026+leaseMs, completeWith(tok(1), `1`)); got.Outcome != Stored {
		t.Errorf("late PUT of the holder: %+v, want Stored", got)
	}
}

// A limit takes effect at once; one below what is used already refuses until the month is over.
func TestUsageLimitChanges(t *testing.T) {
	t.Parallel()
	j := limitedJournal(t, noon2026, 0)
	for range 5 {
		j.grant(noon2026)
	}
	j.apply(noon2026, UpdateTenant{Tenant: 1, SetMonthlyClaims: true, MonthlyClaims: 3})
	want := Result{Outcome: UsageLimitExceeded, Limit: 3, ResetAtMs: instant(t, "2026-12-01T00:00:00Z")}
	wantResult(t, "lowered", j.next(noon2026), want)
	j.apply(noon2026, UpdateTenant{Tenant: 1, SetMonthlyClaims: true, MonthlyClaims: 6})
	j.grant(noon2026)
	want.Limit = 6
	wantResult(t, "raised by what is left", j.next(noon2026), want)
	j.wantUsage(202611, 6)
}

func TestClaimOfUnknownTenant(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	c := claimBy("a", tok(1))
	c.ID.Tenant = 2
	wantResult(t, "claim", j.apply(noon2026, c), Result{Outcome: NotFound})
}

// limited is a journal whose tenant has a monthly limit; each claim is of another key.
type limited struct {
	*journal
	keys int
}

func limitedJournal(t *testing.T, timestampMs, limit int64) *limited {
	t.Helper()
	j := &limited{journal: &journal{tb: t, m: New(testConfig())}}
	j.apply(timestampMs, CreateTenant{PublicID: "ten_1", Slug: "acme", MonthlyClaims: limit})
	return j
}

func (j *limited) next(timestampMs int64) Result {
	j.tb.Helper()
	j.keys++
	c := claimBy("a", tok(1))
	c.ID = recordID("key " + string(rune('a'+j.keys)))
	return j.apply(timestampMs, c)
}

func (j *limited) grant(timestampMs int64) {
	j.tb.Helper()
	if got := j.next(timestampMs); got.Outcome != Granted {
		j.tb.Fatalf("claim %d: %+v, want a grant", j.keys, got)
	}
}

func (j *limited) wantUsage(month Month, claims int64) {
	j.tb.Helper()
	if m, c := j.m.Usage(1); m != month || c != claims {
		j.tb.Errorf("usage is %d in %d, want %d in %d", c, m, claims, month)
	}
}

func instant(t *testing.T, text string) int64 {
	t.Helper()
	at, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		t.Fatal(err)
	}
	return at.UnixMilli()
}

// TestUsageOfResultsWithoutLock: a PUT without a lock creates a record, so it counts and is refused like a claim. A PUT
// with a lock is not.
func TestUsageOfResultsWithoutLock(t *testing.T) {
	t.Parallel()
	j := limitedJournal(t, noon2026, 2)
	put := func(key string) Result {
		t.Helper()
		c := completeWith(Token{}, `1`)
		c.ID = recordID(key)
		before := j.m.View(c.ID)
		r := j.apply(noon2026, c)
		if r.Outcome != Stored {
			wantView(t, "refused", j.m.View(c.ID), before)
		}
		return r
	}
	j.apply(noon2026, claimBy("a", tok(1)))
	if r := put("other"); r.Outcome != Stored {
		t.Fatalf("within the limit: %+v", r)
	}
	j.wantUsage(202611, 2)
	want := Result{Outcome: UsageLimitExceeded, Limit: 2, ResetAtMs: instant(t, "2026-12-01T00:00:00Z")}
	wantResult(t, "beyond the limit", put("third"), want)
	if r := put("other"); r.Outcome != Stored {
		t.Errorf("a retry: %+v", r)
	}
	j.apply(noon2026, UpdateTenant{Tenant: 1, SetMonthlyClaims: true, SetSuspended: true, Suspended: true})
	wantResult(t, "suspended", put("third"), Result{Outcome: TenantSuspended})
	j.advance(noon2026 + leaseMs)
	if r := put("k"); r.Outcome != Stored {
		t.Errorf("onto a lapsed lock: %+v", r)
	}
	j.wantUsage(202611, 2)
	j.apply(noon2026, UpdateTenant{Tenant: 1, SetSuspended: true, SetPlan: true, Plan: StarterPlan})
	limit := j.m.StoredBytes(1) + 1
	j.apply(noon2026, PutPlan{Plan{Name: StarterPlan, MaxStoredBytes: limit}})
	if r := put("third"); r.Outcome != Stored {
		t.Errorf("with less stored than the plan allows: %+v", r)
	}
	wantResult(t, "with too much stored", put("fourth"), Result{Outcome: StoredBytesExceeded, Limit: limit})
}

// day is the usage of a day by meter: claims, replays, conflicts, rejected.
func day(d Day, counts ...int64) (u DayUsage) {
	u.Day = d
	copy(u.counts[:], counts)
	return u
}

func (j *journal) wantDays(what string, want ...DayUsage) {
	j.tb.Helper()
	if got := j.m.UsageDays(1, 0, DayOf(MaxTimestampMs)); !reflect.DeepEqual(got, want) {
		j.tb.Errorf("%s: days are %v, want %v", what, got, want)
	}
}

func TestMeters(t *testing.T) {
	t.Parallel()
	for i, name := range []string{"claims", "replays", "conflicts", "rejected", "events", "duplicates", "deliveries",
		"delivery_failures"} {
		x := Meters()[i]
		if x != Meter(i+1) || x.String() != name {
			t.Errorf("meter %d is %d, %q, want %q", i+1, x, x, name)
		}
	}
	assert.Equal(t, "number of meters", len(Meters()), 8)
	assert.Equal(t, "meterEnd", int(meterEnd), 9)
	assert.Equal(t, "name of meter 0", Meter(0).String(), "unknown")
	assert.Equal(t, "name of meterEnd", meterEnd.String(), "unknown")
	for outcome, want := range map[Outcome]Meter{
		Cached: MeterReplays, InProgress: MeterConflicts, FingerprintMismatch: MeterConflicts, TenantSuspended: MeterRejected,
		UsageLimitExceeded: MeterRejected, StoredBytesExceeded: MeterRejected, Stored: 0, LockLost: 0, AlreadyCompleted: 0,
	} {
		if got := ReplayMeter(outcome); got != want {
			t.Errorf("outcome %d counts as %v, want %v", outcome, got, want)
		}
	}
}

// Each step counts on at most one meter.
func TestEachMeterCounts(t *testing.T) {
	t.Parallel()
	today := DayOf(noon2026)
	j := limitedJournal(t, noon2026, 2)
	first := claimBy("a", tok(1))
	first.Fingerprint = "f"
	mismatched, again := claimBy("b", tok(2)), claimBy("b", tok(3))
	mismatched.Fingerprint = "g"
	elsewhere := claimBy("c", tok(4))
	elsewhere.ID = recordID("other")
	lapsed := noon2026 + leaseMs
	for _, s := range []struct {
		name        string
		timestampMs int64
		cmd         Command
		want        [4]int64
	}{
		{"grant", noon2026, first, [4]int64{1, 0, 0, 0}},
		{"re-entry", noon2026, first, [4]int64{1, 0, 0, 0}},
		{"in progress", noon2026, again, [4]int64{1, 0, 1, 0}},
		{"mismatch with a live lock", noon2026, mismatched, [4]int64{1, 0, 2, 0}},
		{"mismatch with a lapsed lock", lapsed, mismatched, [4]int64{1, 0, 3, 0}},
		{"take-over", lapsed, again, [4]int64{2, 0, 3, 0}},
		{"renew", lapsed, Renew{ID: recordID("k"), Token: tok(3), KeepLease: true}, [4]int64{2, 0, 3, 0}},
		{"refused PUT", lapsed, completeWith(tok(1), `1`), [4]int64{2, 0, 3, 0}},
		{"month is full", lapsed, elsewhere, [4]int64{2, 0, 3, 1}},
		{"complete", lapsed, completeWith(tok(3), `1`), [4]int64{2, 0, 3, 1}},
		{"complete again", lapsed, completeWith(tok(3), `1`), [4]int64{2, 0, 3, 1}},
		{"replay", lapsed, again, [4]int64{2, 1, 3, 1}},
		{"replay with its fingerprint", lapsed, first, [4]int64{2, 2, 3, 1}},
		{"mismatch with a record", lapsed, mismatched, [4]int64{2, 2, 4, 1}},
		{"suspend", lapsed, UpdateTenant{Tenant: 1, SetSuspended: true, Suspended: true}, [4]int64{2, 2, 4, 1}},
		{"suspended", lapsed, elsewhere, [4]int64{2, 2, 4, 2}},
		{"replay while suspended", lapsed, again, [4]int64{2, 3, 4, 2}},
		{"record usage", lapsed, RecordUsage{Counts: []TenantCount{{1, MeterReplays, 10}, {1, MeterConflicts, 20}, {1, MeterReplays, 30}}},
			[4]int64{2, 43, 24, 2}},
		{"usage of another", lapsed, RecordUsage{Counts: []TenantCount{{7, MeterReplays, 10}}}, [4]int64{2, 43, 24, 2}},
		{"usage of nothing", lapsed, RecordUsage{}, [4]int64{2, 43, 24, 2}},
		{"delete", lapsed, Delete{ID: recordID("k")}, [4]int64{2, 43, 24, 2}},
	} {
		j.apply(s.timestampMs, s.cmd)
		j.wantDays(s.name, day(today, s.want[:]...))
	}
	if got := j.m.UsageDays(7, 0, today); got != nil {
		t.Errorf("a tenant that does not exist has %v", got)
	}
	if got := j.m.UsageDays(0, 0, today); got != nil {
		t.Errorf("no tenant has %v", got)
	}
}

// TestUnknownTenantsAreNotCounted: a tenant that does not exist gets no record, and nobody's usage changes.
func TestUnknownTenantsAreNotCounted(t *testing.T) {
	t.Parallel()
	j := limitedJournal(t, noon2026, 0)
	put, claim := completeWith(Token{}, `1`), claimBy("a", tok(1))
	put.ID.Tenant, claim.ID.Tenant = 2, 2
	for _, cmd := range []Command{put, claim} {
		wantResult(t, "of a tenant that does not exist", j.apply(noon2026, cmd), Result{Outcome: NotFound})
	}
	j.apply(noon2026, CreateTenant{PublicID: "ten_2", Slug: "umbrella"})
	if got := j.m.UsageDays(2, 0, DayOf(noon2026)); got != nil {
		t.Errorf("a new tenant has %v", got)
	}
	j.wantDays("the other")
}

// TestNoDayWithoutCounts: tenants without usage have no days, not even the first one.
func TestNoDayWithoutCounts(t *testing.T) {
	t.Parallel()
	j := limitedJournal(t, 0, 0)
	j.entry(0, CreateTenant{PublicID: "ten_2", Slug: "umbrella"}, RecordUsage{Counts: []TenantCount{{2, MeterClaims, 1}}})
	j.wantDays("nothing counted")
	if got := j.m.UsageDays(2, 0, 0); len(got) != 1 || got[0] != day(0, 1, 0, 0, 0) {
		t.Errorf("the other has %v", got)
	}
	mustRestore(t, written(t, j.m.Snapshot()))
}

// TestDays: days are in UTC, exact to the millisecond.
func TestDays(t *testing.T) {
	t.Parallel()
	midnight := instant(t, "2028-02-29T00:00:00Z")
	yesterday, today := DayOf(midnight-1), DayOf(midnight)
	assert.MustEqual(t, "today", today, yesterday+1)
	assert.MustEqual(t, "start of today", today.StartMs(), midnight)
	assert.MustEqual(t, "start of yesterday", yesterday.StartMs(), midnight-dayMs)
	assert.MustEqual(t, "DayOf(0)", DayOf(0), 0)
	j := limitedJournal(t, midnight-5, 0)
	j.grant(midnight - 2)
	j.grant(midnight - 1)
	j.wantDays("last instant", day(yesterday, 2, 0, 0, 0))
	j.advance(midnight)
	j.wantDays("nothing on the new day", day(yesterday, 2, 0, 0, 0))
	j.grant(midnight)
	j.grant(midnight - 1) // timestamp behind the clock
	j.wantDays("first instant", day(yesterday, 2, 0, 0, 0), day(today, 2, 0, 0, 0))
	j.advance(midnight + 3*dayMs)
	j.grant(0)
	all := []DayUsage{day(yesterday, 2, 0, 0, 0), day(today, 2, 0, 0, 0), day(today+3, 1, 0, 0, 0)}
	j.wantDays("days left out", all...)
	for _, tt := range []struct{ from, to, first, end Day }{
		{yesterday, today + 3, 0, 3}, {yesterday + 1, today + 2, 1, 2}, {today + 1, today + 2, 0, 0},
		{today + 3, today + 3, 2, 3},
		{today + 4, 1 << 30, 0, 0}, {today, yesterday, 0, 0}, {-5, yesterday, 0, 1}, {-5, -1, 0, 0},
	} {
		got := j.m.UsageDays(1, tt.from, tt.to)
		assert.SliceEqual(t, fmt.Sprintf("days from %d to %d", tt.from, tt.to), got, all[tt.first:tt.end])
	}
}

// TestDaysGoBack: if a wall clock was ahead and is corrected, earlier days and months continue with their counts.
func TestDaysGoBack(t *testing.T) {
	t.Parallel()
	const limit = 3
	j := limitedJournal(t, noon2026, limit)
	today := DayOf(noon2026)
	j.grant(0)
	j.grant(0)
	j.apply(0, SetWallOffset{40 * dayMs})
	j.wantUsage(202701, 0)
	j.grant(0)
	for _, m := range []*Machine{j.m, mustRestore(t, written(t, j.m.Snapshot()))} {
		j.m = m
		j.apply(0, SetWallOffset{0})
		j.wantUsage(202611, 2)
		j.wantDays("two days", day(today, 2, 0, 0, 0), day(today+40, 1, 0, 0, 0))
		j.apply(0, SetWallOffset{-dayMs})
		j.wantUsage(202611, 2)
		j.apply(0, SetWallOffset{0})
	}
	j.grant(0)
	j.wantUsage(202611, limit)
	j.wantDays("two days", day(today, 3, 0, 0, 0), day(today+40, 1, 0, 0, 0))
	if got := j.apply(0, claimBy("late", tok(9))); got.Outcome == Granted {
		t.Errorf("the month is full, and yet: %+v", got)
	}
}

// TestDaysAreBounded: days are kept for MaxUsageDays. Older ones are not shown, even if the tenant was idle since.
func TestDaysAreBounded(t *testing.T) {
	t.Parallel()
	start := DayOf(noon2026).StartMs()
	for _, counted := range []bool{true, false} {
		j := limitedJournal(t, start, 0)
		first := DayOf(start)
		for i := range MaxUsageDays {
			j.apply(start+int64(i)*dayMs, RecordUsage{Counts: []TenantCount{{1, MeterReplays, int64(i + 1)}}})
		}
		if got := j.m.UsageDays(1, 0, 1<<30); len(got) != MaxUsageDays || got[0].Day != first {
			t.Fatalf("%d days from %d, want all", len(got), got[0].Day)
		}
		j.advance(start + MaxUsageDays*dayMs - 1)
		if got := j.m.UsageDays(1, first, first); len(got) != 1 {
			t.Error("the first day is gone before its time")
		}
		at := start + MaxUsageDays*dayMs
		if counted {
			j.grant(at)
		} else {
			j.advance(at)
		}
		for _, m := range []*Machine{j.m, mustRestore(t, written(t, j.m.Snapshot()))} {
			got := m.UsageDays(1, 0, 1<<30)
			what := fmt.Sprintf("counted since: %t", counted)
			assert.Equal(t, what+": oldest day", got[0].Day, first+1)
			assert.Equal(t, what+": replays of the oldest day", got[0].Count(MeterReplays), 2)
			assert.DeepEqual(t, what+": usage of the dropped day", m.UsageDays(1, first, first), nil)
			if kept := len(m.usage.days[0].others); kept >= MaxUsageDays { // and today
				t.Errorf("%d days are kept", kept)
			}
		}
		j.advance(start + 3*MaxUsageDays*dayMs)
		j.wantDays("all too old")
		j.grant(0)
		j.wantDays("a new day", day(first+3*MaxUsageDays, 1, 0, 0, 0))
	}
}

// A count stays at its bound, and such a state survives a snapshot.
func TestDayCountsAreBounded(t *testing.T) {
	t.Parallel()
	j := limitedJournal(t, noon2026, 0)
	most := RecordUsage{Counts: []TenantCount{{1, MeterClaims, maxUsageCount}}}
	j.apply(noon2026, most)
	for _, start := range []int64{maxCount - 1, maxCount} {
		j.m.usage.days[0].today.counts[0] = start
		j.m.usage.byTenant = []usage{{month: 202611, claims: start}}
		j.apply(noon2026, most)
		j.next(noon2026)
		j.wantDays("at the bound", day(DayOf(noon2026), maxCount, 0, 0, 0))
		j.wantUsage(202611, maxCount)
		if m := mustRestore(t, written(t, j.m.Snapshot())); dump(m) != dump(j.m) {
			t.Error("a count at its bound does not survive a snapshot")
		}
	}
}

func TestKeyScopesAndExpiry(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	create := CreateKey{
		Tenant: 1, PublicID: "key_1", Hash: [32]byte{1}, Scopes: ScopeRecordsRead | ScopeUsageRead, ExpiresAtMs: noon2026 + 9,
	}
	want := APIKey{
		Tenant: 1, PublicID: "key_1", Hash: [32]byte{1}, CreatedAtMs: noon2026, Scopes: 5, ExpiresAtMs: noon2026 + 9,
	}
	wantResult(t, "create", j.apply(noon2026, create), Result{Outcome: KeyCreated, Key: &want})
	k := j.m.Directory().KeyByHash([32]byte{1})
	assert.Equal(t, "good at its creation", k.Good(noon2026), true)
	assert.Equal(t, "good just before its expiry", k.Good(noon2026+8), true)
	assert.Equal(t, "good at its expiry", k.Good(noon2026+9), false)
	assert.Equal(t, "good after its expiry", k.Good(noon2026+10), false)
	endless, revoked := APIKey{}, APIKey{RevokedAtMs: 1, ExpiresAtMs: noon2026}
	if !endless.Good(MaxTimestampMs) || revoked.Good(0) {
		t.Error("a key without an end ends, or a revoked one is good")
	}
	for _, tt := range []struct {
		key, wanted Scopes
		want        bool
	}{
		{0, AllScopes, true}, {0, 0, true}, {AllScopes, AllScopes, true}, {ScopeRecordsRead, ScopeRecordsRead, true},
		{ScopeRecordsRead, ScopeRecordsWrite, false}, {ScopeRecordsRead, ScopeRecordsRead | ScopeRecordsWrite, false},
		{ScopeRecordsRead | ScopeRecordsWrite, ScopeRecordsWrite, true}, {ScopeUsageRead, 0, true},
	} {
		if got := tt.key.Allows(tt.wanted); got != tt.want {
			t.Errorf("%v allows %v: %t", tt.key, tt.wanted, got)
		}
	}
	for s, text := range map[Scopes]string{
		0: "all", 1: "records:read", 6: "records:write usage:read",
		63:        "records:read records:write usage:read events:read webhooks:write admin:tenant",
		AllScopes: "records:read records:write usage:read events:read webhooks:write admin:tenant webhooks:read webhooks:listen",
	} {
		if s.String() != text {
			t.Errorf("scopes %d are %q, want %q", s, s, text)
		}
		var back Scopes
		for _, name := range s.Names() {
			one, ok := ScopeNamed(name)
			if !ok {
				t.Errorf("no scope is named %q", name)
			}
			back |= one
		}
		if back != s {
			t.Errorf("scopes %d are named %q", s, s.Names())
		}
	}
	if s, ok := ScopeNamed("all"); ok || s != 0 {
		t.Error("there is a scope named all")
	}
	if AllScopes != 1<<len(scopeNames)-1 {
		t.Error("not every scope has a name")
	}
}

// TestKeyLastUse: the last use is stored by the hour, and never goes back. Unknown keys are ignored.
func TestKeyLastUse(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	for i := range 2 {
		j.apply(noon2026, CreateKey{Tenant: 1, PublicID: fmt.Sprint("key_", i), Hash: [32]byte{byte(i)}})
	}
	j.apply(noon2026, RevokeKey{Tenant: 1, PublicID: "key_1"})
	used := func(id string, at int64) KeyUse { return KeyUse{1, id, at} }
	for _, s := range []struct {
		name    string
		uses    []KeyUse
		want    [2]int64 // of key_0 and key_1
		changes bool
	}{
		{"nothing", nil, [2]int64{}, false},
		{"first", []KeyUse{used("key_0", noon2026+1)}, [2]int64{noon2026, 0}, true},
		{"the same hour", []KeyUse{used("key_0", noon2026+hourMs-1)}, [2]int64{noon2026, 0}, false},
		{"earlier", []KeyUse{used("key_0", noon2026-1)}, [2]int64{noon2026, 0}, false},
		{"the next hour", []KeyUse{used("key_0", noon2026+hourMs)}, [2]int64{noon2026 + hourMs, 0}, true},
		{"no such key", []KeyUse{used("key_9", noon2026), {2, "key_0", noon2026 + 9*hourMs}},
			[2]int64{noon2026 + hourMs, 0}, false},
		{"several", []KeyUse{used("key_1", 2*hourMs), used("key_0", MaxTimestampMs), used("key_1", 5*hourMs-1), used("key_1", 0)},
			[2]int64{MaxTimestampMs - MaxTimestampMs%hourMs, 4 * hourMs}, true},
	} {
		before := j.m.Directory()
		first := *before.Keys(1)[0]
		wantResult(t, s.name, j.apply(noon2026, RecordUsage{Uses: s.uses}), Result{Outcome: OK})
		d := j.m.Directory()
		if got := [2]int64{d.Keys(1)[0].LastUsedMs, d.KeyByHash([32]byte{1}).LastUsedMs}; got != s.want {
			t.Errorf("%s: used at %v, want %v", s.name, got, s.want)
		}
		if (d != before) != s.changes {
			t.Errorf("%s: the directory is another: %t", s.name, d != before)
		}
		if *before.Keys(1)[0] != first {
			t.Errorf("%s: a Directory handed out before has changed", s.name)
		}
	}
	if k := j.m.Directory().Keys(1)[1]; k.RevokedAtMs != noon2026 {
		t.Errorf("a use has changed %+v", *k)
	}
}
