package backoffice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
)

// The API lists locks in no particular order, and sorting one of its pages would only look like an order. So each page of a
// list reads all matching locks, sorts them, and shows its part. If there are too many, the list keeps the API's order.

const (
	// maxRounds limits the API requests for one listing. Each request searches a limited number of records, and may find no match.
	maxRounds = 16
	// filterTimeLimit is how long a filtered listing keeps requesting pages. The list then offers a link to continue.
	filterTimeLimit = 2 * time.Second
	// maxSortedLocks limits how many locks in one state a page reads in order to sort them.
	maxSortedLocks = 10_000
	// maxAPIPage is the most records that the API returns in one response.
	maxAPIPage = 1_000
)

// A list with sorted locks has cursors of its own. Any other cursor is the API's.
const (
	// olderMark is followed by the time and the fence of the last lock that the previous page has shown.
	olderMark   = "older."
	olderCursor = olderMark + "%d.%d"
	// completedMark is followed by the API's cursor for the completed records, which come after the locks.
	completedMark = "completed."
)

// errWaitsForIgnored means that the leader has responded with all lapsed locks, instead of those that were asked for. A leader
// of 0.17.0 does that, and so does any leader below feature level 18.
var errWaitsForIgnored = errors.New("the leader ignores the filter waitsFor")

// recordList is one page of a list of records.
type recordList struct {
	locks     []types.Lock
	completed []types.CompletedRecord
	// next is the cursor of the following page, or "".
	next string
	// searched is how many records were compared with the query's filter.
	searched int64
	// unsorted is set if the locks are in the API's order.
	unsorted bool
}

// listRecords returns a page of the records that a query selects: the locks, newest first, and then the completed records.
func (v *visit) listRecords(ctx context.Context, q types.LockQuery) (recordList, error) {
	if q.State == "completed" || q.Status != "" { // a lock has no status
		return v.readRecords(ctx, q)
	}
	if cursor, ok := strings.CutPrefix(q.Cursor, completedMark); ok {
		return v.addCompleted(ctx, recordList{}, q, cursor)
	}
	if q.Cursor != "" && !strings.HasPrefix(q.Cursor, olderMark) {
		return v.readUnsorted(ctx, q)
	}

	list, complete, err := v.readAllLocks(ctx, q)
	if err != nil {
		return recordList{}, err
	}
	if !complete {
		q.Cursor = ""
		return v.readUnsorted(ctx, q)
	}
	if err := list.keepPage(q.Cursor, int(q.Limit)); err != nil {
		return recordList{}, err
	}
	if list.next != "" || q.State != "any" {
		return list, nil
	}
	return v.addCompleted(ctx, list, q, "")
}

// readRecords follows the API's cursors until it has q.Limit records.
func (v *visit) readRecords(ctx context.Context, q types.LockQuery) (list recordList, err error) {
	wanted := q.Limit
	q.Limit = min(wanted, maxAPIPage)
	start := time.Now()
	for round := range maxRounds {
		page, err := v.api.Locks(ctx, q)
		if round > 0 && client.CodeOf(err) == "rate_limited" {
			break
		}
		if err != nil {
			return recordList{}, err
		}
		if page.Searched != nil {
			list.searched += *page.Searched
		}
		for _, lock := range page.Records {
			if q.WaitsFor != "" && lock.WaitsFor == "" {
				return recordList{}, errWaitsForIgnored
			}
		}
		list.locks = append(list.locks, page.Records...)
		list.completed = append(list.completed, page.Completed...)
		q.Cursor = page.Cursor

		full := int64(len(list.locks)+len(list.completed)) >= wanted
		outOfTime := q.Filtered() && time.Since(start) > filterTimeLimit
		if q.Cursor == "" || full || outOfTime {
			break
		}
	}
	list.next = q.Cursor
	return list, nil
}

func (v *visit) readUnsorted(ctx context.Context, q types.LockQuery) (recordList, error) {
	list, err := v.readRecords(ctx, q)
	list.unsorted = true
	return list, err
}

// readAllLocks returns the locks that a query selects, newest first. `complete` is false if it could not read them all.
func (v *visit) readAllLocks(ctx context.Context, q types.LockQuery) (all recordList, complete bool, err error) {
	states := []string{q.State}
	if q.State == "any" {
		states = []string{"locked", "lapsed"} // a lock that lapses between the two reads is found twice, instead of being missed
	}
	q.Cursor = ""
	q.Limit = maxSortedLocks
	for _, state := range states {
		q.State = state
		found, err := v.readRecords(ctx, q)
		if err != nil || found.next != "" {
			return recordList{}, false, err
		}
		all.locks = append(found.locks, all.locks...) // of a lock that was found twice, the later state comes first, and stays
		all.searched += found.searched
	}
	slices.SortStableFunc(all.locks, newestFirst)
	all.locks = slices.CompactFunc(all.locks, func(a, b types.Lock) bool { return a.Fence == b.Fence })
	return all, true, nil
}

func newestFirst(a, b types.Lock) int {
	return cmp.Or(b.LockedAt.Compare(a.LockedAt.Time), cmp.Compare(b.Fence, a.Fence))
}

// keepPage reduces the sorted locks to the page at a cursor. Each lock counts as searched on only one page.
func (l *recordList) keepPage(cursor string, limit int) error {
	if cursor != "" {
		var lastShown types.Lock
		var lockedAtMs int64
		if _, err := fmt.Sscanf(cursor, olderCursor, &lockedAtMs, &lastShown.Fence); err != nil {
			return badInput("The cursor in this URL is invalid.")
		}
		lastShown.LockedAt = types.TimeOf(lockedAtMs)
		l.locks = slices.DeleteFunc(l.locks, func(lock types.Lock) bool { return newestFirst(lock, lastShown) <= 0 })
		l.searched = int64(len(l.locks))
	}
	if older := len(l.locks) - limit; older > 0 {
		l.locks = l.locks[:limit]
		l.searched -= int64(older)
		last := &l.locks[limit-1]
		l.next = fmt.Sprintf(olderCursor, last.LockedAt.UnixMilli(), last.Fence)
	}
	return nil
}

// addCompleted adds a page of completed records to the end of a list. cursor is the API's.
func (v *visit) addCompleted(ctx context.Context, list recordList, q types.LockQuery, cursor string) (recordList, error) {
	q.State = "completed"
	q.Cursor = cursor
	found, err := v.readRecords(ctx, q)
	if err != nil {
		return recordList{}, err
	}
	list.completed = found.completed
	list.searched += found.searched
	if found.next != "" {
		list.next = completedMark + found.next
	}
	return list, nil
}

// sayOrder says how the page's rows are sorted.
func (l *recordList) sayOrder() string {
	var sentences []string
	switch {
	case len(l.locks) == 0:
	case l.unsorted:
		sentences = append(sentences, "There are too many locks to sort, so they are in no particular order. Filter them to see the newest first.")
	default:
		sentences = append(sentences, "The newest lock comes first.")
	}
	if len(l.completed) > 0 {
		sentences = append(sentences, "Completed records are sorted by scope and key.")
	}
	return strings.Join(sentences, " ")
}
