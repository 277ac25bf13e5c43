// Package history records the requests of clients with their responses, and checks that a correct cluster could have given
// those responses.
package history

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
)

// History holds the operations of all clients. Many goroutines may add to it at once: mu guards byKey, acks and counts.
// Check and CheckFences read the operations without the lock, so call them only after the clients have stopped.
type History struct {
	mu     sync.Mutex
	began  time.Time
	byKey  map[string][]*Operation
	acks   []time.Duration // when writes were acknowledged, since began
	counts map[string]int
}

// New begins a history.
func New() *History { return &History{began: time.Now()} }

// Now is the current instant of the history, in nanoseconds of a monotonic clock.
func (h *History) Now() int64 { return int64(time.Since(h.began)) }

// At converts an instant of the history to the time of the wall clock.
func (h *History) At(instant int64) time.Time { return h.began.Add(time.Duration(instant)) }

// RepeatedInBatch is the name of a count in [History.Summary]. When a client has sent a batch more than once, this count
// includes each operation of that batch, unless the operation's Result is Unknown or Refused.
const RepeatedInBatch = "repeated in a batch"

// Add appends an operation. A read without a response proves nothing, so Add only counts it.
func (h *History) Add(o *Operation) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.init()
	h.counts[o.kind()+" "+resultNames[o.Result]]++
	if o.Repeated && o.Result != Unknown && o.Result != Refused {
		h.counts[RepeatedInBatch]++
	}
	if o.Verb == Get && o.Result == Unknown {
		return
	}
	h.byKey[o.Key] = append(h.byKey[o.Key], o)
	if o.Verb != Get && o.Result != Unknown && o.Result != Refused {
		h.acks = append(h.acks, time.Duration(o.End))
	}
}

// init makes the zero History usable. The caller holds mu.
func (h *History) init() {
	if h.byKey == nil {
		h.byKey = make(map[string][]*Operation)
		h.counts = make(map[string]int)
	}
}

// Count adds one to a count in [History.Summary]. It is for a case that takes several operations to recognize.
func (h *History) Count(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.init()
	h.counts[name]++
}

// Acknowledge records the acknowledgement of a write that is not an operation of this history, because the test checks it
// elsewhere.
func (h *History) Acknowledge() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.acks = append(h.acks, time.Since(h.began))
}

// Acknowledged returns the number of writes that were acknowledged so far.
func (h *History) Acknowledged() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.acks)
}

// Keys returns the keys of the operations, in order.
func (h *History) Keys() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Sorted(maps.Keys(h.byKey))
}

// Summary counts the operations by verb and result.
func (h *History) Summary() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var parts []string
	for _, what := range slices.Sorted(maps.Keys(h.counts)) {
		parts = append(parts, fmt.Sprintf("%s %d", what, h.counts[what]))
	}
	return strings.Join(parts, ", ")
}

// Has reports whether each of the names, such as "claim granted", occurs in the summary.
func (h *History) Has(all ...string) bool { return h.HasAtLeast(1, all...) }

// HasAtLeast reports whether the summary counts each of the names at least the given number of times.
func (h *History) HasAtLeast(times int, all ...string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return !slices.ContainsFunc(all, func(what string) bool { return h.counts[what] < times })
}

// maxShownFaults limits how many keys the error of Check lists.
const maxShownFaults = 3

// Check verifies linearizability: for each key, it looks for an order of the operations that the model allows and that
// agrees with real time.
//
// A refused operation must have no effect, so Check leaves it out. If it did take effect, Check still fails, because the
// remaining operations then contradict the model.
func (h *History) Check() error {
	var faults []error
	for _, key := range h.Keys() {
		ops := h.byKey[key]
		switch search(ops) {
		case porcupine.Ok:
			continue
		case porcupine.Unknown:
			faults = append(faults, fmt.Errorf("no order of the operations on %q was found in time:\n%s", key, listing(ops)))
		default:
			faults = append(faults, fmt.Errorf("no order of the operations on %q is linearizable:\n%s", key, listing(ops)))
		}
		if len(faults) == maxShownFaults {
			break
		}
	}
	return errors.Join(faults...)
}

// repeatedAfter is how long a deposed leader waits to learn whether its log entry was committed. If the entry held a claim,
// the deposed leader then sends the claim to the new leader, as a client would, and responds with the result of that second
// attempt.
const repeatedAfter = int64(3 * time.Second)

// forwardedAgainAfter is the pause before a node repeats a claim that it has forwarded, as the Redis-compatible endpoint
// does.
const forwardedAgainAfter = int64(50 * time.Millisecond)

// attempts returns everything that may have reached the key: the operations that were not refused, and the first attempts
// of repeated claims.
func attempts(ops []*Operation) []*Operation {
	var all []*Operation
	for _, o := range ops {
		if o.Result == Refused {
			continue
		}
		all = append(all, o)
		if mayHaveBeenRepeated(o) {
			all = append(all, lostAttempt(*o))
		}
	}
	return all
}

// mayHaveBeenRepeated reports whether o is a claim that took long enough for a node to have attempted it twice.
func mayHaveBeenRepeated(o *Operation) bool {
	if o.Verb != Claim {
		return false
	}
	took := o.End - o.Call
	if o.Result != Unknown && took >= repeatedAfter {
		return true
	}
	return o.ViaListener && took >= forwardedAgainAfter
}

// lostAttempt takes a claim that a node has repeated, and returns an operation that stands for the first attempt, whose
// result is unknown.
func lostAttempt(o Operation) *Operation {
	o.Result = Unknown
	o.GotToken = ""
	o.Fence = 0
	return &o
}

func listing(ops []*Operation) string {
	ops = slices.Clone(ops)
	slices.SortFunc(ops, func(a, b *Operation) int { return cmp.Compare(a.Call, b.Call) })
	var b strings.Builder
	for _, o := range ops {
		end := "…"
		if o.End != EndOfTime {
			end = fmt.Sprintf("%.6f", time.Duration(o.End).Seconds())
		}
		fmt.Fprintf(&b, "  %.6f to %s, client %d: %v\n", time.Duration(o.Call).Seconds(), end, o.Client, o)
	}
	return b.String()
}

// grant is a lock that was acknowledged, perhaps several times to the same owner. The cluster granted it at some instant
// between `called`, when the owner first asked, and `told`, when the first acknowledgement arrived.
type grant struct {
	fence        uint64
	key          string
	called, told int64
}

// grants returns the acknowledged locks by token. A lock may have been granted by an earlier claim of the same owner that
// got no response. So grant.called is set to the instant at which the owner first asked for the key.
func (h *History) grants() map[string]*grant {
	byToken := make(map[string]*grant)
	for key, ops := range h.byKey {
		firstAsked := make(map[string]int64)
		for _, o := range ops {
			if at, known := firstAsked[o.Owner]; o.Verb == Claim && (!known || o.Call < at) {
				firstAsked[o.Owner] = o.Call
			}
		}
		for _, o := range ops {
			if o.Result != Granted {
				continue
			}
			if g := byToken[o.GotToken]; g == nil {
				byToken[o.GotToken] = &grant{o.Fence, key, firstAsked[o.Owner], o.End}
			} else {
				g.told = min(g.told, o.End)
			}
		}
	}
	return byToken
}

// CheckFences verifies that every lock has a unique fence. That fence must exceed the fence of every lock, on any key, that
// was acknowledged before this lock was requested.
func (h *History) CheckFences() error {
	locks := slices.Collect(maps.Values(h.grants()))
	byTold := slices.SortedFunc(slices.Values(locks), func(a, b *grant) int { return cmp.Compare(a.told, b.told) })
	slices.SortFunc(locks, func(a, b *grant) int { return cmp.Compare(a.called, b.called) })
	holders := make(map[uint64]string)
	var highest uint64
	for _, g := range locks {
		for len(byTold) > 0 && byTold[0].told < g.called {
			highest = max(highest, byTold[0].fence)
			byTold = byTold[1:]
		}
		if g.fence <= highest {
			return fmt.Errorf("fence %d of %s is not above %d, which was acknowledged before", g.fence, g.key, highest)
		}
		if other, taken := holders[g.fence]; taken {
			return fmt.Errorf("fence %d was given to %s and to %s", g.fence, other, g.key)
		}
		holders[g.fence] = g.key
	}
	return nil
}

// LongestGap returns the longest time without an acknowledged write between the instants `from` and `to`. If a write was
// acknowledged before `from`, the first gap begins at the last such acknowledgement.
func (h *History) LongestGap(from, to int64) (longest time.Duration) {
	h.mu.Lock()
	acks := slices.Sorted(slices.Values(h.acks))
	h.mu.Unlock()
	first, _ := slices.BinarySearch(acks, time.Duration(from))
	last := time.Duration(from)
	if first > 0 {
		last = acks[first-1]
	}
	for _, at := range append(acks[first:], time.Duration(to)) {
		at = min(at, time.Duration(to))
		longest = max(longest, at-last)
		last = at
	}
	return longest
}
