package fsm

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"regexp"
	"strings"
	"time"

	"github.com/syllecta/syllecta/fsm/store"
)

// model is the simplest implementation of the machine: one map, one clock, no encoding, no early removal. The random
// histories compare the machine with it.
type model struct {
	now     int64
	offset  int64 // of the wall clocks
	fence   uint64
	tenants map[TenantID]*Tenant
	used    map[TenantID]modelMonth
	records map[RecordID]*modelRecord
	// expired are the records whose keys were used again after they expired.
	expired map[*modelRecord]RecordID
	// eventBytes are copied from the machine: a claim can create a usage warning, and the model has no events.
	eventBytes, settledBytes [3]int64
	// members in the order in which they joined, removed in the order of removal
	members, removed []Member
	level            uint32
	version          string
	control          modelControl
	deletions        modelDeletions
}

// modelRecord is a lock, or the record that took its place. An endless lease ends at math.MaxInt64.
type modelRecord struct {
	attempt                          uint16
	owner, fingerprint               string
	token                            Token
	fence                            uint64
	leaseMs, leaseEnd, created, life int64
	completed                        *Record
	// begun is the date of the attempt that may have done the work, and earlier is what a grant says about it.
	begun, earlier int64
	// sole says that the lock was taken over, and only ever from its own owner.
	sole bool
	// protected says that the holder has sent AtMostOnce or Reconcile.
	protected bool
	// waits is what the lock waits for once it has lapsed, or "" if that follows from its other fields.
	waits WaitsFor
	// keepsLife says that a result does not inherit life, and announced that the holder has sent NewAttempt. Both need level 18.
	keepsLife, announced bool
	// holder is the lock's own, and takenFrom the one before it.
	holder, takenFrom Holder
}

// modelMonth is the month of a tenant's last grant, "2026-11", with the grants in it.
type modelMonth struct {
	month  string
	claims int64
}

// wall is the date.
func (o *model) wall() int64 { return max(0, o.now+o.offset) }

func (o *model) find(id RecordID) *modelRecord {
	r := o.records[id]
	if r != nil && o.now >= r.expires() {
		return nil
	}
	return r
}

func (r *modelRecord) expires() int64 {
	if r.completed != nil {
		return r.completed.ExpiresAtMs
	}
	if r.leaseEnd == math.MaxInt64 || r.life == 1 {
		return r.leaseEnd
	}
	return max(r.leaseEnd+600_000, r.created+r.life) // a holder that is ten minutes late still has its lock
}

// set replaces the record of a key; nil removes it.
func (o *model) set(id RecordID, r *modelRecord) {
	if old := o.records[id]; old != nil && o.find(id) == nil {
		o.expired[old] = id
	}
	if o.records[id] = r; r == nil {
		delete(o.records, id)
	}
}

// storedBytes adds up a tenant's records that expire in this hour or later, and its events.
func (o *model) storedBytes(tenant TenantID) (sum int64) {
	all := maps.Clone(o.expired)
	for id, r := range o.records {
		all[r] = id
	}
	for r, id := range all {
		size := 128 + len(r.owner)
		if r.completed != nil {
			size = len(r.completed.Headers) + len(r.completed.Body)
		}
		if id.Tenant == tenant && r.expires() >= o.now-o.now%3_600_000 {
			sum += int64(size + len(id.Scope) + len(id.Key) + len(r.fingerprint))
		}
	}
	return sum + o.eventBytes[tenant]
}

// never translates an endless instant into how the machine answers it.
func never(ms int64) int64 {
	if ms == math.MaxInt64 {
		return NeverMs
	}
	return ms
}

func (o *model) remaining(r *modelRecord) int64 {
	if r.leaseEnd == math.MaxInt64 {
		return NeverMs
	}
	return r.leaseEnd - o.now
}

func (o *model) endOf(leaseMs int64) int64 {
	if leaseMs == NeverMs {
		return math.MaxInt64
	}
	return o.now + leaseMs
}

func (o *model) apply(timestamp int64, cmd Command) Result {
	o.now = max(o.now, timestamp)
	switch c := cmd.(type) {
	case Claim:
		return o.claim(c)
	case Complete:
		return o.complete(c)
	case Renew:
		r := o.find(c.ID)
		if r == nil || r.completed != nil || r.token != c.Token {
			return Result{Outcome: LockLost}
		}
		if c.NewAttempt && o.level >= 6 {
			if r.begun = o.wall(); r.attempt > 1 {
				r.earlier = r.begun
			}
		}
		r.announced = r.announced || c.NewAttempt && o.level >= 18
		if !c.KeepLease {
			r.leaseMs = c.LeaseMs
		}
		r.leaseEnd = o.endOf(r.leaseMs)
		return Result{Outcome: Renewed, LeaseMs: r.leaseMs, LeaseEndMs: never(r.leaseEnd)}
	case Release:
		r := o.find(c.ID)
		if r == nil || r.completed != nil {
			return Result{Outcome: OK}
		}
		if r.token != c.Token {
			return Result{Outcome: LockLost}
		}
		if o.level >= 18 && r.protected && r.attempt > 1 && !r.announced {
			r.fingerprint = ""
			o.lapse(c.ID, r)
		} else {
			o.set(c.ID, nil)
		}
		return Result{Outcome: OK, Existed: true}
	case Withdraw:
		return o.withdraw(c)
	case Delete:
		return o.delete(c)
	case StartTerm:
		for _, r := range o.records {
			if r.leaseEnd > o.now && r.leaseEnd != math.MaxInt64 {
				r.leaseEnd += c.GraceMs
			}
		}
		return Result{Outcome: OK}
	case SetWallOffset:
		o.offset = c.OffsetMs
		return Result{Outcome: OK}
	case RecordUsage:
		return o.recordUsage(c)
	case Audited:
		return o.change(c.Command)
	}
	return o.change(cmd)
}

func (o *model) addMember(c AddMember) Result {
	for _, gone := range o.removed {
		if gone.NodeID == c.NodeID {
			return Result{Outcome: Conflict, Member: &gone}
		}
	}
	for i, x := range o.members {
		switch {
		case x.NodeID != c.NodeID:
			continue
		case x.DiskID == "" || c.DiskID == x.DiskID:
			x.DiskID = c.DiskID
		case c.DiskID != "":
			return Result{Outcome: Conflict, Member: &x}
		}
		x.NonVoter = c.NonVoter
		o.members[i] = x
		return Result{Outcome: OK, Existed: true, Member: &x}
	}
	if len(o.members) == 64 {
		return Result{Outcome: LimitReached, Limit: 64}
	}
	x := Member{NodeID: c.NodeID, DiskID: c.DiskID, NonVoter: c.NonVoter, JoinedAtMs: o.wall()}
	o.members = append(o.members, x)
	return Result{Outcome: OK, Member: &x}
}

func (o *model) removeMember(c RemoveMember) Result {
	for _, gone := range o.removed {
		if gone.NodeID == c.NodeID {
			return Result{Outcome: OK, Member: &gone}
		}
	}
	gone, existed := Member{NodeID: c.NodeID}, false
	for i, x := range o.members {
		if x.NodeID == c.NodeID {
			gone, existed = x, true
			o.members = append(o.members[:i:i], o.members[i+1:]...)
			break
		}
	}
	gone.RemovedAtMs = max(1, o.wall())
	if o.removed = append(o.removed, gone); len(o.removed) > 1024 {
		o.removed = o.removed[1:]
	}
	return Result{Outcome: OK, Existed: existed, Member: &gone}
}

// directory writes out level and members as dumpMembers does, tenants, plans and keys.
func (o *model) directory() string {
	var all []*Member
	for _, list := range [][]Member{o.members, o.removed} {
		for i := range list {
			all = append(all, &list[i])
		}
	}
	return fmt.Sprintf("%d %s\n%s%s", o.level, o.version, dumpMembers(all), o.dumpControl())
}

func (o *model) claim(c Claim) Result {
	r := o.decide(c)
	o.countAnswer(c.ID.Tenant, r)
	refusedByLapsed := r.Outcome == Blocked || r.Outcome == FingerprintMismatch && r.State == StateLapsed
	if refusedByLapsed && o.level >= 18 {
		o.find(c.ID).waits = "person"
	}
	return r
}

var modelSuffix = regexp.MustCompile(`#[0-9a-f]{16}$`)

// matches reports whether the claim is for the request that has made the record.
func (o *model) matches(r *modelRecord, c Claim) bool {
	suffixCounts := !r.protected && !c.AtMostOnce && !c.Reconcile
	if r.completed != nil {
		suffixCounts = o.level < 17
	}
	return modelMatches(r.fingerprint, c.Fingerprint, suffixCounts)
}

func modelMatches(a, b string, suffixCounts bool) bool {
	if a == "" || b == "" || a == b {
		return true
	}
	if suffixCounts || modelSuffix.MatchString(a) == modelSuffix.MatchString(b) {
		return false
	}
	a, b = modelSuffix.ReplaceAllString(a, ""), modelSuffix.ReplaceAllString(b, "")
	return a == "" || b == "" || a == b
}

func (o *model) withdraw(c Withdraw) Result {
	r := o.find(c.ID)
	switch {
	case r == nil || r.completed != nil || r.owner != c.Owner:
		return Result{Outcome: OK}
	case r.attempt == 1 || r.sole:
		o.set(c.ID, nil)
	default:
		o.lapse(c.ID, r)
	}
	return Result{Outcome: OK, Existed: true}
}

func (o *model) lapse(id RecordID, r *modelRecord) {
	if o.now < r.leaseEnd {
		r.leaseMs, r.leaseEnd = 1_000, o.now
		o.noteWithdrawal(id, r)
	}
}

func (o *model) delete(c Delete) Result {
	r, state := o.find(c.ID), o.view(c.ID).State
	if c.IfState != StateAbsent && c.IfState != state {
		return Result{Outcome: Conflict}
	}
	if o.level >= 18 && c.IfState == StateAbsent && state == StateLocked && r.protected {
		return Result{Outcome: Conflict}
	}
	o.set(c.ID, nil)
	return Result{Outcome: Deleted, Existed: r != nil}
}

var modelMiddlewareKey = regexp.MustCompile(`^[0-9a-f]{32}:`)

// waitsAfter returns what the lock of a protected claim is going to wait for.
func (o *model) waitsAfter(c Claim, fingerprint string) WaitsFor {
	switch {
	case o.level < 18 || !o.protects(c):
		return ""
	case c.Reconcile:
		return "reconcile"
	case fingerprint != "" && modelMiddlewareKey.MatchString(c.ID.Key):
		return "" // the lock is the middleware's only while it has its fingerprint, which a release can drop
	}
	return "person"
}

func (o *model) waitsFor(r *modelRecord, id RecordID) WaitsFor {
	switch {
	case o.level < 18:
		return ""
	case r.waits != "":
		return r.waits
	case !r.protected:
		return "retry"
	case r.fingerprint != "" && modelMiddlewareKey.MatchString(id.Key):
		return "expiry"
	}
	return "reconcile"
}

// protects reports whether the claim makes its lock block the key.
func (o *model) protects(c Claim) bool { return o.level >= 17 && (c.AtMostOnce || c.Reconcile) }

func (o *model) decide(c Claim) Result {
	r := o.find(c.ID)
	switch {
	case r == nil:
		return o.grant(c, 1, 0, false)
	case !o.matches(r, c):
		state := StateLocked
		if r.completed != nil {
			state = StateCompleted
		} else if o.now >= r.leaseEnd {
			state = StateLapsed
		}
		return Result{Outcome: FingerprintMismatch, State: state, Fingerprint: r.fingerprint}
	case r.completed != nil:
		return Result{Outcome: Cached, Record: o.shown(r)}
	case o.now >= r.leaseEnd && (r.protected || c.AtMostOnce) && !c.Reconcile:
		return Result{Outcome: Blocked, Fingerprint: r.fingerprint}
	case o.now >= r.leaseEnd:
		if c.Fingerprint == "" {
			c.Fingerprint = r.fingerprint
		}
		return o.grant(c, max(r.attempt, 1)+1, r.begun, r.owner == c.Owner && (r.attempt == 1 || r.sole))
	case r.owner == c.Owner:
		if !r.protected && r.waits != "person" {
			r.waits = o.waitsAfter(c, r.fingerprint)
		}
		r.protected = r.protected || o.protects(c)
		return Result{Outcome: Granted, Reentered: true, AtMostOnce: r.protected, Token: r.token, Fence: r.fence, LeaseMs: o.remaining(r),
			LeaseEndMs: never(r.leaseEnd), Fingerprint: r.fingerprint, Attempt: r.attempt, EarlierAttemptMs: r.earlier, SoleOwner: r.sole}
	}
	retry := int64(1500)
	if left := o.remaining(r); left != NeverMs && left < retry {
		retry = left
	}
	return Result{Outcome: InProgress, RetryAfterMs: retry, LeaseRemainingMs: o.remaining(r),
		LeaseEndMs: never(r.leaseEnd), Fingerprint: r.fingerprint}
}

func (o *model) grant(c Claim, attempt uint16, begun int64, sole bool) Result {
	if c.TTLTooLong {
		return Result{Outcome: TTLRefused}
	}
	if refused := o.newRecord(c.ID.Tenant); refused.Outcome != 0 {
		return refused
	}
	o.fence++
	r := &modelRecord{
		owner: c.Owner, fingerprint: c.Fingerprint, token: c.Token, fence: o.fence,
		leaseMs: c.LeaseMs, leaseEnd: o.endOf(c.LeaseMs), created: o.now, life: c.TTLMs, protected: o.protects(c),
		waits: o.waitsAfter(c, c.Fingerprint), keepsLife: c.LockOnlyTTL && o.level >= 18,
	}
	if o.level >= 5 {
		r.attempt = attempt
	}
	switch {
	case attempt == 1 && o.level >= 5:
		r.begun = o.wall()
	case attempt > 1 && o.level >= 6:
		r.begun, r.earlier, r.sole = begun, begun, sole
		r.takenFrom = o.find(c.ID).holder
	}
	r.holder = (&store.Lock{Owner: []byte(c.Owner), Fence: r.fence, DateMs: o.wall()}).Holder()
	o.set(c.ID, r)
	return Result{Outcome: Granted, Token: r.token, Fence: r.fence, LeaseMs: r.leaseMs, LeaseEndMs: never(r.leaseEnd),
		Fingerprint: r.fingerprint, Attempt: attempt, EarlierAttemptMs: r.earlier, SoleOwner: r.sole, AtMostOnce: r.protected}
}

// newRecord counts a record that is created, by whatever command, or refuses it.
func (o *model) newRecord(id TenantID) Result {
	tenant := o.tenants[id]
	if tenant == nil {
		return Result{Outcome: NotFound}
	}
	if tenant.Suspended {
		o.count(id, "rejected", 1)
		return Result{Outcome: TenantSuspended}
	}
	limit := tenant.MonthlyClaims
	if limit == 0 && tenant.Plan != "" {
		limit = o.control.plans[tenant.Plan].MonthlyClaims
	}
	today := time.UnixMilli(o.wall()).UTC()
	claims := o.claims(id)
	if limit != 0 && claims >= limit {
		o.count(id, "rejected", 1)
		reset := time.Date(today.Year(), today.Month()+1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()
		return Result{Outcome: UsageLimitExceeded, Limit: limit, ResetAtMs: reset}
	}
	stored := o.storedBytes(id)
	if o.level >= 5 {
		stored -= o.settledBytes[id]
	}
	if limit := o.control.plans[tenant.Plan].MaxStoredBytes; limit != 0 && stored >= limit {
		o.count(id, "rejected", 1)
		return Result{Outcome: StoredBytesExceeded, Limit: limit}
	}
	o.used[id] = modelMonth{today.Format("2006-01"), claims + 1}
	o.count(id, "claims", 1)
	return Result{}
}

func (o *model) complete(c Complete) Result {
	r := o.find(c.ID)
	if r != nil && r.completed != nil {
		old := r.completed
		if old.Status != c.Status || !bytes.Equal(old.Headers, c.Headers) || !bytes.Equal(old.Body, c.Body) {
			return Result{Outcome: AlreadyCompleted, Fingerprint: r.fingerprint}
		}
		return Result{Outcome: Stored, ExpiresAtMs: o.shown(r).ExpiresAtMs, Fingerprint: r.fingerprint}
	}
	if !c.Token.IsZero() && (r == nil || r.token != c.Token) {
		return Result{Outcome: LockLost}
	}
	if c.Token.IsZero() && r != nil {
		otherOwner := c.Owner != "" && strings.HasPrefix(r.owner, "o:") && r.owner != c.Owner
		if otherOwner || !modelMatches(r.fingerprint, c.Fingerprint, false) {
			return Result{Outcome: LockLost}
		}
	}
	if c.IfState != nil && o.view(c.ID).State != *c.IfState {
		return Result{Outcome: Conflict}
	}
	if r == nil {
		if refused := o.newRecord(c.ID.Tenant); refused.Outcome != 0 {
			return refused
		}
	}
	done := &modelRecord{completed: &Record{
		Status: c.Status, Headers: c.Headers, Body: c.Body, CreatedAtMs: o.wall(), ExpiresAtMs: o.now + c.TTLMs,
	}}
	if r != nil {
		done.fingerprint, done.completed.Fingerprint = r.fingerprint, r.fingerprint
		if o.level >= 5 {
			done.completed.Fence, done.completed.Attempt, done.completed.Owner = r.fence, r.attempt, []byte(r.owner)
			done.completed.Earlier = r.takenFrom
		}
		if c.InheritTTL && r.life != 1 && !r.keepsLife {
			done.completed.ExpiresAtMs = o.now + r.life
		}
	}
	for _, x := range o.deletions.running {
		if x.Tenant == c.ID.Tenant && (x.Whole || x.Scope == c.ID.Scope && strings.HasPrefix(c.ID.Key, x.Prefix)) {
			done.completed.DuringDeletion = x.Number
		}
	}
	o.set(c.ID, done)
	return Result{Outcome: Stored, ExpiresAtMs: o.shown(done).ExpiresAtMs, Fingerprint: done.fingerprint}
}

// shown is a completed record with the date at which it expires.
func (o *model) shown(r *modelRecord) Record {
	rec := *r.completed
	rec.ExpiresAtMs = o.date(rec.ExpiresAtMs)
	return rec
}

func (o *model) date(ms int64) int64 {
	if ms == math.MaxInt64 {
		return NeverMs
	}
	return max(0, ms+o.offset)
}

func (o *model) view(id RecordID) View {
	r := o.find(id)
	switch {
	case r == nil:
		return View{}
	case r.completed != nil:
		at := r.completed.ExpiresAtMs
		return View{State: StateCompleted, Record: o.shown(r), Fingerprint: r.fingerprint, ExpiresAtMs: o.date(at), ChangesAtMs: at}
	case o.now < r.leaseEnd:
		return View{State: StateLocked, Fingerprint: r.fingerprint, Owner: r.owner, LeaseRemainingMs: o.remaining(r),
			LeaseEndMs: never(r.leaseEnd), ExpiresAtMs: o.date(r.expires()), ChangesAtMs: never(r.leaseEnd), Fence: r.fence, Attempt: r.attempt,
			Earlier: r.takenFrom}
	default:
		return View{State: StateLapsed, Fingerprint: r.fingerprint, Owner: r.owner, LeaseEndMs: r.leaseEnd, ExpiresAtMs: o.date(r.expires()),
			ChangesAtMs: r.expires(), Fence: r.fence, Attempt: r.attempt, Earlier: r.takenFrom, WaitsFor: o.waitsFor(r, id)}
	}
}
