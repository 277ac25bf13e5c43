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

// A listing reads the state in small parts, one at a time. maxListedParts is how many parts are read for one page, whether
// of locks or of completed records. In the lock table, that many parts hold about 200,000 locks.
//
// A page covers at most about 2,000 scopes or principals. With a filter by time, status or takeover, it compares at most
// 8,192 results.
const maxListedParts = 64

// ErrCursor means that a cursor is invalid, or out of date because another node leads or the state was replaced. The
// caller starts from the beginning.
var ErrCursor = errors.New("the cursor is invalid or out of date")

// listing is a random prefix that all cursors of ListLocks begin with. A new one is chosen when the process starts and when
// the state is replaced, which invalidates older cursors.
type listing [8]byte

func newListing() (l listing) {
	_, _ = rand.Read(l[:]) // never fails (crypto/rand)
	return l
}

// cursor encodes a position as a cursor. At the end of the listing (`more` is false) it returns "".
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

// ListLocks lists at most query.Limit locks of a tenant, starting at the cursor that an earlier call returned. It ignores
// query.After. A lock that exists during the whole listing is listed. A lock that is granted or ends meanwhile may be
// missing.
//
// next is "" on the last page. A page may be empty although it is not the last. ListLocks can fail with ErrNotLeader,
// ErrCursor, or an error of CatchUp.
func (q *requests) ListLocks(ctx context.Context, query fsm.LockQuery, cursor string) (
	found []fsm.HeldLock, next string, err error) {
	if query.Key != "" {
		return q.findLocks(ctx, query, cursor)
	}
	if !q.clusterView.IsLeader() {
		return nil, "", ErrNotLeader
	}
	term := q.clusterView.readyTerm.Load()
	if err := q.leadership.confirmer.confirm(ctx); err != nil {
		return nil, "", err
	}
	list := q.state.listing.Load()
	if query.After, err = list.position(cursor); err != nil {
		return nil, "", err
	}
	limit := query.Limit
	more := true
	err = q.searches.run(ctx, query.Tenant, func() bool {
		query.Limit = limit - len(found)
		var part []fsm.HeldLock
		q.state.read(func(m *fsm.Machine) { part, query.After, more = m.ListLocks(query, q.state.clock.nowMs()) })
		found = append(found, part...)
		return more && len(found) < limit
	})

	next = list.cursor(query.After, more)
	if err != nil || !q.leadership.servedBy(ctx, term) || q.state.listing.Load() != list || ctx.Err() != nil {
		return nil, "", ErrUnavailable
	}
	return found, next, nil
}

// findLocks is ListLocks for one key. It looks the key up in each scope, so its cursors name a scope.
func (q *requests) findLocks(ctx context.Context, query fsm.LockQuery, cursor string) (
	found []fsm.HeldLock, next string, err error) {
	at, err := recordPosition(cursor)
	if err != nil {
		return nil, "", err
	}
	limit := query.Limit
	more := true
	err = q.browse(ctx, func() error {
		return q.searches.run(ctx, query.Tenant, func() bool {
			query.Limit = limit - len(found)
			var part []fsm.HeldLock
			q.state.read(func(m *fsm.Machine) { part, at.Scope = m.FindLocks(query, at.Scope, q.state.clock.nowMs()) })
			found = append(found, part...)
			more = at.Scope != ""
			return more && len(found) < limit
		})
	})
	if err != nil {
		return nil, "", err
	}
	return found, recordCursor(at, more), nil
}

// recordCursorMark is the prefix of the cursors in listings of completed records and of scopes. Such a cursor names a scope
// and a key, so it stays valid when another node becomes leader.
const recordCursorMark = "r."

// recordCursor encodes a position as a cursor. At the end of the listing (`more` is false) it returns "".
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
	if !marked || err != nil || len(b) == 0 {
		return fsm.RecordPosition{}, ErrCursor
	}
	scopeBytes := int(b[0])
	names := b[1:]
	if scopeBytes == 0 || scopeBytes > fsm.MaxScopeBytes || scopeBytes > len(names) {
		return fsm.RecordPosition{}, ErrCursor
	}
	return fsm.RecordPosition{Scope: string(names[:scopeBytes]), Key: string(names[scopeBytes:])}, nil
}

// ListRecords lists at most query.Limit completed records of a tenant, ordered by scope and key. It starts at the cursor
// that an earlier call returned, even on another node, and ignores query.After.
//
// next is "" on the last page. A page may be empty although it is not the last. The errors are those of ListLocks.
func (q *requests) ListRecords(ctx context.Context, query fsm.RecordQuery, cursor string) (
	found []fsm.ListedRecord, next string, err error) {
	query.After, err = recordPosition(cursor)
	ofOtherScope := cursor != "" && query.Scope != "" && query.After.Scope != query.Scope
	if err != nil || ofOtherScope {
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

// ListScopes lists the scopes in which a tenant has completed records or locks. Its pages and cursors work like those of
// ListRecords.
func (q *requests) ListScopes(ctx context.Context, tenant fsm.TenantID, limit int, cursor string) (
	scopes []string, next string, err error) {
	query := fsm.RecordQuery{Tenant: tenant, OnePerScope: true, Limit: limit + 1}
	if query.After, err = recordPosition(cursor); err != nil {
		return nil, "", err
	}
	var records []fsm.ListedRecord
	var more bool
	err = q.browse(ctx, func() (err error) {
		// Completing a record removes its lock. Read the locks before the completed records, so that a record that is
		// completed between the two reads is not missed by both.
		q.state.read(func(m *fsm.Machine) { scopes = m.LockScopes(query) })
		records, query.After, more, err = q.recordPage(ctx, query)
		return err
	})
	if err != nil {
		return nil, "", err
	}

	// The scopes at and after the cursor belong to the next page, so drop them here.
	if more {
		end, _ := slices.BinarySearch(scopes, query.After.Scope)
		scopes = scopes[:end]
	}
	for i := range records {
		scopes = append(scopes, records[i].Scope)
	}
	slices.Sort(scopes)
	scopes = slices.Compact(scopes)
	if len(scopes) > limit {
		return scopes[:limit], recordCursor(fsm.RecordPosition{Scope: scopes[limit]}, true), nil
	}
	return scopes, recordCursor(query.After, more), nil
}

// browse calls the function `read`, and makes sure that this node is the leader before and after that call. If browse
// returns an error, the data that `read` has collected is incomplete or out of date.
func (q *requests) browse(ctx context.Context, read func() error) error {
	list := q.state.listing.Load()
	var failure error
	err := q.leadership.readLeading(ctx, func() { failure = read() })
	if err == nil && (q.state.listing.Load() != list || ctx.Err() != nil) {
		return ErrUnavailable
	}
	return cmp.Or(failure, err)
}

// recordPage reads one page of completed records. It reads from a frozen view of the store, so that log entries can be
// applied meanwhile.
func (q *requests) recordPage(ctx context.Context, query fsm.RecordQuery) (
	found []fsm.ListedRecord, next fsm.RecordPosition, more bool, err error) {
	var records fsm.RecordLog
	err = q.state.capture(func(m *fsm.Machine) { records = m.RecordLog() })
	defer records.Close()
	if err != nil {
		return nil, next, false, err
	}
	defer q.state.catch(&err)
	limit := query.Limit
	nowMs := q.state.clock.nowMs()
	err = q.searches.run(ctx, query.Tenant, func() bool {
		query.Limit = limit - len(found)
		var part []fsm.ListedRecord
		part, query.After, more = records.List(query, nowMs)
		found = append(found, part...)
		return more && len(found) < limit
	})
	return found, query.After, more, err
}

// lapsedFresh is how long the count of lapsed locks is cached if the lock table is large. A lock is lapsed if its lease
// expired before a result was saved.
const lapsedFresh = 10 * time.Second

// lapsedCount caches the latest count of lapsed locks. mu guards the fields. It is held while the locks are being counted,
// and is taken before State.mu. Each count creates a new map, so a map that a caller has received never changes.
type lapsedCount struct {
	mu       sync.Mutex
	byTenant map[fsm.TenantID]fsm.LapsedLocks
	until    time.Time
}

// LapsedLocks counts the lapsed locks in this node's state, by tenant. It reads at most maxListedParts parts of the lock
// table. If the table has more than one part, the count is cached for lapsedFresh, so that many callers cost no more than
// one. The caller must not change the map.
func (s *State) LapsedLocks() map[fsm.TenantID]fsm.LapsedLocks {
	c := &s.lapsed
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Now().Before(c.until) {
		return c.byTenant
	}
	c.byTenant = make(map[fsm.TenantID]fsm.LapsedLocks)
	at := fsm.LockCursor(0)
	nowMs := s.clock.nowMs()
	for parts, more := 0, true; more && parts < maxListedParts; parts++ {
		s.read(func(m *fsm.Machine) { at, more = m.CountLapsed(c.byTenant, at, nowMs) })
		if more {
			c.until = time.Now().Add(lapsedFresh)
		}
	}
	return c.byTenant
}
