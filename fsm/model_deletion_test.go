package fsm

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// modelDeletion remembers the very records that were there at its beginning, so it needs no mark to tell them from later ones.
type modelDeletion struct {
	Deletion
	older map[*modelRecord]bool
	// withdrawn are the locks that a withdrawal has let lapse since the beginning. If that was in the same millisecond, the lock
	// counts as lapsed from the start, but the search may have passed it while it was live.
	withdrawn map[*modelRecord]bool
}

func (o *model) noteWithdrawal(id RecordID, r *modelRecord) {
	for _, x := range o.deletions.running {
		x.withdrawn[r] = id.Scope == x.Scope && strings.HasPrefix(id.Key, x.Prefix)
	}
}

// modelDeletions is the model's part of deletions.
type modelDeletions struct {
	running, ended []*modelDeletion
	begun          int64
	tenant         TenantID // the deleted one, or 0
	// events are those of the deleted tenant. They are copied from the machine before a step, because the model has no events.
	events map[uint64]bool
}

func (o *model) beginDeletion(x Deletion) Result {
	o.deletions.begun++
	x.Number, x.StartedAtMs, x.startedMs = o.deletions.begun, o.wall(), o.now
	older := make(map[*modelRecord]bool)
	for id, r := range o.records {
		older[r] = id.Scope == x.Scope && strings.HasPrefix(id.Key, x.Prefix)
	}
	o.deletions.running = append(o.deletions.running, &modelDeletion{x, older, make(map[*modelRecord]bool)})
	return Result{Outcome: Deleted, Count: x.Number}
}

// deleteRecords takes it that there are never too many deletions.
func (o *model) deleteRecords(c DeleteRecords) Result {
	if o.level < 6 || o.tenants[c.Tenant] == nil || c.Tenant == o.deletions.tenant {
		return Result{Outcome: NotFound}
	}
	for _, x := range o.deletions.running {
		if x.Tenant == c.Tenant && x.Scope == c.Scope && x.Prefix == c.Prefix {
			return Result{Outcome: OK, Count: x.Number}
		}
	}
	return o.beginDeletion(Deletion{Tenant: c.Tenant, Scope: c.Scope, Prefix: c.Prefix})
}

func (o *model) deleteTenant(id TenantID) Result {
	s := &o.deletions
	switch {
	case o.level < 6 || o.tenants[id] == nil || id == s.tenant:
		return Result{Outcome: NotFound}
	case !o.tenants[id].Suspended:
		return Result{Outcome: Conflict}
	}
	own := func(x *modelDeletion) bool { return x.Tenant == id }
	s.tenant, s.running, s.ended = id, slices.DeleteFunc(s.running, own), slices.DeleteFunc(s.ended, own)
	o.tenants[id] = &Tenant{ID: id, Suspended: true}
	delete(o.used, id)
	delete(o.control.keys, id)
	delete(o.control.days, id)
	return o.beginDeletion(Deletion{Tenant: id, Whole: true})
}

// deletionStep lets the last step remove all that is left, named or not. So the machine differs if its search has missed something.
func (o *model) deletionStep(c DeletionStep) Result {
	s := &o.deletions
	at := slices.IndexFunc(s.running, func(x *modelDeletion) bool { return x.Number == c.Deletion })
	if at < 0 {
		return Result{Outcome: NotFound}
	}
	if c.Epoch != 1 {
		return Result{Outcome: Conflict}
	}
	x, result := s.running[at], Result{Outcome: OK}
	for id, r := range o.records {
		named := slices.Contains(c.Records, RecordPosition{id.Scope, id.Key})
		if id.Tenant != x.Tenant || o.find(id) == nil || !c.Last && !named {
			continue
		}
		takesLock := x.older[r]
		if x.withdrawn[r] {
			takesLock = named
		}
		switch {
		case r.completed != nil && (x.Whole || x.older[r]):
			x.Records++
		case x.Whole || takesLock && r.leaseEnd <= x.startedMs:
			x.Locks++
		default:
			continue
		}
		result.Count++
		o.set(id, nil)
	}
	for _, seq := range c.Events {
		if x.Whole && s.events[seq] {
			delete(s.events, seq)
			x.Events++
			result.Count++
		}
	}
	if !c.Last {
		return result
	}
	if x.Whole {
		if len(s.events) > 0 {
			return Result{Outcome: Conflict, Count: result.Count}
		}
		maps.DeleteFunc(o.records, func(id RecordID, _ *modelRecord) bool { return id.Tenant == x.Tenant })
		maps.DeleteFunc(o.expired, func(_ *modelRecord, id RecordID) bool { return id.Tenant == x.Tenant })
	}
	x.Scope, x.Prefix, x.EndedAtMs, x.KeptLocks = "", "", max(1, o.wall()), c.KeptLocks
	s.running, s.ended = slices.Delete(s.running, at, at+1), append(s.ended, x)
	return result
}

func (tr *trial) copyEventsOfDeletedTenant() {
	s := &tr.model.deletions
	s.events = make(map[uint64]bool)
	eachEvent(tr.m.rows, func(e *Event) bool {
		if e.Tenant == s.tenant {
			s.events[e.ID.Seq] = true
		}
		return true
	})
}

func (tr *trial) compareDeletions() error {
	got := tr.m.Deletions()
	var want []Deletion
	for _, x := range slices.Concat(tr.model.deletions.running, tr.model.deletions.ended) {
		want = append(want, x.Deletion)
	}
	if !slices.Equal(got, want) {
		return fmt.Errorf("the deletions are\n%+v, want\n%+v", got, want)
	}
	return nil
}

// followErasedAudit wants the entries that were already compared to be a chain again, and to say nothing of the deleted tenant but
// its deletion.
func (tr *trial) followErasedAudit() error {
	entries, _ := tr.m.AuditLog(0, tr.audits)
	tr.lastHash = [32]byte{}
	for _, e := range entries {
		if e.Hash != chainHash(tr.lastHash, appendAuditEntry(nil, &e)) || e.Tenant == fmt.Sprint("ten_", tr.model.deletions.tenant-1) {
			return fmt.Errorf("after the tenant's deletion, entry %d of the audit log is %+v", e.Seq, e)
		}
		tr.lastHash = e.Hash
	}
	return nil
}

// nextDeletionCommand mostly draws what brings a deletion nearer to its end, because a history is short. Only tenant 2 is deleted, so
// that the rest of a history still has a tenant.
func (tr *trial) nextDeletionCommand(pick func(n int) int, tenant TenantID) Command {
	o := tr.model
	var cmd Command
	switch kind := pick(8); {
	case kind > 0 && o.level < Level6:
		return RaiseFeatureLevel{Level: Level6, Version: "v6"}
	case kind == 1 && len(tr.steps) > 0:
		return tr.steps[pick(len(tr.steps))]
	case kind > 2 && len(o.deletions.running) > 0:
		return tr.nextDeletionStep(pick, o.deletions.running[pick(len(o.deletions.running))].Number)
	case tenant == 1 || pick(3) == 0:
		cmd = DeleteRecords{Tenant: tenant, Scope: []string{"s", "s", "s", "t"}[pick(4)], Prefix: []string{"", "", "a", "ab"}[pick(4)]}
	case kind > 2 && !o.tenants[2].Suspended:
		return UpdateTenant{Tenant: 2, SetSuspended: true, Suspended: true}
	default:
		cmd = DeleteTenant{[]TenantID{2, 2, 2, 99}[pick(4)]}
	}
	if pick(2) == 0 {
		return Audited{Actor{Name: "ada", Role: "admin"}, cmd}
	}
	return cmd
}

// nextDeletionStep joins the steps of a leader's whole search, and mostly spoils the result in some way.
func (tr *trial) nextDeletionStep(pick func(n int) int, number int64) DeletionStep {
	c := DeletionStep{Deletion: number, Epoch: 1}
	for search := (DeletionSearch{}); !c.Last; {
		pending, _ := tr.m.NextStep(number, search)
		var found *DeletionStep
		if found, search = pending.Find(); found != nil {
			c.Records, c.Events = append(c.Records, found.Records...), append(c.Events, found.Events...)
			c.Last, c.KeptLocks = found.Last, found.KeptLocks
		}
	}
	// The order of locks depends on the hash seed, and a history must not.
	slices.SortFunc(c.Records, func(a, b RecordPosition) int { return strings.Compare(a.Key, b.Key) })
	switch pick(8) {
	case 0:
		c.Epoch++
	case 1:
		c.Events = nil
	case 2:
		c.Last = false
	case 3, 4: // one key, which the deletion may have to spare
		c.Records, c.Last = []RecordPosition{{"s", []string{"a", middlewaresKey}[pick(2)]}}, false
	}
	return c
}
