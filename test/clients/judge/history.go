package judge

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// moment is the time since the test began. It is measured by the wall clock, because the worker processes share that clock.
type moment = time.Duration

var epoch = time.Now().Round(0)

func now() moment { return time.Now().Round(0).Sub(epoch) }

// forever is the end of a span that still lasts.
const forever moment = 1 << 62

type kind string

// The kinds of events, grouped by the part of the test that observes them.
const (
	// The customer observes these.
	called   kind = "called"
	returned kind = "returned"
	failed   kind = "failed"
	replayed kind = "replayed"
	insists  kind = "insists" // the faults have ended, and from now on the customer keeps trying

	// The work, which is the code that runs under the lock, observes these.
	reconciling kind = "reconciling"
	began       kind = "began"
	finished    kind = "finished"
	cut         kind = "cut" // the proxy under test hung up while the service behind it was responding

	// The booking step, which runs without the lock, observes this.
	booked kind = "booked" // the order is marked as paid; the detail is the receipt

	// The simulated bank, which the work calls, observes these.
	rateLimited kind = "limited"   // the request got a 429, and was not executed
	requested   kind = "requested" // a request for a charge has passed the rate limit
	charged     kind = "charged"
	declined    kind = "declined"

	// The gateway observes these. It is the test's relay between a worker process and the cluster.
	granted    kind = "granted"
	blocked    kind = "blocked" // the cluster refused a claim with key_blocked
	renewed    kind = "renewed"
	announcing kind = "announcing" // a renewal with newAttempt arrived, regardless of its outcome
	saved      kind = "saved"
	superseded kind = "superseded" // the cluster refused a save, because another caller has the lock
	releasing  kind = "releasing"  // a release arrived, by token or by owner, regardless of its outcome
	released   kind = "released"
	noted      kind = "noted" // a remark that helps to understand a failed test; no rule checks it
)

// event is one observation about a key.
type event struct {
	// at is when the event happened. For an event that the gateway observes, it is when the cluster's response arrived.
	at      moment
	kind    kind
	process string
	call    string
	fence   uint64        // 0 if unknown
	asked   moment        // when the gateway got the request
	lease   time.Duration // of a grant or renewal
	reply   reply         // of a replay
	cardOf  string        // of a request or charge: the call with which the customer submitted the card
	detail  string
	// earlierAttempt is the cluster's time of the earlier attempt, in a grant that took a lock over. It is 0 otherwise.
	earlierAttempt moment
	// protection and fingerprint are those of the claim, in a grant.
	protection  protection
	fingerprint string
	// takeover says that a grant has replaced a lapsed lock, and soleOwner that no other owner has held that lock.
	takeover, soleOwner bool
}

func (e event) String() string {
	text := fmt.Sprintf("%8.3f %s %-11s %s", e.at.Seconds(), e.process, e.kind, e.call)
	if e.fence != 0 {
		text += fmt.Sprint(" fence ", e.fence)
	}
	if e.lease != 0 {
		text += fmt.Sprintf(" lease %s, asked at %.3f", e.lease, e.asked.Seconds())
	}
	if e.protection != unprotected {
		text += fmt.Sprint(", ", e.protection, ",")
	}
	if e.earlierAttempt != 0 {
		text += fmt.Sprintf(", earlier attempt at %.3f,", e.earlierAttempt.Seconds())
	}
	if e.cardOf != "" && e.cardOf != e.call {
		text += " with the card of " + e.cardOf
	}
	if e.kind == replayed {
		text += fmt.Sprintf(" %+v", e.reply)
	}
	return text + " " + e.detail
}

// reply sums up an HTTP response.
type reply struct {
	status  int
	name    string // the header X-Name, quoted
	body    string // its length and hash
	omitted bool
	code    string // of the problem that replaces an omitted body
}

// story holds the settings, the events and the final state of one key.
type story struct {
	key string
	// atMostOnce and repeatable are the options of the key's order (see the type order). If neither is set, the worker
	// passes a reconcile callback, which looks for an earlier charge at the bank.
	atMostOnce    bool
	repeatable    bool
	protection    protection    // what each claim must ask for
	declineIsSafe bool          // the worker lists a decline as a safe error, or its handler sends a status that frees the key
	hasBankKey    bool          // the bank gets an idempotency key, so it must never charge twice
	paidWithin    time.Duration // the limit of rule 9
	long          bool          // the work lasts three leases; it stops before the charge only if the lock is lost
	whole         reply         // the complete response that the handler intends to send
	isTooLarge    bool          // the body of that response cannot be kept
	mustFinish    bool          // the proxy must read the response to its end
	triesTwice    bool          // the second call must get a result (rule 9)
	checksTime    bool          // the order has the recipe `timed`, so a charge may outlive its lease
	replacesCards bool          // each call has a new card, and rule 10 applies
	hasBooking    bool          // the recipe has a booking step, and rule 11 applies
	leaves        bool          // the customer does not retry
	// proxied says that the program under test is the proxy. The test then sees the work only if the request reaches the
	// service behind that proxy.
	proxied bool
	events  []event
	state   string // of the final record
}

// all returns the events of these kinds.
func (s story) all(kinds ...kind) []event {
	return slices.DeleteFunc(slices.Clone(s.events), func(e event) bool { return !slices.Contains(kinds, e.kind) })
}

func (s story) has(kinds ...kind) bool { return len(s.all(kinds...)) > 0 }

// history holds all observations of one subject, which is a client or a middleware under test.
type history struct {
	stories []story
	spans   spans
	loads   []load
	end     moment
}

// load holds the peak values of one process: concurrent calls, open connections, and dials in a second.
type load struct {
	process                            string
	calls, connections, dialsPerSecond int
}

// tell formats a key's events, interleaved with the faults that the test injected during that time. It collapses a run of
// equal remarks into one line with a count.
func (h history) tell(s story) string {
	events := slices.Clone(s.events)
	if len(events) > 0 {
		from := events[0].at
		to := events[len(events)-1].at + shortLease
		for _, f := range h.spans.without(slow).without(lagging).between(from, to) {
			if f.process == "" || slices.ContainsFunc(s.events, func(e event) bool { return e.process == f.process }) {
				until := fmt.Sprintf("until %.3f", min(f.to, h.end).Seconds())
				events = append(events, event{at: f.from, process: cmp.Or(f.process, "*"), kind: "--", call: f.name, detail: until})
			}
		}
	}
	sortEvents(events)

	var text strings.Builder
	repeated := 0
	for i, e := range events {
		next := i + 1
		if e.kind == noted && next < len(events) && events[next].detail == e.detail && events[next].process == e.process {
			repeated++
			continue
		}
		if repeated > 0 {
			e.detail = fmt.Sprintf("%s (the last of %d)", e.detail, repeated+1)
			repeated = 0
		}
		fmt.Fprintln(&text, e)
	}
	return text.String() + "the final record is " + s.state
}

func sortEvents(events []event) {
	slices.SortStableFunc(events, func(a, b event) int { return cmp.Compare(a.at, b.at) })
}

// journal collects the stories of a subject. It is safe for concurrent use: mu guards the map and the stories in it.
type journal struct {
	mu      sync.Mutex
	stories map[string]*story
}

func (j *journal) open(s story) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.stories[s.key] = &s
}

// add appends an event to the story of key, if that story exists. An event without a time gets the current time.
func (j *journal) add(key string, e event) {
	e.at = cmp.Or(e.at, now())
	j.mu.Lock()
	defer j.mu.Unlock()
	if s := j.stories[key]; s != nil {
		s.events = append(s.events, e)
	}
}

func (j *journal) story(key string) story {
	j.mu.Lock()
	defer j.mu.Unlock()
	s := *j.stories[key]
	s.events = slices.Clone(s.events)
	sortEvents(s.events)
	return s
}
