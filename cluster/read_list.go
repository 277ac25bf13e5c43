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
	"github.com/syllecta/syllecta/internal/ctxtime"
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

// ScanEvents calls visit for one page of a tenant's events with their payloads, newest first. The node continues to apply
// log entries during the scan. All other searches wait while visit runs, so visit must not block.
//
// ScanEvents returns a cursor, `next`. To get the following page, pass it as query.Before. After the last page, it is 0.
// ScanEvents returns the same errors as ListEvents. After an error, the caller must discard the events that it has seen.
func (q *requests) ScanEvents(ctx context.Context, query fsm.EventQuery, visit fsm.EventVisitor) (next uint64, err error) {
	events, err := q.eventLog(ctx)
	if err != nil {
		return 0, err
	}
	defer events.Close()
	defer q.state.catch(&err)
	more := true
	err = q.searches.run(ctx, query.Tenant, func() bool {
		query.Before = events.Scan(query, func(e *fsm.Event) (decodedBytes int, _ bool) {
			decodedBytes, more = visit(e)
			return decodedBytes, more
		})
		return more && query.Before != 0
	})
	return query.Before, err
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

// InSearchTurn runs the function `work`, and schedules it like one of the tenant's searches. Searches run one at a time in
// order to limit their CPU time. So InSearchTurn first waits for the tenant's turn, and `work` must not block. InSearchTurn
// returns ErrUnavailable if ctx ends during the wait.
func (q *requests) InSearchTurn(ctx context.Context, tenant fsm.TenantID, work func()) error {
	if !q.searches.take(ctx, tenant, work) {
		return ErrUnavailable
	}
	return nil
}

const (
	// Searches may run without a pause for searchBurst. After that, they pause for as long as they have run, and so use at
	// most half a CPU.
	searchBurst = time.Second
	// searchPatience limits the time spent on one page of a listing. After that time, a search returns what it has found so
	// far, instead of waiting for another turn (see searchTurns).
	searchPatience = 2 * time.Second
)

// searchTurns limits the CPU time of searches, which are listings of locks and records. A search runs in short steps, called
// turns, and only one turn runs at a time. Tenants take turns, and so do the searches of one tenant. A search waits for its
// turn instead of being refused, because programs that page through a listing do not expect status 429. The zero value is
// ready for use.
//
// A search first takes its tenant's semaphore, and then the semaphore `running`. So each tenant has at most one search that
// waits for `running`. mu guards the map, and the creation of `running`.
type searchTurns struct {
	mu       sync.Mutex
	running  chan struct{}                  // a semaphore with one slot, which is held during a turn
	byTenant map[fsm.TenantID]chan struct{} // one such semaphore per tenant, held by the search that is next or has its turn
	// Each turn must be made up for by a pause of the same length. paidAt is the time at which that will be true of all past
	// turns. Only the holder of `running` may use this field.
	paidAt time.Time
}

// run produces one page of a listing. It calls the function `part` repeatedly, once per turn. It stops when `part` returns
// false, when the time for the page has passed (searchPatience), or after maxListedParts calls. It returns ErrUnavailable if
// ctx ends before the first call.
func (t *searchTurns) run(ctx context.Context, tenant fsm.TenantID, part func() (more bool)) error {
	patience := searchPatience
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/2)
	}
	patient, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	more := true
	turn := func() { more = part() }
	if !t.take(ctx, tenant, turn) {
		return ErrUnavailable
	}
	for parts := 1; more && parts < maxListedParts && t.take(patient, tenant, turn); {
		parts++
	}
	return nil
}

// take waits for the tenant's turn, and then calls the function `turn`. If ctx ends first, it returns false without calling
// that function.
func (t *searchTurns) take(ctx context.Context, tenant fsm.TenantID, turn func()) bool {
	for _, slot := range t.slots(tenant) {
		select {
		case slot <- struct{}{}:
			defer func() { <-slot }()
		case <-ctx.Done():
			return false
		}
	}
	if rest := time.Until(t.paidAt.Add(-searchBurst)); rest > 0 {
		ctxtime.Sleep(ctx, rest)
	}
	if ctx.Err() != nil {
		return false
	}
	start := time.Now()
	turn()
	if t.paidAt.Before(start) {
		t.paidAt = start
	}
	t.paidAt = t.paidAt.Add(2 * time.Since(start))
	return true
}

// slots returns the two semaphores that a turn needs, in the order in which to take them. The map needs no cleanup, because
// the number of tenants, including deleted ones, is limited.
func (t *searchTurns) slots(tenant fsm.TenantID) [2]chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.running == nil {
		t.running = make(chan struct{}, 1)
		t.byTenant = make(map[fsm.TenantID]chan struct{})
	}
	if t.byTenant[tenant] == nil {
		t.byTenant[tenant] = make(chan struct{}, 1)
	}
	return [2]chan struct{}{t.byTenant[tenant], t.running}
}
