package backoffice

import (
	"context"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/words"
)

// lockCounts has the number of locks in each tab of the records page. As in the API, `lapsed` includes the blocked keys.
type lockCounts struct {
	blocked, lapsed, locked int64
	// known is false if the API has counted nothing, as below feature level 18. partial is set if it has counted only a part of the locks.
	known, partial bool
}

// countLocks counts the locks that match a query's filters, in all states. One request covers about 200,000 locks.
func (v *visit) countLocks(ctx context.Context, q types.LockQuery) (counts lockCounts, err error) {
	q.State = "any"
	q.Count = true
	q.Limit = 1 // below feature level 18, the leader ignores Count, and lists the records
	start := time.Now()
	for round := range maxRounds {
		page, err := v.api.Locks(ctx, q)
		if round > 0 && client.CodeOf(err) == "rate_limited" {
			break
		}
		if err != nil || page.Counts == nil {
			return lockCounts{}, err
		}
		counts.known = true
		counts.blocked += page.Counts.Blocked
		counts.lapsed += page.Counts.Lapsed
		counts.locked += page.Counts.Locked
		q.Cursor = page.Cursor
		if q.Cursor == "" || time.Since(start) > filterTimeLimit {
			break
		}
	}
	counts.partial = q.Cursor != ""
	return counts, nil
}

// format formats one of the counts for its tab.
func (c lockCounts) format(n int64) string {
	switch {
	case !c.known:
		return ""
	case c.partial:
		return words.Number(n) + "+"
	default:
		return words.Number(n)
	}
}

// say returns the headline of the records page. `filtered` is set if the counts cover only the locks that match a filter.
func (c lockCounts) say(filtered bool) string {
	var matching, atLeast string
	if filtered {
		matching = "matching "
	}
	if c.partial {
		atLeast = "At least "
	}

	var sentences []string
	other := ""
	if c.blocked > 0 {
		other = "other "
		sentences = append(sentences, atLeast+count(c.blocked, matching+"key is", matching+"keys are")+" blocked.")
	}
	if n := c.lapsed - c.blocked; n > 0 {
		sentences = append(sentences, atLeast+count(n, other+matching+"lock", other+matching+"locks")+" lapsed without a result.")
	}
	switch {
	case len(sentences) > 0:
		return strings.Join(sentences, " ")
	case !c.known:
		return "Locks are counted from feature level 18 on."
	case c.partial:
		return "No " + matching + "lapsed locks found so far."
	default:
		return "No " + matching + "lapsed locks."
	}
}
