// Package history records what clients did and were told, and checks that a correct cluster can have told them so.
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

// History is everything that clients did and were told. It may be added to by many goroutines.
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

// At is an instant of the history by the wall clock.
func (h *History) At(instant int64) time.Time { return h.began.Add(time.Duration(instant)) }

// RepeatedInBatch is the summary's name for the operations of repeated batches that got a result.
const RepeatedInBatch = "repeated in a batch"

// Add appends an operation. Reads that were not answered tell nothing and are left out.
func (h *History) Add(o *Operation) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.byKey == nil {
		h.byKey, h.counts = make(map[string][]*Operation), make(map[string]int)
	}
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

// Acknowledge notes that a write was acknowledged that is checked elsewhere.
func (h *History) Acknowledge() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.acks = append(h.acks, time.Since(h.began))
}

// Acknowledged is how many writes were answered so far.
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

// Summary counts the operations by what they were told.
func (h *History) Summary() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var parts []string
	for _, what := range slices.Sorted(maps.Keys(h.counts)) {
		parts = append(parts, fmt.Sprintf("%s %d", what, h.counts[what]))
	}
	return strings.Join(parts, ", ")
}

// Has reports whether the summary counts each of these.
func (h *History) Has(all ...string) bool { return h.HasAtLeast(1, all...) }

// HasAtLeast reports whether the summary counts each of these so many times.
func (h *History) HasAtLeast(times int, all ...string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return !slices.ContainsFunc(all, func(what string) bool { return h.counts[what] < times })
}

// checkTimeout bounds the search for an order of one key's operations.
const checkTimeout = 2 * time.Minute

// maxShownFaults bounds how many keys a failure tells of.
const maxShownFaults = 3

// Check looks for an order of each key's operations that the model allows and that agrees with real time. What was
// refused is left out: had it been done after all, the rest would not make sense.
func (h *History) Check() error {
	var faults []error
	for _, key := range h.Keys() {
		ops := h.byKey[key]
		switch porcupine.CheckOperationsTimeout(recordModel, porcupineOperations(ops), checkTimeout) {
		case porcupine.Ok:
			continue
		case porcupine.Unknown:
			faults = append(faults, fmt.Errorf("no order of the %d operations on %q was found in time", len(ops), key))
		default:
			faults = append(faults, fmt.Errorf("no order of the operations on %q is linearizable:\n%s", key, listing(ops)))
		}
		if len(faults) == maxShownFaults {
			break
		}
	}
	return errors.Join(faults...)
}

// repeatedAfter is how long a deposed leader waits for the outcome of its entry. Then it repeats a claim at the next
// leader, as a client would, and responds with the result of that second attempt.
const repeatedAfter = int64(3 * time.Second)

// forwardedAgainAfter is the pause before a node repeats a claim that it has forwarded, as the lock listener does.
const forwardedAgainAfter = int64(50 * time.Millisecond)

func porcupineOperations(ops []*Operation) []porcupine.Operation {
	var all []porcupine.Operation
	for _, o := range ops {
		if o.Result == Refused {
			continue
		}
		op := porcupine.Operation{ClientId: o.Client, Input: o, Call: o.Call, Return: o.End}
		all = append(all, op)
		slow := o.Result != Unknown && o.End-o.Call >= repeatedAfter
		if o.Verb == Claim && (slow || o.ViaListener && o.End-o.Call >= forwardedAgainAfter) {
			op.Input = lostAttempt(*o)
			all = append(all, op)
		}
	}
	return all
}

// lostAttempt returns the first attempt of a claim that a node has repeated.
func lostAttempt(o Operation) *Operation {
	o.Result, o.GotToken, o.Fence = Unknown, "", 0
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

// grant is a lock that was acknowledged, once or again by re-entry: it was granted after called and before told.
type grant struct {
	fence        uint64
	key          string
	called, told int64
}

// grants returns the acknowledged locks by token. A lock may have been granted by an earlier claim of the same owner
// that got no answer, so called is when the owner first asked for the key.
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

// CheckFences wants every lock to have a fence of its own, above those of all locks that were acknowledged before it
// was asked for, of whatever key.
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

// LongestGap is the longest time without an acknowledgement within a part of the history. It begins with the last one
// before that part.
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
