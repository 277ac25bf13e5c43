package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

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
