package judge

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// moment is the time since the test began, by the wall clock, which the workers share.
type moment = time.Duration

var epoch = time.Now().Round(0)

func now() moment { return time.Now().Round(0).Sub(epoch) }

// forever is the end of a span that still lasts.
const forever moment = 1 << 62

type kind string

// The kinds of events, by who observes them.
const (
	called   kind = "called" // the customer
	returned kind = "returned"
	failed   kind = "failed"
	replayed kind = "replayed"

	reconciling kind = "reconciling" // the work itself
	began       kind = "began"
	finished    kind = "finished"
	cut         kind = "cut" // the proxy hung up on the service

	charged  kind = "charged" // the bank
	declined kind = "declined"

	granted    kind = "granted" // the gateway
	renewed    kind = "renewed"
	saved      kind = "saved"
	superseded kind = "superseded" // the cluster refused a save, because the lock is another's
	releasing  kind = "releasing"  // a release arrived, whatever came of it
	released   kind = "released"
	noted      kind = "noted" // only for the reader
)

// event is one observation about a key.
type event struct {
	at      moment // for the gateway: when the cluster had responded
	kind    kind
	process string
	call    string
	fence   uint64        // 0 if unknown
	asked   moment        // when the gateway got the request
	lease   time.Duration // of a grant or renewal
	reply   reply         // of a replay
	detail  string
}

func (e event) String() string {
	text := fmt.Sprintf("%8.3f %s %-11s %s", e.at.Seconds(), e.process, e.kind, e.call)
	if e.fence != 0 {
		text += fmt.Sprint(" fence ", e.fence)
	}
	if e.lease != 0 {
		text += fmt.Sprintf(" lease %s, asked at %.3f", e.lease, e.asked.Seconds())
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
}

// story is all that is known about one key.
type story struct {
	key        string
	atMostOnce bool // otherwise it has reconcile, unless it is repeatable
	repeatable bool
	long       bool  // nothing but the loss of its lock ends its work before the charge
	whole      reply // what the handler means to send
	mustKeep   bool  // nothing excuses a replay without the body
	proxied    bool  // the work is seen only when it reaches the service
	events     []event
	state      string // of the final record
}

// all returns the events of these kinds.
func (s story) all(kinds ...kind) []event {
	return slices.DeleteFunc(slices.Clone(s.events), func(e event) bool { return !slices.Contains(kinds, e.kind) })
}

func (s story) has(kinds ...kind) bool { return len(s.all(kinds...)) > 0 }

// history is what was observed of one subject.
type history struct {
	stories []story
	spans   spans
	loads   []load
	end     moment
}

// load is the most that one process has had.
type load struct {
	process                            string
	calls, connections, dialsPerSecond int
}

// tell prints a key's events, among the faults that met them. It only counts the repetitions of a failed request.
func (h history) tell(s story) string {
	events := slices.Clone(s.events)
	if len(events) > 0 {
		for _, f := range h.spans.without(slow).without(lagging).between(events[0].at, events[len(events)-1].at+shortLease) {
			if f.process == "" || slices.ContainsFunc(s.events, func(e event) bool { return e.process == f.process }) {
				until := fmt.Sprintf("until %.3f", min(f.to, h.end).Seconds())
				events = append(events, event{at: f.from, process: cmp.Or(f.process, "*"), kind: "--", call: f.name, detail: until})
			}
		}
	}
	sortEvents(events)
	var text strings.Builder
	for i, repeated := 0, 0; i < len(events); i++ {
		e := events[i]
		if next := i + 1; next < len(events) && e.kind == noted && events[next].detail == e.detail && events[next].process == e.process {
			repeated++
			continue
		}
		if repeated > 0 {
			e.detail, repeated = fmt.Sprintf("%s (the last of %d)", e.detail, repeated+1), 0
		}
		fmt.Fprintln(&text, e)
	}
	return text.String() + "the final record is " + s.state
}

func sortEvents(events []event) {
	slices.SortStableFunc(events, func(a, b event) int { return cmp.Compare(a.at, b.at) })
}

// journal collects the stories of a subject. It is safe for concurrent use.
type journal struct {
	mu      sync.Mutex
	stories map[string]*story
}

func (j *journal) open(s story) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.stories[s.key] = &s
}

// add notes an event. Its time is now, unless it has one.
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
