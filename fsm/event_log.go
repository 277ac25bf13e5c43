package fsm

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/fsm/store"
)

// EventLog holds the events as of one log index. It may be read while Apply runs.
type EventLog struct {
	rows      *store.View
	directory *Directory
}

// EventLog captures the events. Like Snapshot, it must not run beside anything else, and the caller must close it.
func (m *Machine) EventLog() EventLog { return EventLog{m.rows.Freeze(), m.directory} }

// Close lets the disk forget what only the log needs. The zero EventLog may be closed, too.
func (l EventLog) Close() { l.rows.Close() }

// Event returns a tenant's event with its payload, or nil.
func (l EventLog) Event(tenant TenantID, id EventID) *Event {
	e := eventAt(l.rows, tenant, id.Seq)
	if e == nil || e.ID != id {
		return nil
	}
	readPayload(l.rows, e)
	return e
}

// List returns a page of the selected events, newest first.
func (l EventLog) List(q EventQuery) (page EventPage) {
	s := eventSearch{EventLog: l, EventQuery: q}
	s.run(func(_ groupTally, _ int64, stored []byte) bool {
		if len(page.Events) == q.Limit {
			page.Next = page.Events[len(page.Events)-1].ID.Seq
			return false
		}
		page.Events = append(page.Events, storedEvent(stored))
		return true
	})
	page.Partial = s.partial
	return page
}

// Count counts events by provider, source, status and bucket, in that order. It ignores the query's Status, HasDuplicates, Mismatch,
// Unmatched, Unsettled, Before and Limit.
func (l EventLog) Count(q EventQuery) (counts []EventCount) {
	q.Status, q.HasDuplicates, q.Mismatch, q.Unmatched, q.Unsettled, q.Before = 0, false, false, false, false, 0
	s := eventSearch{EventLog: l, EventQuery: q, counting: true}
	places := make(map[EventCount]int)
	s.run(func(t groupTally, atMs int64, _ []byte) bool {
		g := s.group(t.group)
		if bucket := q.bucket(atMs); !g.placed || g.count.Bucket != bucket {
			g.count.Bucket = bucket
			if g.place, g.placed = places[g.count]; !g.placed {
				g.place, g.placed = len(counts), true
				places[g.count], counts = g.place, append(counts, g.count)
			}
		}
		counts[g.place].Events += int64(t.events)
		counts[g.place].Duplicates += int64(t.duplicates)
		if !g.sharesDuplicates || q.Destination != "" {
			counts[g.place].DuplicateWebhooks += int64(t.duplicates)
		}
		return true
	})
	slices.SortFunc(counts, compareCounts)
	return counts
}

func compareCounts(a, b EventCount) int {
	return cmp.Or(strings.Compare(a.Provider, b.Provider), cmp.Compare(a.Source, b.Source), cmp.Compare(a.Status, b.Status), cmp.Compare(a.Bucket, b.Bucket))
}

func (q *EventQuery) bucket(atMs int64) int {
	if q.Buckets <= 0 {
		return 0
	}
	return int(min((atMs-q.FromMs)/q.BucketMs, int64(q.Buckets-1)))
}

func (q *EventQuery) matchesTime(atMs int64) bool {
	return atMs >= q.FromMs && (q.ToMs == 0 || atMs < q.ToMs)
}

// eventSearch is one run of a query.
type eventSearch struct {
	EventLog
	EventQuery
	counting bool // the tally of a block may stand for its events
	partial  bool // see EventPage
	groups   map[string]*searchedGroup
	tallies  []groupTally // a buffer for pass
	// mayRead, unless it is nil, can end the search before each event's row. The query then has no Name or NamePrefix.
	mayRead func(seq uint64) bool
}

// searchedGroup is what a search knows of a group.
type searchedGroup struct {
	matches   bool
	byRawType bool       // the group lacks the RawType, and only those of its events match whose RawType does
	count     EventCount // without numbers
	place     int        // of count in the result, if placed
	placed    bool

	sharesDuplicates bool
}

// maxSearchedGroups bounds what a search remembers: each event may have a type of its own.
const maxSearchedGroups = 4_096

func (s *eventSearch) group(group []byte) *searchedGroup {
	if g := s.groups[string(group)]; g != nil {
		return g
	}
	if s.groups == nil || len(s.groups) == maxSearchedGroups {
		s.groups = make(map[string]*searchedGroup)
	}
	e := sampleOf(group)
	g := &searchedGroup{count: EventCount{Provider: e.Provider, Status: e.StatusIn(s.directory)}, sharesDuplicates: e.sharesDuplicates}
	if s.BySource {
		g.count.Source = e.Source
	}
	typeMatches := s.matchesType(&e)
	g.byRawType = !typeMatches && !e.allTypesGrouped
	g.matches = (s.Provider == "" || s.Provider == e.Provider) && (s.Source == "" || s.Source == e.SourceName) &&
		(typeMatches || g.byRawType) && (!s.Unsettled || !e.Status.Settled()) &&
		(s.Status == 0 || s.Status == g.count.Status) && (!s.HasDuplicates || e.Duplicates > 0) && (!s.Mismatch || e.Mismatch) &&
		(s.Destination == "" || s.Destination == cmp.Or(e.Destination, DefaultDestination)) && (!s.Unmatched || e.Unmatched())
	s.groups[string(group)] = g
	return g
}

// matchesGroup reports whether an event matches in all but time and name.
func (s *eventSearch) matchesGroup(group, stored []byte) bool {
	g := s.group(group)
	return g.matches && (!g.byRawType || MatchesPattern(s.Type, storedRawType(stored)))
}

// run calls visit for the selected events until it returns false, newest first unless it is counting or OldestFirst. stored is for storedEvent, and
// nil for the tally of a block.
func (s *eventSearch) run(visit func(t groupTally, atMs int64, stored []byte) bool) {
	before, more := cmp.Or(s.Before, math.MaxUint64), true
	visitRow := func(key, row []byte) bool {
		if more = s.mayRead == nil || s.mayRead(numberIn(key)); !more {
			return false
		}
		t, atMs, stored := splitEventRow(row)
		if s.matchesTime(atMs) && s.matchesGroup(t.group, stored) && (s.Name == "" && s.NamePrefix == "" || s.matchesName(storedEvent(stored))) {
			more = visit(t, atMs, stored)
		}
		return more
	}
	if seqs, ok := s.named(); ok && !s.OldestFirst {
		for _, seq := range slices.Backward(seqs) {
			if row, ok := s.rows.Get(eventKey(s.Tenant, seq)); ok && seq < before && !visitRow(nil, row) {
				return
			}
		}
		return
	}
	backwards := !s.counting && !s.OldestFirst
	// scan reads the blocks of a tier that begin at from ≤ Seq < to, and below the last tier the events.
	var scan func(tier int, from, to uint64)
	scan = func(tier int, from, to uint64) {
		if tier == len(blockTiers) {
			s.rows.Scan(eventKey(s.Tenant, min(max(from, s.After+1), to)), eventKey(s.Tenant, to), backwards, visitRow)
			return
		}
		kind := blockTiers[tier].kind
		s.rows.Scan(rowKey(kind, uint32(s.Tenant), from), rowKey(kind, uint32(s.Tenant), to), backwards, func(key, row []byte) bool {
			if b := decodeBlock(row); !s.pass(&b, visit) {
				scan(tier+1, numberIn(key), min(b.lastSeq+1, to))
			}
			return more
		})
	}
	scan(0, 0, before)
}

// pass reports whether the search need not look into a block: it has nothing selected, or visit has counted its tallies.
func (s *eventSearch) pass(b *eventBlock, visit func(t groupTally, atMs int64, stored []byte) bool) bool {
	if b.lastSeq <= s.After || b.latestMs < s.FromMs || s.ToMs != 0 && b.earliestMs >= s.ToMs {
		return true
	}
	whole := s.counting && s.Name == "" && s.matchesTime(b.earliestMs) && s.matchesTime(b.latestMs) &&
		s.bucket(b.earliestMs) == s.bucket(b.latestMs)
	s.tallies = s.tallies[:0]
	for rest := b.tallies; len(rest) > 0; {
		var t groupTally
		t, rest = cutTally(rest)
		if g := s.group(t.group); g.matches {
			if !whole || g.byRawType {
				return false
			}
			s.tallies = append(s.tallies, t)
		}
	}
	for _, t := range s.tallies {
		visit(t, b.earliestMs, nil)
	}
	return true
}

// maxNamedEvents is how many events of one name are looked up. For more, the search reads the blocks.
const maxNamedEvents = 20_000

// named returns, in order, the Seq of every event that may have the query's Name or NamePrefix. ok is false without either, or if too
// many have the Name.
func (s *eventSearch) named() (seqs []uint64, ok bool) {
	if s.Name == "" && s.NamePrefix != "" {
		return s.prefixed(), true
	}
	if s.Name == "" {
		return nil, false
	}
	if id, ok := ParseEventID(s.Name); ok {
		seqs = append(seqs, id.Seq)
	}
	followers := []byte{0, '/'}
	if strings.Contains(s.Name, "/") {
		followers = followers[:1]
	}
	for _, next := range followers {
		from, to := append(providerIDsFrom(s.Tenant, s.Name), next), append(providerIDsFrom(s.Tenant, s.Name), next+1)
		s.rows.Scan(from, to, false, func(key, _ []byte) bool {
			seqs = append(seqs, binary.BigEndian.Uint64(key[len(key)-8:]))
			return len(seqs) <= maxNamedEvents
		})
	}
	if len(seqs) > maxNamedEvents {
		return nil, false
	}
	slices.Sort(seqs)
	return slices.Compact(seqs), true
}

// prefixed returns, in order, the Seq of the events that may have the query's NamePrefix. If too many have it, these are the first
// of the provider's ids, and so any that equal it, and the newest of our own.
func (s *eventSearch) prefixed() (seqs []uint64) {
	collect := func(from, to []byte, backwards bool) {
		most := len(seqs) + maxNamedEvents
		s.rows.Scan(from, to, backwards, func(key, _ []byte) bool {
			if len(seqs) == most {
				s.partial = true
				return false
			}
			seqs = append(seqs, binary.BigEndian.Uint64(key[len(key)-8:]))
			return true
		})
	}
	from := providerIDsFrom(s.Tenant, s.NamePrefix)
	collect(from, store.PrefixEnd(from), false)
	if first, last, ok := seqsWithPrefix(s.NamePrefix); ok {
		collect(eventKey(s.Tenant, first), append(eventKey(s.Tenant, last), 0), true)
	}
	slices.Sort(seqs)
	return slices.Compact(seqs)
}

// seqsWithPrefix returns the Seq of the first and the last EventID that begins with prefix; ok is false if none does.
func seqsWithPrefix(prefix string) (first, last uint64, ok bool) {
	lowest, highest := EventID{}.String(), EventID{math.MaxUint64, math.MaxUint64}.String()
	if len(prefix) < len(eventIDPrefix) || len(prefix) > len(lowest) {
		return 0, 0, false
	}
	from, ok := ParseEventID(prefix + lowest[len(prefix):])
	to, _ := ParseEventID(prefix + highest[len(prefix):])
	return from.Seq, to.Seq, ok
}
