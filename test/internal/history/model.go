package history

import (
	"cmp"
	"fmt"
	"math"
	"time"
)

// Verb is what an operation asks for.
type Verb uint8

const (
	Claim Verb = iota
	Put
	Get
	Delete
	Renew
	Release
	Withdraw // a release by owner
)

var verbNames = [...]string{"claim", "put", "get", "delete", "renew", "release", "withdraw"}

func (v Verb) String() string { return verbNames[v] }

// Result is the response that an operation got. The comment beside each value names the verbs that can get that response,
// and then any fields of the Operation that the response sets.
type Result uint8

const (
	Unknown    Result = iota // any verb: no response, so the operation may have taken effect at any time after its call
	Granted                  // claim: GotToken and Fence are set
	InProgress               // claim
	Done                     // put, renew, release, withdraw; delete, for which Existed is set
	LockLost                 // put, renew, release
	Completed                // claim and get: GotBody is set; put: the record already has a different body
	Absent                   // get
	Locked                   // get
	Lapsed                   // get
	Blocked                  // claim
	Mismatch                 // claim: the record has another fingerprint
	Conflict                 // delete
	Refused                  // any verb: not done, for a reason that has nothing to do with the record
)

var resultNames = [...]string{
	"?", "granted", "in progress", "done", "lock lost", "completed", "absent", "locked", "lapsed", "blocked",
	"mismatch", "conflict", "refused",
}

// Operation is one request about one key in a recorded history, together with its response. Instants are nanoseconds since
// the history began. Where the comment of a field names verbs, only those verbs use the field.
type Operation struct {
	Verb  Verb
	Owner string // claim, withdraw
	Token string // put (optional), renew, release
	Body  string // put
	Lease int64  // claim, renew: nanoseconds
	Waits bool   // claim

	AtMostOnce, Reconcile bool   // claim
	Fingerprint           string // claim (optional)
	TTLDays               int    // claim (optional)
	NewAttempt            bool   // renew
	IfLocked              bool   // delete: it has ifState=locked

	ViaListener bool // it went to the Redis-compatible endpoint; see listenerSteps
	Batched     bool // it was one operation of a batch
	Repeated    bool // the client had sent that batch before

	Call, End int64

	Result   Result
	GotToken string
	Fence    uint64
	GotBody  string
	GotDays  int // get: the time until the record expires, rounded to days; 0 if the client did not look
	Existed  bool
	Client   int
	Key      string
	Note     string // explains a refusal or a lost response to the reader
}

// EndOfTime is the End of an operation that is not known to have ended.
const EndOfTime = math.MaxInt64

func (o *Operation) kind() string {
	if o.Batched {
		return "batched " + o.Verb.String()
	}
	if o.Verb == Delete && o.IfLocked {
		return "delete if locked"
	}
	return o.Verb.String()
}

func (o *Operation) String() string {
	s := fmt.Sprintf("%s %s", o.kind(), o.Key)
	for _, part := range []struct{ name, value string }{
		{"owner", o.Owner}, {"token", o.Token}, {"body", o.Body}, {"fingerprint", o.Fingerprint},
	} {
		if part.value != "" {
			s += fmt.Sprintf(" %s=%s", part.name, part.value)
		}
	}
	if o.AtMostOnce {
		s += " atMostOnce"
	}
	if o.Reconcile {
		s += " reconcile"
	}
	if o.TTLDays != 0 {
		s += fmt.Sprintf(" ttl=%dd", o.TTLDays)
	}
	if o.NewAttempt {
		s += " newAttempt"
	}
	s += " → " + resultNames[o.Result]
	switch {
	case o.GotToken != "":
		s += fmt.Sprintf(" token=%s fence=%d", o.GotToken, o.Fence)
	case o.GotBody != "":
		s += " body=" + o.GotBody
	case o.Verb == Delete:
		s += fmt.Sprintf(" existed=%t", o.Existed)
	}
	if o.GotDays != 0 {
		s += fmt.Sprintf(" expires in %dd", o.GotDays)
	}
	if o.Note != "" {
		s += " (" + o.Note + ")"
	}
	return s
}

// How long a record is kept if its claim has no TTL. No history lasts long enough for a record to expire.
const (
	defaultDays       = 1
	protectedLockDays = 30
)

// keyState is the model's state of one key. It follows the documented behaviour of a record at the highest feature level, and
// ignores the implementation.
type keyState struct {
	locked      bool
	completed   bool
	owner       string // set if locked is true
	protected   bool   // the holder has sent AtMostOnce or Reconcile
	shared      bool   // another owner has held the lock before
	takenOver   bool   // the lock has replaced a lapsed one, even one of the same owner
	newAttempt  bool   // the holder has sent NewAttempt
	lapsed      bool   // a release has ended the lease, so the lock is known to have lapsed
	fingerprint string
	ttlDays     int // of the claim that got the lock; 0 if it had none
	// token and fence are "" and 0 for a lock that was granted to a claim that was never answered.
	token string
	fence uint64
	// leaseFrom is the instant at which the client sent the claim or renewal that started the lease. So the lease cannot end
	// before leaseFrom + lease.
	leaseFrom, lease int64
	// givenBack says that the lock was granted to a waiting claim whose client may have stopped waiting. In that case the
	// node releases the lock without a request, so the lock may disappear at any time.
	givenBack bool
	body      string // set if completed is true
	// since is the earliest instant at which the key can have been in this state. If the state could only be reached after a
	// lease had expired, or after an unanswered operation was called, `since` is the last such instant.
	since int64
	// goneBy applies only to locks of the Redis-compatible endpoint. It is the instant by which the lock must be gone: calls
	// that begin later must not find it.
	//
	// A node may attempt a client's claim twice, and respond with the result of the second attempt. The model adds the first
	// attempt as an operation of its own (see lostAttempt). If that attempt got the lock, goneBy is the End of the client's
	// claim. By then the first attempt's lock is gone: the second attempt has either replaced it with a new lock, or found
	// that it no longer exists. For all other locks, goneBy is EndOfTime.
	goneBy int64
}

// lapse returns the earliest instant at which the lease can have expired.
func (s *keyState) lapse() int64 { return s.leaseFrom + s.lease }

// mayHaveLapsed reports whether the lease can have expired by the end of o.
func (s *keyState) mayHaveLapsed(o *Operation) bool { return o.End >= s.lapse() }

// mayBeLive reports whether the key can have a lock whose lease has not expired.
func (s *keyState) mayBeLive() bool { return s.locked && !s.lapsed }

// keptDays returns the TTL of the lock or of the result.
func (s *keyState) keptDays() int {
	if s.protected {
		return cmp.Or(s.ttlDays, protectedLockDays)
	}
	return cmp.Or(s.ttlDays, defaultDays)
}

// steps returns every state that can follow s if the operation o takes effect in s and gets its recorded result. It returns
// an empty list if that result is impossible in s.
func steps(s keyState, o *Operation) []keyState {
	if o.End < s.since {
		return cannot
	}
	next := stepsFrom(s, o)
	if s.givenBack {
		next = append(next, stepsFrom(keyState{}, o)...)
	}
	for i := range next {
		next[i].since = max(next[i].since, s.since)
	}
	return next
}

func stepsFrom(s keyState, o *Operation) []keyState {
	if o.ViaListener {
		return listenerSteps(s, o)
	}
	switch o.Verb {
	case Claim:
		return claimSteps(s, o)
	case Put:
		return putSteps(s, o)
	case Get:
		return getSteps(s, o)
	case Delete:
		return deleteSteps(s, o)
	case Renew:
		return renewSteps(s, o)
	case Withdraw:
		return withdrawSteps(s, o)
	default:
		return releaseSteps(s, o)
	}
}

// stays returns s as the only possible next state.
func stays(s keyState) []keyState { return []keyState{s} }

// cannot is the empty list of next states: the operation's result is impossible.
var cannot []keyState

// mayBeFree reports whether the claim o can get a new lock in this state.
func (s *keyState) mayBeFree(o *Operation) bool {
	if s.locked {
		return s.mayHaveLapsed(o) && !s.blocks(o)
	}
	return !s.completed
}

// blocks reports whether the lock refuses the claim o once it has lapsed.
func (s *keyState) blocks(o *Operation) bool { return (s.protected || o.AtMostOnce) && !o.Reconcile }

// mismatches reports whether the claim o is for another request than the lock or the result.
func (s *keyState) mismatches(o *Operation) bool {
	return s.fingerprint != "" && o.Fingerprint != "" && s.fingerprint != o.Fingerprint
}

// grantTo returns the state after the claim o has got a new lock.
func (s *keyState) grantTo(o *Operation) keyState {
	grant := keyState{locked: true, owner: o.Owner, token: o.GotToken, fence: o.Fence, leaseFrom: o.Call, lease: o.Lease}
	grant.protected = o.AtMostOnce || o.Reconcile
	grant.fingerprint = cmp.Or(o.Fingerprint, s.fingerprint)
	grant.ttlDays = o.TTLDays
	if s.locked {
		grant.since = s.lapse()
		grant.takenOver = true
		grant.shared = s.shared || s.owner != o.Owner
	}
	return grant
}

func claimSteps(s keyState, o *Operation) []keyState {
	if s.mismatches(o) {
		if o.Result == Mismatch || o.Result == Unknown {
			return stays(s)
		}
		return cannot
	}
	switch o.Result {
	case Unknown:
		return unknownClaimSteps(s, o)
	case Granted:
		return grantedClaimSteps(s, o)
	case InProgress:
		if s.mayBeLive() && s.owner != o.Owner {
			return stays(s)
		}
	case Blocked:
		if s.locked && s.mayHaveLapsed(o) && s.blocks(o) {
			return stays(s)
		}
	case Completed:
		if s.completed && s.body == o.GotBody {
			return stays(s)
		}
	}
	return cannot
}

// unknownClaimSteps covers a claim without a response, which may or may not have got the lock.
func unknownClaimSteps(s keyState, o *Operation) []keyState {
	if !s.mayBeFree(o) {
		return stays(s)
	}
	grant := s.grantTo(o)
	grant.givenBack = o.Waits && !s.locked
	// A waiting claim may take over a lapsed lock after its client has stopped waiting. The node then does not release the
	// lock, but shortens its lease to one second.
	if o.Waits && s.locked {
		grant.lease = min(grant.lease, int64(time.Second))
	}
	return []keyState{s, grant}
}

// grantedClaimSteps covers a granted claim, which either got its owner's existing lock again, or got a new lock.
func grantedClaimSteps(s keyState, o *Operation) []keyState {
	var next []keyState

	sameOwner := s.mayBeLive() && s.owner == o.Owner
	sameLock := s.token == o.GotToken && s.fence == o.Fence
	if sameOwner && (s.token == "" || sameLock) {
		reentered := s
		reentered.token = o.GotToken
		reentered.fence = o.Fence
		reentered.givenBack = false
		next = append(next, reentered)
	}

	newerLock := s.token != o.GotToken && s.fence < o.Fence
	if s.mayBeFree(o) && (!s.locked || newerLock) {
		next = append(next, s.grantTo(o))
	}
	return next
}

func putSteps(s keyState, o *Operation) []keyState {
	lost := o.Token != "" && !s.completed && (!s.locked || s.token != o.Token)
	different := s.completed && s.body != o.Body
	saved := keyState{completed: true, body: o.Body, fingerprint: s.fingerprint, ttlDays: s.ttlDays}
	switch {
	case o.Result == Unknown && (lost || different):
		return stays(s)
	case o.Result == Unknown:
		return []keyState{s, saved}
	case o.Result == LockLost && lost, o.Result == Completed && different:
		return stays(s)
	case o.Result == Done && !lost && !different:
		return stays(saved)
	default:
		return cannot
	}
}

func getSteps(s keyState, o *Operation) []keyState {
	if o.GotDays != 0 && o.GotDays != s.keptDays() {
		return cannot
	}
	fits := false
	switch o.Result {
	case Completed:
		fits = s.completed && s.body == o.GotBody
	case Absent:
		fits = !s.completed && !s.locked
	case Locked:
		fits = s.mayBeLive()
	case Lapsed:
		fits = s.locked && s.mayHaveLapsed(o)
	}
	if fits {
		return stays(s)
	}
	return cannot
}

func deleteSteps(s keyState, o *Operation) []keyState {
	deleted := s.deletedBy(o)
	switch {
	case o.Result == Unknown:
		return append(stays(s), deleted...)
	case o.Result == Conflict && s.mayRefuseDeletion(o):
		return stays(s)
	case o.Result == Done && o.Existed == (s.locked || s.completed):
		return deleted
	default:
		return cannot
	}
}

// deletedBy returns the state after the deletion o has succeeded, if it can. Only a deletion with IfLocked removes a live
// protected lock (L8).
func (s *keyState) deletedBy(o *Operation) []keyState {
	switch {
	case o.IfLocked && !s.mayBeLive():
		return cannot
	case o.IfLocked || !s.protected:
		return stays(keyState{})
	case s.mayHaveLapsed(o):
		return stays(keyState{since: s.lapse()})
	default:
		return cannot
	}
}

func (s *keyState) mayRefuseDeletion(o *Operation) bool {
	if o.IfLocked {
		return !s.locked || s.mayHaveLapsed(o)
	}
	return s.protected && s.mayBeLive()
}

func renewSteps(s keyState, o *Operation) []keyState {
	held := s.locked && s.token == o.Token
	renewed := s
	renewed.leaseFrom = o.Call
	renewed.lease = o.Lease
	renewed.lapsed = false
	renewed.newAttempt = s.newAttempt || o.NewAttempt
	switch {
	case o.Result == Unknown && held:
		return []keyState{s, renewed}
	case o.Result == Unknown, o.Result == LockLost && !held:
		return stays(s)
	case o.Result == Done && held:
		return stays(renewed)
	default:
		return cannot
	}
}

func releaseSteps(s keyState, o *Operation) []keyState {
	held := s.locked && s.token == o.Token
	lost := s.locked && !held
	switch {
	case o.Result == Unknown && held:
		return []keyState{s, s.releasedBy(o)}
	case o.Result == Unknown, o.Result == LockLost && lost:
		return stays(s)
	case o.Result == Done && held:
		return stays(s.releasedBy(o))
	case o.Result == Done && !lost:
		return stays(s)
	default:
		return cannot
	}
}

// releasedBy returns the state after the holder's release o. A protected lock that was taken over lapses without its
// fingerprint, unless its holder has begun a new attempt (L8).
func (s *keyState) releasedBy(o *Operation) keyState {
	if !s.protected || !s.takenOver || s.newAttempt {
		return keyState{}
	}
	next := s.cutShortBy(o)
	next.lapsed = true
	next.fingerprint = ""
	return next
}

// cutShortBy returns the state in which the operation o has ended the lease.
func (s *keyState) cutShortBy(o *Operation) keyState {
	next := *s
	if o.Call < s.lapse() {
		next.leaseFrom = o.Call
		next.lease = 0
	}
	return next
}

// withdrawSteps frees a lock that only this owner has held. A lock that was taken over from another owner lapses instead.
func withdrawSteps(s keyState, o *Operation) []keyState {
	next := s
	held := s.locked && s.owner == o.Owner
	switch {
	case held && !s.shared:
		next = keyState{}
	case held:
		next = s.cutShortBy(o)
	}
	switch o.Result {
	case Unknown:
		return []keyState{s, next}
	case Done:
		return stays(next)
	default:
		return cannot
	}
}
