package history

import (
	"fmt"
	"math"
	"time"

	"github.com/anishathalye/porcupine"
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
)

var verbNames = [...]string{"claim", "put", "get", "delete", "renew", "release"}

func (v Verb) String() string { return verbNames[v] }

// Result is what an operation was told.
type Result uint8

const (
	Unknown    Result = iota // nothing: it may have been done, at any time from its call on
	Granted                  // claim: GotToken and Fence are set
	InProgress               // claim
	Done                     // put, renew, release; delete with Existed
	LockLost                 // put, renew, release
	Completed                // claim and get: GotBody is set; put: another value is there
	Absent                   // get
	Locked                   // get
	Lapsed                   // get
	Refused                  // any: not done, for reasons that are not the record's
)

var resultNames = [...]string{"?", "granted", "in progress", "done", "lock lost", "completed", "absent", "locked",
	"lapsed",
	"refused"}

// Operation is one call of a history on one key. Instants are nanoseconds since the history began.
type Operation struct {
	Verb  Verb
	Owner string // claim
	Token string // put (optional), renew, release
	Body  string // put
	Lease int64  // claim, renew: nanoseconds
	Waits bool   // claim

	ViaListener bool // see listenerSteps
	Batched     bool // it was one operation of a batch
	Repeated    bool // the client had sent that batch before

	Call, End int64

	Result   Result
	GotToken string
	Fence    uint64
	GotBody  string
	Existed  bool
	Client   int
	Key      string
	Note     string // of a refusal or a lost answer, for people
}

// EndOfTime is the End of an operation that is not known to have ended.
const EndOfTime = math.MaxInt64

func (o *Operation) kind() string {
	if o.Batched {
		return "batched " + o.Verb.String()
	}
	return o.Verb.String()
}

func (o *Operation) String() string {
	s := fmt.Sprintf("%s %s", o.kind(), o.Key)
	for _, part := range []struct{ name, value string }{
		{"owner", o.Owner}, {"token", o.Token}, {"body", o.Body},
	} {
		if part.value != "" {
			s += fmt.Sprintf(" %s=%s", part.name, part.value)
		}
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
	if o.Note != "" {
		s += " (" + o.Note + ")"
	}
	return s
}

// keyState is the model's state of one key: the life of a record as the API documents it, and not how that is done.
type keyState struct {
	locked    bool
	completed bool
	owner     string // locked
	// token and fence are "" and 0 for a lock that was granted to a claim that was never answered.
	token string
	fence uint64
	// leaseFrom is the latest call that is known to have begun before the lease did: the lease cannot end before
	// leaseFrom + lease.
	leaseFrom, lease int64
	// givenBack says that the lock went to a claim whose client may have left while it waited: the node then gives the
	// lock back by itself.
	givenBack bool
	body      string // completed
	// since is the earliest instant at which this state can be: that of the last lease that ran out.
	since int64
	// goneBy is the end of the claim whose lostAttempt got this lock; EndOfTime for the other locks of the listener.
	goneBy int64
}

// lapse is the earliest instant at which the lease can be over.
func (s *keyState) lapse() int64 { return s.leaseFrom + s.lease }

// mayHaveLapsed reports whether the lease can be over by the end of o.
func (s *keyState) mayHaveLapsed(o *Operation) bool { return o.End >= s.lapse() }

// steps returns every state that can follow s if o took effect there and was told what it was; none if it cannot be.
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
	default:
		return releaseSteps(s, o)
	}
}

var (
	stays  = func(s keyState) []keyState { return []keyState{s} }
	cannot []keyState
)

func claimSteps(s keyState, o *Operation) []keyState {
	grant := keyState{locked: true, owner: o.Owner, token: o.GotToken, fence: o.Fence, leaseFrom: o.Call, lease: o.Lease}
	free := !s.completed && (!s.locked || s.mayHaveLapsed(o))
	if s.locked {
		grant.since = s.lapse()
	}
	switch o.Result {
	case Unknown:
		if free {
			grant.givenBack = o.Waits && !s.locked
			if o.Waits && s.locked { // the node gives a takeover back by letting it lapse after a second
				grant.lease = min(grant.lease, int64(time.Second))
			}
			return []keyState{s, grant}
		}
		return stays(s)
	case Granted:
		var next []keyState
		if s.locked && s.owner == o.Owner && (s.token == "" || s.token == o.GotToken && s.fence == o.Fence) {
			reentered := s
			reentered.token, reentered.fence, reentered.givenBack = o.GotToken, o.Fence, false
			next = append(next, reentered)
		}
		if free && (!s.locked || s.token != o.GotToken && s.fence < o.Fence) {
			next = append(next, grant)
		}
		return next
	case InProgress:
		if s.locked && s.owner != o.Owner {
			return stays(s)
		}
	case Completed:
		if s.completed && s.body == o.GotBody {
			return stays(s)
		}
	}
	return cannot
}

func putSteps(s keyState, o *Operation) []keyState {
	lost := o.Token != "" && !s.completed && (!s.locked || s.token != o.Token)
	different := s.completed && s.body != o.Body
	switch {
	case o.Result == Unknown && (lost || different):
		return stays(s)
	case o.Result == Unknown:
		return []keyState{s, {completed: true, body: o.Body}}
	case o.Result == LockLost && lost, o.Result == Completed && different:
		return stays(s)
	case o.Result == Done && !lost && !different:
		return stays(keyState{completed: true, body: o.Body})
	default:
		return cannot
	}
}

func getSteps(s keyState, o *Operation) []keyState {
	fits := false
	switch o.Result {
	case Completed:
		fits = s.completed && s.body == o.GotBody
	case Absent:
		fits = !s.completed && !s.locked
	case Locked:
		fits = s.locked
	case Lapsed:
		fits = s.locked && s.mayHaveLapsed(o)
	}
	if fits {
		return stays(s)
	}
	return cannot
}

func deleteSteps(s keyState, o *Operation) []keyState {
	switch {
	case o.Result == Unknown:
		return []keyState{s, {}}
	case o.Existed == (s.locked || s.completed):
		return stays(keyState{})
	default:
		return cannot
	}
}

func renewSteps(s keyState, o *Operation) []keyState {
	held := s.locked && s.token == o.Token
	renewed := s
	renewed.leaseFrom, renewed.lease = o.Call, o.Lease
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
		return []keyState{s, {}}
	case o.Result == Unknown, o.Result == LockLost && lost:
		return stays(s)
	case o.Result == Done && held:
		return stays(keyState{})
	case o.Result == Done && !lost:
		return stays(s)
	default:
		return cannot
	}
}

// recordModel is the model for porcupine, one key at a time.
var recordModel = (&porcupine.NondeterministicModel{
	Init: func() []any { return []any{keyState{}} },
	Step: func(state, input, _ any) []any {
		var next []any
		for _, s := range steps(state.(keyState), input.(*Operation)) {
			next = append(next, s)
		}
		return next
	},
	DescribeOperation: func(input, _ any) string { return input.(*Operation).String() },
	DescribeState:     func(state any) string { return fmt.Sprintf("%+v", state) },
}).ToModel()
