package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

// listAll lists to the end, and calls between after each part.
func listAll(m *Machine, q LockQuery, nowMs int64, between func()) (found []HeldLock, parts int) {
	for more := true; more; parts++ {
		var part []HeldLock
		part, q.After, more = m.ListLocks(q, nowMs)
		found = append(found, part...)
		if between != nil {
			between()
		}
	}
	return found, parts
}

func namesOf(found []HeldLock) []string {
	names := make([]string, 0, len(found))
	for _, h := range found {
		names = append(names, h.Scope+"/"+h.Key)
	}
	slices.Sort(names)
	return names
}

func TestListLocks(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	j.apply(noon2026, CreateTenant{PublicID: "ten_2", Slug: "umbrella"})
	grant := func(tenant TenantID, scope, key string, lease int64) {
		c := Claim{ID: newID(tenant, scope, key), Owner: "o:me", Token: tok(1), LeaseMs: lease, TTLMs: ttlMs, Fingerprint: "f"}
		if r := j.apply(noon2026, c); r.Outcome != Granted {
			t.Fatalf("claim of %+v: %+v, want Granted", c.ID, r)
		}
	}
	grant(1, "orders", "short", leaseMs)
	grant(1, "orders", "long", 2*leaseMs)
	grant(1, "orders", "endless", NeverMs)
	grant(1, "mails", "short", leaseMs)
	grant(2, "orders", "short", leaseMs)
	grant(1, "orders", "done", leaseMs)
	grant(1, "orders", "released", leaseMs)
	j.apply(noon2026, Complete{ID: newID(1, "orders", "done"), Status: 200, Headers: []byte("{}"), Body: []byte("1"), TTLMs: ttlMs})
	j.apply(noon2026, Release{ID: newID(1, "orders", "released"), Token: tok(1)})

	for _, tt := range []struct {
		name  string
		query LockQuery
		atMs  int64
		want  string
	}{
		{"none has lapsed", LockQuery{Tenant: 1, State: StateLapsed}, noon2026 + leaseMs - 1, ""},
		{"lapsed", LockQuery{Tenant: 1, State: StateLapsed}, noon2026 + leaseMs, "mails/short orders/short"},
		{"of a scope", LockQuery{Tenant: 1, Scope: "orders", State: StateLapsed}, noon2026 + leaseMs, "orders/short"},
		{"of another tenant", LockQuery{Tenant: 2, State: StateLapsed}, noon2026 + leaseMs, "orders/short"},
		{"of no tenant", LockQuery{Tenant: 3, State: StateLapsed}, noon2026 + leaseMs, ""},
		{"locked", LockQuery{Tenant: 1, State: StateLocked}, noon2026 + leaseMs, "orders/endless orders/long"},
		{"forgotten", LockQuery{Tenant: 1, State: StateLapsed}, noon2026 + ttlMs, ""},
		{"a clock behind the committed one", LockQuery{Tenant: 1, Scope: "orders", State: StateLocked}, 0,
			"orders/endless orders/long orders/short"},
	} {
		for limit := 1; limit <= 4; limit++ {
			tt.query.Limit = limit
			found, _ := listAll(j.m, tt.query, tt.atMs, nil)
			if got := strings.Join(namesOf(found), " "); got != tt.want {
				t.Errorf("%s, %d at a time: %q, want %q", tt.name, limit, got, tt.want)
			}
		}
	}
	const outageMs = 86_400_000 // which moves what is to come, and nothing that has happened
	j.apply(noon2026, SetWallOffset{OffsetMs: outageMs})
	found, _ := listAll(j.m, LockQuery{Tenant: 1, Scope: "mails", State: StateLapsed, Limit: 1}, noon2026+leaseMs, nil)
	want := HeldLock{Scope: "mails", Key: "short", Owner: "o:me", Fingerprint: "f", Fence: found[0].Fence, State: StateLapsed,
		CreatedAtMs: noon2026, LeaseEndMs: noon2026 + outageMs + leaseMs, ExpiresAtMs: noon2026 + outageMs + ttlMs}
	if found[0] != want || want.Fence == 0 {
		t.Errorf("listed %+v, want %+v", found[0], want)
	}
}

// However many locks there are, a call looks through a bounded part; and what stays from beginning to end is listed once
// while others come and go between the calls.
func TestListLocksWhileTheyChange(t *testing.T) {
	t.Parallel()
	const stay, limit = 12_000, 500
	j := newJournal(t)
	random := rand.New(rand.NewPCG(1, 2))
	name := func(i int) string { return fmt.Sprint(i, strings.Repeat("x", i%300)) }
	claimOf := func(prefix string, i int) Claim {
		return Claim{ID: newID(1, prefix, name(i)), Owner: "o:me", Token: tok(1), LeaseMs: leaseMs, TTLMs: ttlMs}
	}
	var cmds []Command
	flush := func() {
		j.entry(noon2026, cmds...)
		cmds = nil
	}
	for i := range stay {
		cmds = append(cmds, claimOf("stay", i), claimOf("go", i))
		if len(cmds) > 1000 {
			flush()
		}
	}
	flush()
	change := func() {
		for range 300 {
			i := random.IntN(2 * stay)
			if i < stay && random.IntN(2) == 0 {
				cmds = append(cmds, Release{ID: newID(1, "go", name(i)), Token: tok(1)})
			} else {
				cmds = append(cmds, claimOf("go", i))
			}
		}
		flush()
	}
	found, parts := listAll(j.m, LockQuery{Tenant: 1, State: StateLocked, Limit: limit}, noon2026, change)
	staying := slices.DeleteFunc(found, func(h HeldLock) bool { return h.Scope != "stay" })
	names := namesOf(staying)
	if len(names) != stay || len(slices.Compact(names)) != stay {
		t.Errorf("%d of those that stay were listed, %d of them different; want %d", len(staying), len(slices.Compact(names)), stay)
	}
	if parts < stay/limit {
		t.Errorf("the list came in %d parts, want at least %d", parts, stay/limit)
	}
	// None is found, and still a call looks at so much only.
	if _, parts := listAll(j.m, LockQuery{Tenant: 2, State: StateLocked, Limit: limit}, noon2026, nil); parts < 2 {
		t.Errorf("all locks were looked through in %d call, want at least 2", parts)
	}
}

// TestListRecords pages through records among expired ones, internal ones and those of another tenant.
func TestListRecords(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	j.apply(noon2026, CreateTenant{PublicID: "ten_2", Slug: "umbrella"})
	save := func(tenant TenantID, scope, key string, ttl int64) {
		c := Complete{ID: newID(tenant, scope, key), Status: 200, Headers: []byte("{}"), Body: []byte("1"), TTLMs: ttl}
		if r := j.apply(noon2026, c); r.Outcome != Stored {
			t.Fatalf("saving %+v: %+v, want Stored", c.ID, r)
		}
	}
	for _, name := range []string{"b/2", "b/10", "b/1", "ab/1", "a/z", "é/1"} {
		scope, key, _ := strings.Cut(name, "/")
		save(1, scope, key, ttlMs)
	}
	save(1, dedupeScope+"1", "1", ttlMs)
	save(2, "a", "foreign", ttlMs)
	for i := range 2 * maxListWork {
		save(1, "a", fmt.Sprint(i), 1000)
	}
	for i := range 2 * maxListWork / seekWork {
		save(1, fmt.Sprint("c", i), "1", 1000)
	}
	records := j.m.RecordLog()
	defer records.Close()
	save(1, "b", "11", ttlMs)
	j.apply(noon2026+2*ttlMs, CreateTenant{PublicID: "ten_3", Slug: "later"}) // all expire, but not for the log
	for _, tt := range []struct {
		query    RecordQuery
		want     string
		minParts int
	}{
		{RecordQuery{}, "a/z ab/1 b/1 b/10 b/2 é/1", 4},
		{RecordQuery{Scope: "a"}, "a/z", 2},
		{RecordQuery{Scope: "b", KeyFilter: KeyFilter{Prefix: "1"}}, "b/1 b/10", 1},
		{RecordQuery{KeyFilter: KeyFilter{Prefix: "2"}}, "b/2", 2},
		{RecordQuery{OnePerScope: true}, "a/z ab/1 b/1 é/1", 4},
		{RecordQuery{Scope: dedupeScope + "1"}, "", 1},
		{RecordQuery{After: RecordPosition{Scope: dedupeScope + "1"}, KeyFilter: KeyFilter{Prefix: "1"}}, "ab/1 b/1 b/10 é/1", 1},
	} {
		for _, limit := range []int{1, 2, 100} {
			q, parts := tt.query, 0
			q.Tenant, q.Limit = 1, limit
			var names []string
			for more := true; more; parts++ {
				var part []ListedRecord
				if part, q.After, more = records.List(q, noon2026+1000); len(part) > limit {
					t.Fatalf("%+v: %d records, want at most %d", q, len(part), limit)
				}
				for _, r := range part {
					names = append(names, r.Scope+"/"+r.Key)
				}
			}
			if got := strings.Join(names, " "); got != tt.want || parts < tt.minParts {
				t.Errorf("%+v, %d at a time: %q in %d parts, want %q in %d or more", tt.query, limit, got, parts, tt.want, tt.minParts)
			}
		}
	}
}

// TestFindLocks finds a key among more scopes than one call searches, and forgets a scope with its last lock.
func TestFindLocks(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	j.apply(noon2026, CreateTenant{PublicID: "ten_2", Slug: "umbrella"})
	grant := func(tenant TenantID, scope, key string) {
		c := Claim{ID: newID(tenant, scope, key), Owner: "o:me", Token: tok(1), LeaseMs: leaseMs, TTLMs: ttlMs}
		if r := j.apply(noon2026, c); r.Outcome != Granted {
			t.Fatalf("claim of %+v: %+v, want Granted", c.ID, r)
		}
	}
	end := func(scope, key string) {
		j.apply(noon2026, Complete{ID: newID(1, scope, key), Status: 200, Headers: []byte("{}"), Body: []byte("1"), TTLMs: ttlMs})
	}
	grant(1, "a-idle", "k")
	end("a-idle", "k")
	for i := range 2 * maxSearchedScopes {
		grant(1, fmt.Sprint("m", i), "k2")
	}
	for _, scope := range []string{"z", "b", "c", "a-gone"} {
		grant(1, scope, "k")
	}
	grant(1, "c", "k2")
	grant(2, "a", "k")
	end("c", "k")
	end("a-gone", "k")
	var scopes []string
	parts := 0
	for from := ""; from != "" || parts == 0; parts++ {
		var found []HeldLock
		found, from = j.m.FindLocks(LockQuery{Tenant: 1, KeyFilter: KeyFilter{Key: "k"}, Limit: 10}, from, noon2026)
		for _, h := range found {
			scopes = append(scopes, h.Scope)
		}
	}
	if want := []string{"b", "z"}; !slices.Equal(scopes, want) {
		t.Errorf("the key was found in the scopes %q, want %q", scopes, want)
	}
	assert.Equal(t, "parts of the search", parts, 3)
	if got := j.m.LockScopes(RecordQuery{Tenant: 1, Limit: 3}); !slices.Equal(got, []string{"b", "c", "m0"}) {
		t.Errorf("the first scopes are %q, want b, c and m0", got)
	}
}

// TestFindRecords finds a key, and an Idempotency-Key of any principal, in far fewer steps than there are records.
func TestFindRecords(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	save := func(scope, key string) {
		c := Complete{ID: newID(1, scope, key), Status: 200, Headers: []byte("{}"), Body: []byte("1"), TTLMs: ttlMs}
		if r := j.apply(noon2026, c); r.Outcome != Stored {
			t.Fatalf("saving %+v: %+v, want Stored", c.ID, r)
		}
	}
	principal := func(digit string) string { return strings.Repeat(digit, 32) + ":" }
	for i := range 4 * maxListWork {
		save("a-mixed", fmt.Sprint(1000+i))
		save("http", fmt.Sprint(principal("1"), "a", i))
		save("http", fmt.Sprint(principal("2"), "z", i))
		save("http", fmt.Sprint(principal("3"), "k", i))
	}
	for _, key := range []string{principal("0") + "k", principal("1") + "k", principal("2") + "k", principal("f") + "k", principal("x") + "k", "k"} {
		save("http", key)
	}
	save("a-mixed", principal("e")+"k")
	save("z", "k")
	records := j.m.RecordLog()
	defer records.Close()
	for _, tt := range []struct {
		query    RecordQuery
		want     string
		maxParts int
	}{
		{RecordQuery{KeyFilter: KeyFilter{Key: "k"}}, "http/k z/k", 2},
		{RecordQuery{KeyFilter: KeyFilter{Key: "100"}}, "", 1},
		{RecordQuery{KeyFilter: KeyFilter{IdempotencyKey: "k"}}, "http/0 http/1 http/2 http/f", 4},
		{RecordQuery{KeyFilter: KeyFilter{IdempotencyKey: "k7"}}, "http/3", 1},
		{RecordQuery{KeyFilter: KeyFilter{IdempotencyKey: "k"}, Scope: "a-mixed"}, "a-mixed/e", 5},
	} {
		for _, limit := range []int{1, 100} {
			q, parts := tt.query, 0
			q.Tenant, q.Limit = 1, limit
			var names []string
			for more := true; more; parts++ {
				var part []ListedRecord
				part, q.After, more = records.List(q, noon2026)
				for _, r := range part {
					names = append(names, r.Scope+"/"+r.Key[:1])
				}
			}
			if got := strings.Join(names, " "); got != tt.want || parts > tt.maxParts {
				t.Errorf("%+v, %d at a time: %q in %d parts, want %q in at most %d", tt.query, limit, got, parts, tt.want, tt.maxParts)
			}
		}
	}
}

// The Backoffice lists the locks of both states for one page, and the warnings count the lapsed ones, while claims wait. Each
// lock that a scan decodes is allocated, so the allocations count that work. The test cannot run in parallel for that reason.
func TestLocksInTheOtherStateAreNotDecoded(t *testing.T) {
	const others, maxAllocations = 2_000, 20
	for name, c := range map[string]struct {
		state                  State
		leaseMs, othersLeaseMs int64
	}{
		"lapsed among live":    {StateLapsed, leaseMs, 2 * leaseMs},
		"lapsed among endless": {StateLapsed, leaseMs, NeverMs},
		"live among lapsed":    {StateLocked, 2 * leaseMs, leaseMs},
	} {
		t.Run(name, func(t *testing.T) {
			j := newJournal(t)
			claim := func(key string, leaseMs int64) Command {
				return Claim{ID: newID(1, "orders", key), Owner: "o:me", Token: tok(1), LeaseMs: leaseMs, TTLMs: ttlMs}
			}
			for i := range others {
				j.apply(noon2026, claim(fmt.Sprint(i), c.othersLeaseMs))
			}
			j.apply(noon2026, claim("wanted", c.leaseMs))
			nowMs := noon2026 + leaseMs

			var found []HeldLock
			list := func() { found, _ = listAll(j.m, LockQuery{Tenant: 1, State: c.state, Limit: 10}, nowMs, nil) }
			if n := testing.AllocsPerRun(1, list); n > maxAllocations {
				t.Errorf("the listing allocates %v times, want at most %d", n, maxAllocations)
			}
			assert.Equal(t, "listed", strings.Join(namesOf(found), " "), "orders/wanted")
			if c.state != StateLapsed {
				return
			}

			counts := make(map[TenantID]LapsedLocks)
			count := func() {
				clear(counts)
				for at, more := LockCursor(0), true; more; {
					at, more = j.m.CountLapsed(counts, at, nowMs)
				}
			}
			if n := testing.AllocsPerRun(1, count); n > maxAllocations {
				t.Errorf("the count allocates %v times, want at most %d", n, maxAllocations)
			}
			assert.Equal(t, "counted", counts[1].Count, 1)
		})
	}
}

// TestCountLocksInParts has more locks than one call reads, and many more than the query's limit. It is not parallel,
// because it counts allocations.
func TestCountLocksInParts(t *testing.T) {
	const harmless = 10_000
	j := newJournal(t)
	j.apply(noon2026, RaiseFeatureLevel{Level: Level18, Version: "0.18.0"})
	claimOf := func(key string, lease int64) Claim {
		return Claim{ID: newID(1, "orders", key), Owner: "o:me", Fingerprint: "visa", Token: tok(1), LeaseMs: lease, TTLMs: ttlMs}
	}
	blocked := claimOf("blocked", leaseMs)
	blocked.AtMostOnce = true
	cmds := []Command{blocked, claimOf("live", 2*leaseMs)}
	for i := range harmless {
		cmds = append(cmds, claimOf(fmt.Sprint(i, strings.Repeat("x", 300)), leaseMs))
	}
	for entry := range slices.Chunk(cmds, 1000) {
		j.entry(noon2026, entry...)
	}

	var counts LockCounts
	found, parts := listAll(j.m, LockQuery{Tenant: 1, Limit: 1, Counts: &counts}, noon2026+leaseMs, nil)
	assert.Equal(t, "counts", counts, LockCounts{Locked: 1, Lapsed: harmless + 1, Blocked: 1})
	assert.Equal(t, "returned locks", len(found), 0)
	assert.Equal(t, "the count takes several calls", parts > 1, true)

	count := func() { listAll(j.m, LockQuery{Tenant: 1, Limit: 1, Counts: &counts}, noon2026+leaseMs, nil) }
	// The scan allocates each lock, and the comparison copies its key.
	if n := testing.AllocsPerRun(1, count); n > 2.5*harmless {
		t.Errorf("the count allocates %v times for %d locks, want no copies of their owners and fingerprints", n, harmless)
	}
}
