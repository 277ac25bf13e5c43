package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// eventTraffic makes up commands and queries for thousands of events: enough for many blocks, and for queues beyond their heads.
type eventTraffic struct {
	*journal
	*rand.Rand
	ids     []EventID
	tenants []TenantID // of ids
}

func newEventTraffic(t *testing.T, seed uint64, plan Plan) *eventTraffic {
	x := &eventTraffic{journal: connectedJournal(t, plan), Rand: rand.New(rand.NewPCG(seed, 1))}
	x.apply(0, CreateTenant{PublicID: "ten_2", Slug: "other", Name: "Other"})
	for i, tenant := range []TenantID{1, 1, 2} {
		s := aSource()
		s.Tenant, s.PublicID, s.Name, s.Provider = tenant, fmt.Sprint("src_", i+2), fmt.Sprint("n", i), pickOf(x, "stripe", "github")
		x.apply(0, PutSource{Source: s})
	}
	return x
}

func pickOf[T any](x *eventTraffic, values ...T) T { return values[x.IntN(len(values))] }

func (x *eventTraffic) providerID() string {
	return fmt.Sprint("id", x.IntN(1_500), pickOf(x, "", "", "/a", "/a/b", "\x00"))
}

// step applies an entry.
func (x *eventTraffic) step() {
	cmds := make([]Command, 1+x.IntN(6))
	for i := range cmds {
		cmds[i] = x.command()
	}
	for _, r := range x.entry(x.m.ClockMs()+pickOf[int64](x, 0, 1, 60_000, 600_000), cmds...) {
		if r.Outcome == EventAccepted {
			x.ids, x.tenants = append(x.ids, r.Event.ID), append(x.tenants, r.Event.Tenant)
		}
	}
}

func (x *eventTraffic) command() Command {
	source := *x.m.Directory().SourceByID(pickOf[SourceID](x, 1, 1, 1, 2, 3, 4))
	kind := x.IntN(1_000)
	if kind < 500 || len(x.ids) == 0 {
		c := anEvent(x.providerID())
		c.Tenant, c.Source, c.Nonce, c.BodyHash[0] = source.Tenant, source.ID, 1+x.Uint64N(9), byte(x.IntN(2))
		c.Type = pickOf(x, "payment.failed", "payment.succeeded", "order.paid", "", fmt.Sprint("rare.", x.IntN(300)))
		c.RawType = []string{"raw", "payment.failed", "order.made"}[kind%3]
		c.Payload = fmt.Appendf(nil, "%*d", x.IntN(300), kind)
		return c
	}
	at := x.IntN(len(x.ids))
	tenant, id := x.tenants[at], x.ids[at]
	if due := x.m.DueEvents(x.m.ClockMs(), upTo(3)); len(due) > 0 && x.IntN(3) > 0 {
		e := pickOf(x, due...)
		tenant, id = e.Tenant, e.ID
	}
	switch e := x.m.Event(tenant, id); {
	case kind < 880 && e != nil:
		return ReportAttempt{Tenant: tenant, Event: id, Number: e.Attempts + 1, NextAtMs: x.m.ClockMs() + x.Int64N(dayMs),
			Attempt: Attempt{StatusCode: 500, Replay: e.Replay, Answer: "sealed"}, Result: pickOf(x, DeliverySucceeded, DeliveryRetry, DeliveryFailed),
			SetPayload: x.IntN(2) == 0, Form: pickOf(x, PayloadNone, PayloadPartial), Payload: []byte("x")}
	case kind < 950:
		return ReplayEvents{Tenant: tenant, Events: []EventID{id}, Nonce: "n"}
	case kind < 990:
		return IgnoreEvents{Tenant: tenant, Events: []EventID{id}}
	case kind < 999:
		source.Disabled = x.IntN(4) == 0
		return PutSource{Source: source, IfRevision: source.Revision}
	default:
		return SetWallOffset{pickOf[int64](x, 0, -dayMs, dayMs)}
	}
}

func (x *eventTraffic) query() EventQuery {
	q := EventQuery{
		Tenant: pickOf[TenantID](x, 1, 1, 2), Provider: pickOf(x, "", "", "github"), Source: pickOf(x, "", "", "", "n0"),
		Type: pickOf(x, "", "", "", "payment.*", "order.paid", "rare.1*"), Status: pickOf(x, 0, EventStatus(x.IntN(int(eventStatusEnd)))),
		HasDuplicates: x.IntN(6) == 0, Mismatch: x.IntN(9) == 0, BySource: x.IntN(2) == 0, Limit: pickOf(x, 1, 50, 500),
		Before: pickOf(x, 0, x.Uint64N(uint64(len(x.ids))+1)),
	}
	if x.IntN(4) == 0 {
		q.Name = pickOf(x, x.providerID(), pickOf(x, x.ids...).String())
	}
	if lasts := x.m.ClockMs() - noon2026 + 1; x.IntN(2) == 0 {
		q.FromMs = noon2026 + x.Int64N(lasts)/60_000*60_000
		q.ToMs, q.Buckets, q.BucketMs = pickOf(x, 0, q.FromMs+x.Int64N(lasts)), x.IntN(5), 1+x.Int64N(lasts/2+1)
	}
	return q
}

// answerSlowly answers a query from all events, which are in order.
func answerSlowly(all []*Event, d *Directory, q EventQuery) (page EventPage, counts []EventCount) {
	for _, e := range slices.Backward(all) {
		if e.Tenant != q.Tenant || q.Provider != "" && q.Provider != e.Provider || q.Source != "" && q.Source != e.SourceName ||
			e.ReceivedAtMs < q.FromMs || q.ToMs != 0 && e.ReceivedAtMs >= q.ToMs || !q.matchesType(e) || !q.matchesName(e) {
			continue
		}
		c := EventCount{Provider: e.Provider, Status: e.StatusIn(d)}
		if q.BySource {
			c.Source = e.Source
		}
		if q.Buckets > 0 {
			c.Bucket = min(int((e.ReceivedAtMs-q.FromMs)/q.BucketMs), q.Buckets-1)
		}
		at, found := slices.BinarySearchFunc(counts, c, compareCounts)
		if !found {
			counts = slices.Insert(counts, at, c)
		}
		counts[at].Events++
		counts[at].Duplicates += int64(e.Duplicates)
		counts[at].DuplicateWebhooks += int64(e.Duplicates) // each source of this traffic has one destination
		switch {
		case q.Before != 0 && e.ID.Seq >= q.Before, q.Status != 0 && q.Status != c.Status, q.HasDuplicates && e.Duplicates == 0, q.Mismatch && !e.Mismatch:
		case len(page.Events) == q.Limit:
			page.Next = page.Events[q.Limit-1].ID.Seq
		default:
			page.Events = append(page.Events, e)
		}
	}
	return page, counts
}
