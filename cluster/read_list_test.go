package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestListLocks lists all that is held in parts, and refuses cursors that are not of the node that leads.
func TestListLocks(t *testing.T) {
	t.Parallel()
	leader, followers := newCluster(t)
	tenant := newTenant(t, leader)
	const held, limit = 25, 10
	for i := range held {
		id := fsm.RecordID{Tenant: tenant, Scope: "orders", Key: fmt.Sprint(i)}
		mustPropose(t, leader, claim(id, "a"))
	}
	query := fsm.LockQuery{Tenant: tenant, State: fsm.StateLocked, Limit: limit}
	seen, parts, cursor := make(map[string]bool), 0, ""
	for more := true; more; more = cursor != "" {
		found, next, err := leader.ListLocks(t.Context(), query, cursor)
		if err != nil || len(found) > limit {
			t.Fatalf("page = %d locks, %v; want at most %d and no error", len(found), err, limit)
		}
		for _, h := range found {
			seen[h.Key] = true
		}
		cursor = next
		parts++
	}
	if len(seen) != held || parts != 3 {
		t.Errorf("%d locks in %d parts, want %d in 3", len(seen), parts, held)
	}
	_, cursor, err := leader.ListLocks(t.Context(), query, "")
	if err != nil || cursor == "" {
		t.Fatalf("first page: cursor = %q, %v; want a cursor and no error", cursor, err)
	}
	for _, bad := range []string{"x", "!", cursor[:len(cursor)-2], cursor + "AA", "A" + cursor[1:] + "A"} {
		if _, _, err := leader.ListLocks(t.Context(), query, bad); !errors.Is(err, ErrCursor) {
			t.Errorf("cursor %q: %v, want ErrCursor", bad, err)
		}
	}
	if _, _, err := followers[0].ListLocks(t.Context(), query, ""); !errors.Is(err, ErrNotLeader) {
		t.Errorf("a follower: %v, want ErrNotLeader", err)
	}
	waitFor(t, "a transfer", func() bool { leader.Drain(); return !leader.IsLeader() })
	next := waitForLeader(t, followers...)
	if _, _, err := next.ListLocks(t.Context(), query, cursor); !errors.Is(err, ErrCursor) {
		t.Errorf("a cursor of another leader: %v, want ErrCursor", err)
	}
}

// TestBrowse lists scopes and completed records in pages, and goes on under the next leader.
func TestBrowse(t *testing.T) {
	t.Parallel()
	leader, followers := newCluster(t)
	tenant := newTenant(t, leader)
	longScope, longKey := strings.Repeat("x", fsm.MaxScopeBytes), strings.Repeat("k", fsm.MaxKeyBytes)
	for _, scope := range []string{"z", "e", "c", "b", "a"} {
		mustPropose(t, leader, claim(fsm.RecordID{Tenant: tenant, Scope: scope, Key: "held"}, "a"))
	}
	for _, scope := range []string{"y", longScope, "f", "d", "b", "\x01webhook/1"} {
		mustPropose(t, leader, complete(fsm.RecordID{Tenant: tenant, Scope: scope, Key: longKey}, "1"))
	}
	want := []string{"a", "b", "c", "d", "e", "f", longScope, "y", "z"}
	for limit := 1; limit <= len(want)+1; limit++ {
		var all []string
		for cursor, more := "", true; more; more = cursor != "" {
			scopes, next, err := leader.ListScopes(t.Context(), tenant, limit, cursor)
			if err != nil {
				t.Fatalf("list %d scopes at a time: %v", limit, err)
			}
			if len(scopes) == 0 || len(scopes) > limit {
				t.Fatalf("page of scopes = %q, want 1 to %d scopes", scopes, limit)
			}
			all = append(all, scopes...)
			cursor = next
		}
		if !slices.Equal(all, want) {
			t.Errorf("scopes, %d at a time = %q, want %q", limit, all, want)
		}
	}
	var held []string
	for cursor, more := "", true; more; more = cursor != "" {
		found, next, err := leader.ListLocks(t.Context(), fsm.LockQuery{Tenant: tenant, KeyFilter: fsm.KeyFilter{Key: "held"}, Limit: 2}, cursor)
		if err != nil {
			t.Fatalf("list the locks of a key: %v", err)
		}
		if len(found) > 2 {
			t.Fatalf("page of locks = %+v, want at most 2", found)
		}
		for _, h := range found {
			held = append(held, h.Scope)
		}
		cursor = next
	}
	if want := []string{"a", "b", "c", "e", "z"}; !slices.Equal(held, want) {
		t.Errorf("scopes in which the key is held = %q, want %q", held, want)
	}
	query := fsm.RecordQuery{Tenant: tenant, Limit: 3}
	found, cursor, err := leader.ListRecords(t.Context(), query, "")
	if err != nil {
		t.Fatalf("list the first page of records: %v", err)
	}
	assert.MustEqual(t, "records on the first page", len(found), 3)
	assert.MustEqual(t, "scope of the first record", found[0].Scope, "b")
	for _, bad := range []string{"x", "r.", "r.!", "r.AA", "r.BWE", "r._w" + strings.Repeat("A", 400), cursor[2:]} {
		if _, _, err := leader.ListRecords(t.Context(), query, bad); !errors.Is(err, ErrCursor) {
			t.Errorf("cursor %q: %v, want ErrCursor", bad, err)
		}
	}
	if _, _, err := leader.ListRecords(t.Context(), fsm.RecordQuery{Tenant: tenant, Scope: "b", Limit: 1}, cursor); !errors.Is(err, ErrCursor) {
		t.Errorf("a cursor of another scope: %v, want ErrCursor", err)
	}
	if _, _, err := followers[0].ListRecords(t.Context(), query, ""); !errors.Is(err, ErrNotLeader) {
		t.Errorf("a follower: %v, want ErrNotLeader", err)
	}
	if err := leader.browse(t.Context(), func() error { return errStoreFailed }); !errors.Is(err, ErrUnavailable) {
		t.Errorf("a failed read: %v, want ErrUnavailable", err)
	}
	waitFor(t, "a transfer", func() bool { leader.Drain(); return !leader.IsLeader() })
	found, cursor, err = waitForLeader(t, followers...).ListRecords(t.Context(), query, cursor)
	if err != nil {
		t.Fatalf("list records under the next leader: %v", err)
	}
	assert.MustEqual(t, "records on the last page", len(found), 2)
	assert.Equal(t, "scope of the fourth record", found[0].Scope, longScope)
	assert.Equal(t, "scope of the fifth record", found[1].Scope, "y")
	assert.Equal(t, "cursor after the last page", cursor, "")
}

// In virtual time, one tenant pages through 50 endless searches at once.
func TestSearchesTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const partTakes, lasts = 10 * time.Millisecond, time.Minute
		var turns searchTurns
		var busy sync.WaitGroup
		parts, start := 0, time.Now()
		for range 50 {
			busy.Go(func() {
				for time.Since(start) < lasts {
					ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
					err := turns.run(ctx, 1, func() bool {
						parts++
						time.Sleep(partTakes)
						return true
					})
					if err != nil || ctx.Err() != nil {
						t.Errorf("a page is refused or late: %v, %v", err, ctx.Err())
					}
					cancel()
				}
			})
		}
		time.Sleep(lasts / 2)
		var seen []int
		err := turns.run(t.Context(), 2, func() bool {
			seen = append(seen, parts)
			return len(seen) < 5
		})
		if assert.NoError(t, "another tenant's search", err) && assert.Equal(t, "its turns", len(seen), 5) {
			assert.AtMost(t, fmt.Sprint("parts between its turns at ", seen), seen[4]-seen[0], 4)
		}
		busy.Wait()
		if ran, all := time.Duration(parts)*partTakes, time.Since(start); ran > all/2+searchBurst || ran < all/3 {
			t.Errorf("searches ran for %s of %s", ran, all)
		}
	})
}

// Each listing waits for its turn, and no claim waits for a listing.
func TestListingsWaitForTheirTurn(t *testing.T) {
	t.Parallel()
	n := waitForLeader(t, openNode(t, Config{BootstrapExpect: 1}))
	tenant := newTenant(t, n)
	listings := map[string]func(context.Context) error{
		"records": func(ctx context.Context) error {
			_, _, err := n.ListRecords(ctx, fsm.RecordQuery{Tenant: tenant, Limit: 1}, "")
			return err
		},
		"scopes": func(ctx context.Context) error {
			_, _, err := n.ListScopes(ctx, tenant, 1, "")
			return err
		},
		"locks": func(ctx context.Context) error {
			_, _, err := n.ListLocks(ctx, fsm.LockQuery{Tenant: tenant, Limit: 1}, "")
			return err
		},
		"a large payload": func(ctx context.Context) error { return n.InSearchTurn(ctx, tenant, func() {}) },
		"one key": func(ctx context.Context) error {
			_, _, err := n.ListLocks(ctx, fsm.LockQuery{Tenant: tenant, KeyFilter: fsm.KeyFilter{Key: "k"}, Limit: 1}, "")
			return err
		},
	}
	n.searches.take(t.Context(), tenant+1, func() {
		saveRandom(t, n, tenant, "", 1)
		for name, list := range listings {
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			if err := list(ctx); !errors.Is(err, ErrUnavailable) {
				t.Errorf("%s without a turn: %v", name, err)
			}
			cancel()
		}
	})
	for name, list := range listings {
		if err := list(t.Context()); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A burst of locks leaves more free pages than a listing may read. The next lock gets the last of them.
func TestLapsedLockIsFoundAfterABurst(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	n := waitForLeader(t, openNode(t, Config{DataDir: t.TempDir(), BootstrapExpect: 1}))
	tenant := newTenant(t, n)
	idOf := func(i int) fsm.RecordID {
		return fsm.RecordID{Tenant: tenant, Scope: "orders", Key: fmt.Sprintf("%0*d", fsm.MaxKeyBytes, i)}
	}
	// With such long keys, the burst fills more than 4,096 pages, which is the most that one listing reads.
	const burst, perBatch = 60_000, 250
	proposeBurst := func(want fsm.Outcome, command func(fsm.RecordID) fsm.Command) {
		for first := 0; first < burst; first += perBatch {
			calls := make([]Call, perBatch)
			for i := range calls {
				calls[i].Command = command(idOf(first + i))
			}
			waitFor(t, "a batch of the burst", func() bool {
				results, _, err := n.Propose(t.Context(), calls...)
				return err == nil && !slices.ContainsFunc(results, func(r fsm.Result) bool { return r.Outcome != want })
			})
		}
	}
	proposeBurst(fsm.Granted, func(id fsm.RecordID) fsm.Command { return claim(id, "a") })

	abandoned := claim(idOf(burst), "a")
	abandoned.LeaseMs = 1_000
	abandoned.AtMostOnce = true
	mustPropose(t, n, abandoned)
	waitFor(t, "the end of the lease", func() bool {
		var v fsm.View
		assert.Must(t, n.read(func(m *fsm.Machine) { v = m.Peek(abandoned.ID, n.State.clock.nowMs()) }))
		return v.State == fsm.StateLapsed
	})

	assert.Equal(t, "blocked keys behind the burst", n.LapsedLocks()[tenant].Blocked.Count, 1)

	proposeBurst(fsm.Deleted, func(id fsm.RecordID) fsm.Command { return fsm.Delete{ID: id} })
	preview, more, err := n.PreviewDeletion(t.Context(), fsm.DeleteRecords{Tenant: tenant, Scope: "orders"})
	assert.Must(t, err)
	assert.Equal(t, "locks in the preview", preview.Locks, 1)
	assert.Equal(t, "the preview is incomplete", more, false)
	found, _, err := n.ListLocks(t.Context(), fsm.LockQuery{Tenant: tenant, Limit: 10}, "")
	assert.Must(t, err)
	assert.Equal(t, "locks on the first page", len(found), 1)
}
