package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/syllecta/syllecta/fsm"
)

// maxListedParts is how many parts of the lock table one ListLocks searches: about 200,000 locks. It also bounds the parts
// of a listing of completed records.
const maxListedParts = 64

// ErrCursor means that a cursor is invalid, or out of date because another node leads or the state was replaced. The
// caller starts from the beginning.
var ErrCursor = errors.New("the cursor is invalid or out of date")

// listing identifies the cursors of this process and state.
type listing [8]byte

func newListing() (l listing) {
	_, _ = rand.Read(l[:]) // never fails (crypto/rand)
	return l
}

// cursor encodes a position; "" is the end.
func (l listing) cursor(at fsm.LockCursor, more bool) string {
	if !more {
		return ""
	}
	return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(l[:], uint32(at)))
}

// position decodes a cursor; "" is the beginning.
func (l listing) position(cursor string) (fsm.LockCursor, error) {
	if cursor == "" {
		return 0, nil
	}
	b, err := base64.RawURLEncoding.DecodeString(cursor)
	if err != nil || len(b) != len(l)+4 || listing(b) != l {
		return 0, ErrCursor
	}
	return fsm.LockCursor(binary.BigEndian.Uint32(b[len(l):])), nil
}

// ListLocks lists at most query.Limit locks of a tenant, from the cursor that an earlier call returned. It ignores
// query.After. Locks that exist during the whole listing are listed; those granted or ended meanwhile may be missing.
// next is "" at the end. Before that, a call may return no locks. It returns ErrNotLeader, ErrCursor, or an error of
// CatchUp.
func (q *requests) ListLocks(ctx context.Context, query fsm.LockQuery, cursor string) (found []fsm.HeldLock, next string, err error) {
	if query.Key != "" {
		return q.findLocks(ctx, query, cursor)
	}
	if !q.roster.IsLeader() {
		return nil, "", ErrNotLeader
	}
	term := q.roster.readyTerm.Load()
	if err := q.leadership.confirmer.confirm(ctx); err != nil {
		return nil, "", err
	}
	list := q.state.listing.Load()
	if query.After, err = list.position(cursor); err != nil {
		return nil, "", err
	}
	limit, more := query.Limit, true
	err = q.searches.run(ctx, query.Tenant, func() bool {
		query.Limit = limit - len(found)
		var part []fsm.HeldLock
		q.state.read(func(m *fsm.Machine) { part, query.After, more = m.ListLocks(query, q.state.clock.nowMs()) })
		found = append(found, part...)
		return more && len(found) < limit
	})
	next = list.cursor(query.After, more)
	if err != nil || !q.leadership.servedBy(term) || q.state.listing.Load() != list || ctx.Err() != nil {
		return nil, "", ErrUnavailable
	}
	return found, next, nil
}

// findLocks is ListLocks for one key. It looks into each scope, and its cursors are those of scopes.
func (q *requests) findLocks(ctx context.Context, query fsm.LockQuery, cursor string) (found []fsm.HeldLock, next string, err error) {
	at, err := recordPosition(cursor)
	if err != nil {
		return nil, "", err
	}
	limit, more := query.Limit, true
	err = q.browse(ctx, func() error {
		return q.searches.run(ctx, query.Tenant, func() bool {
			query.Limit = limit - len(found)
			var part []fsm.HeldLock
			q.state.read(func(m *fsm.Machine) { part, at.Scope = m.FindLocks(query, at.Scope, q.state.clock.nowMs()) })
			found, more = append(found, part...), at.Scope != ""
			return more && len(found) < limit
		})
	})
	if err != nil {
		return nil, "", err
	}
	return found, recordCursor(at, more), nil
}

// recordCursorMark begins the cursors of completed records and of scopes. They name a scope and a key, so every leader accepts them.
const recordCursorMark = "r."

// recordCursor encodes a position; "" is the end.
func recordCursor(at fsm.RecordPosition, more bool) string {
	if !more {
		return ""
	}
	return recordCursorMark + base64.RawURLEncoding.EncodeToString(append([]byte{byte(len(at.Scope))}, at.Scope+at.Key...))
}

// recordPosition decodes a cursor; "" is the beginning.
func recordPosition(cursor string) (fsm.RecordPosition, error) {
	if cursor == "" {
		return fsm.RecordPosition{}, nil
	}
	text, marked := strings.CutPrefix(cursor, recordCursorMark)
	b, err := base64.RawURLEncoding.DecodeString(text)
	if !marked || err != nil || len(b) == 0 || b[0] == 0 || b[0] > fsm.MaxScopeBytes || len(b) <= int(b[0]) {
		return fsm.RecordPosition{}, ErrCursor
	}
	return fsm.RecordPosition{Scope: string(b[1 : 1+b[0]]), Key: string(b[1+b[0]:])}, nil
}

// ListRecords lists at most query.Limit completed records of a tenant by scope and key, from the cursor that an earlier call
// returned on any node. It ignores query.After. next is "" at the end. Before that, a call may return no records. Its errors are
// those of ListLocks.
func (q *requests) ListRecords(ctx context.Context, query fsm.RecordQuery, cursor string) (found []fsm.ListedRecord, next string, err error) {
	query.After, err = recordPosition(cursor)
	if err != nil || cursor != "" && query.Scope != "" && query.After.Scope != query.Scope {
		return nil, "", ErrCursor
	}
	var more bool
	err = q.browse(ctx, func() (err error) {
		found, query.After, more, err = q.recordPage(ctx, query)
		return err
	})
	if err != nil {
		return nil, "", err
	}
	return found, recordCursor(query.After, more), nil
}

// ListScopes lists the scopes in which a tenant has completed records or locks, as ListRecords lists records.
func (q *requests) ListScopes(ctx context.Context, tenant fsm.TenantID, limit int, cursor string) (scopes []string, next string, err error) {
	query := fsm.RecordQuery{Tenant: tenant, OnePerScope: true, Limit: limit + 1}
	if query.After, err = recordPosition(cursor); err != nil {
		return nil, "", err
	}
	var records []fsm.ListedRecord
	var more bool
	err = q.browse(ctx, func() (err error) {
		// The locks are first, so that one that is completed meanwhile is found as a record.
		q.state.read(func(m *fsm.Machine) { scopes = m.LockScopes(query) })
		records, query.After, more, err = q.recordPage(ctx, query)
		return err
	})
	if err != nil {
		return nil, "", err
	}
	if more { // the next page has those from there on
		end, _ := slices.BinarySearch(scopes, query.After.Scope)
		scopes = scopes[:end]
	}
	for i := range records {
		scopes = append(scopes, records[i].Scope)
	}
	slices.Sort(scopes)
	if scopes = slices.Compact(scopes); len(scopes) > limit {
		return scopes[:limit], recordCursor(fsm.RecordPosition{Scope: scopes[limit]}, true), nil
	}
	return scopes, recordCursor(query.After, more), nil
}

// browse calls read on the leader. After an error, what it has read is incomplete or out of date.
func (q *requests) browse(ctx context.Context, read func() error) error {
	list := q.state.listing.Load()
	var failure error
	err := q.leadership.readLeading(ctx, func() { failure = read() })
	if err == nil && (q.state.listing.Load() != list || ctx.Err() != nil) {
		return ErrUnavailable
	}
	return cmp.Or(failure, err)
}

// recordPage reads a page while entries are applied.
func (q *requests) recordPage(ctx context.Context, query fsm.RecordQuery) (found []fsm.ListedRecord, next fsm.RecordPosition, more bool, err error) {
	var records fsm.RecordLog
	err = q.state.capture(func(m *fsm.Machine) { records = m.RecordLog() })
	defer records.Close()
	if err != nil {
		return nil, next, false, err
	}
	defer q.state.catch(&err)
	limit, nowMs := query.Limit, q.state.clock.nowMs()
	err = q.searches.run(ctx, query.Tenant, func() bool {
		query.Limit = limit - len(found)
		var part []fsm.ListedRecord
		part, query.After, more = records.List(query, nowMs)
		found = append(found, part...)
		return more && len(found) < limit
	})
	return found, query.After, more, err
}

// lapsedFresh is how long the count of a large lock table is used again.
const lapsedFresh = 10 * time.Second

// lapsedCount is the latest count of lapsed locks.
type lapsedCount struct {
	mu       sync.Mutex
	byTenant map[fsm.TenantID]fsm.LapsedLocks
	until    time.Time
}

// LapsedLocks counts the lapsed locks in this node's state, among as many locks as one ListLocks searches. If the table
// has several parts, the count may be lapsedFresh old, so that many callers cost no more than one. The caller must not
// change the map.
func (s *State) LapsedLocks() map[fsm.TenantID]fsm.LapsedLocks {
	c := &s.lapsed
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Now().Before(c.until) {
		return c.byTenant
	}
	c.byTenant = make(map[fsm.TenantID]fsm.LapsedLocks)
	at, nowMs := fsm.LockCursor(0), s.clock.nowMs()
	for parts, more := 0, true; more && parts < maxListedParts; parts++ {
		s.read(func(m *fsm.Machine) { at, more = m.CountLapsed(c.byTenant, at, nowMs) })
		if more {
			c.until = time.Now().Add(lapsedFresh)
		}
	}
	return c.byTenant
}
