package delivery

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

// The worlds of simulation_test.go have one kind of fault at a time, so that they can check how long an event waits. This
// simulation mixes all faults with an operator's actions, and checks that no event is left in the queue afterwards.

// failures has every class of failure that the worker tells apart, except 410, which is rarer here because it stops deliveries.
var failures = []int{308, 404, 429, 500, 501, 502, 503, 504, hang, reset, refuse}

// mixture is a destination whose responses change at random, together with the operator who reacts to them.
type mixture struct {
	*scene
	random *rand.Rand // only the test's goroutine uses it
	keys   uint64     // the number of order keys

	lock     sync.Mutex // guards the fields below
	dice     *rand.Rand // picks each response
	statuses []int      // the responses that the destination picks from
	keyOf    map[uint64]uint64
	isExempt map[uint64]bool   // the events that need not keep their order: those that were attempted or replayed
	newest   map[uint64]uint64 // the newest attempted event of each order key
	running  map[uint64]bool   // the events that have a request in progress
}

// respondTo is the destination's handler. It also checks that the first attempts of each order key are in order, and that no
// event has two requests at once.
func (m *mixture) respondTo(r *http.Request, id string) (status int, err error) {
	number, err := strconv.ParseUint(strings.TrimPrefix(id, "good"), 10, 64)
	if err != nil {
		return 0, err
	}
	m.lock.Lock()
	status = pick(m.dice, m.statuses...)
	if key := m.keyOf[number]; key != 0 && !m.isExempt[number] {
		if number < m.newest[key] {
			m.t.Errorf("the first attempt of event %d came after that of event %d", number, m.newest[key])
		}
		m.newest[key] = number
	}
	m.isExempt[number] = true
	if m.running[number] {
		m.t.Errorf("event %d has two requests at once", number)
	}
	m.running[number] = true
	m.lock.Unlock()
	defer func() {
		m.lock.Lock()
		defer m.lock.Unlock()
		delete(m.running, number)
	}()

	switch status {
	case refuse:
		return 0, syscall.ECONNREFUSED
	case reset:
		return 0, syscall.ECONNRESET
	case hang:
		return work(r, time.Hour)
	}
	time.Sleep(20 * time.Millisecond)
	return status, nil
}

func (m *mixture) respondWith(statuses ...int) {
	m.lock.Lock()
	defer m.lock.Unlock()
	m.statuses = statuses
}

// changeResponses makes the destination healthy, down or unreliable.
func (m *mixture) changeResponses() {
	failure := pick(m.random, failures...)
	switch m.random.IntN(12) {
	case 0, 1:
		m.respondWith(http.StatusOK)
	case 2, 3, 4:
		m.respondWith(http.StatusOK, failure, pick(m.random, failures...))
	case 5:
		m.respondWith(append([]int{http.StatusOK, http.StatusGone}, failures...)...)
	default:
		m.respondWith(failure)
	}
}

func (m *mixture) sendSome() {
	for range pick(m.random, 1, 1, 3, 10, 40) {
		m.orderKey = m.random.Uint64N(m.keys + 1)
		m.lock.Lock()
		m.keyOf[m.nonce+1] = m.orderKey
		m.lock.Unlock()
		m.send(1, "good", "a")
	}
}

// someEvents returns up to ten consecutive events, whatever their status.
func (m *mixture) someEvents() []fsm.EventID {
	from := m.random.IntN(len(m.good))
	return m.good[from:min(from+1+m.random.IntN(10), len(m.good))]
}

// replaySome does what the API does for a replay.
func (m *mixture) replaySome() {
	events := m.someEvents()
	var due []fsm.EventID
	for _, id := range events {
		if e := m.event(id); e.Status == fsm.EventQueued && e.NextAtMs <= m.ClusterNowMs() {
			due = append(due, id)
		}
		m.lock.Lock()
		m.isExempt[id.Seq] = true
		m.lock.Unlock()
	}
	m.ClusterNowMs()
	m.apply(fsm.ReplayEvents{Tenant: tenantID, Events: events, Nonce: fmt.Sprint(m.random.Uint64())})
	if len(due) > 0 && m.worker.Destination(m.source).HoldsRetries {
		m.worker.SendAgain(m.source.ID, due)
	}
	m.worker.Resume(m.source.ID)
}

// enable enables the destination if a 410 has disabled it.
func (m *mixture) enable() {
	if m.Directory().SourceByID(m.source.ID).Disabled {
		m.setDisabled(false)
	}
}

// step causes one random fault or action, and lets some time pass.
func (m *mixture) step() {
	switch n := m.random.IntN(100); {
	case n < 30:
		m.sendSome()
	case n < 60:
		m.changeResponses()
	case n < 80:
		m.replaySome()
	case n < 85:
		m.apply(fsm.IgnoreEvents{Tenant: tenantID, Events: m.someEvents()})
	case n < 88:
		m.setRefuse(cluster.ErrBusy)
	case n < 98:
		m.setRefuse(nil)
		m.enable()
	default: // A new leader reads the whole queue again, which hides a lost event. So elections are rare.
		m.elect()
	}
	time.Sleep(pick(m.random, 0, 10*time.Millisecond, 300*time.Millisecond, 2*time.Second, 4*time.Second, 25*time.Second))
}

// endFaults makes the destination and the cluster healthy. It neither replays an event nor changes the leader.
func (m *mixture) endFaults() {
	m.respondWith(http.StatusOK)
	m.setRefuse(nil)
	time.Sleep(AttemptTimeout + maxProposePause) // the last 410 is committed by then
	m.enable()
}

// checkDrained requires an empty queue once the longest retry delay and the longest pause have passed.
func (m *mixture) checkDrained() {
	time.Sleep(2*scheduleLength(m.source) + 2*breakerCooldown + time.Duration(len(m.good))*20*time.Millisecond)
	for _, id := range m.good {
		if e := m.event(id); e.Status == fsm.EventQueued {
			m.t.Errorf("event %d is still queued: order key %d, %d replays, attempts %+v", id.Seq, e.OrderKey, e.Replays, e.Kept)
			return
		}
	}
}

func checkMixtures(t *testing.T, from, to uint64) {
	for seed := from; seed < to; seed++ {
		random := rand.New(rand.NewPCG(seed, 83))
		configure := func(s *fsm.Source) {
			s.MaxConcurrency = pick[int64](random, 1, 0, 0, 16)
			s.RetryDelaysMs = pick(random, []int64{1_000}, []int64{0, 5_000}, []int64{5_000, 60_000, 300_000})
		}
		play(t, fmt.Sprint(seed), 0, configure, func(_ *testing.T, s *scene) {
			m := &mixture{
				scene: s, random: random, keys: pick[uint64](random, 1, 3, 20),
				dice: rand.New(rand.NewPCG(seed, 84)), statuses: []int{http.StatusOK},
				keyOf: make(map[uint64]uint64), isExempt: make(map[uint64]bool), newest: make(map[uint64]uint64),
				running: make(map[uint64]bool),
			}
			s.respond = handlerFunc(m.respondTo)
			s.apply(fsm.UpdateTenant{Tenant: tenantID, SetPayloadPolicy: true, PayloadPolicy: fsm.PayloadRawDebugWindow})
			m.sendSome()
			for range 10 + random.IntN(50) {
				m.step()
			}
			m.endFaults()
			m.checkDrained()
		})
	}
}

func TestNoEventStaysQueued(t *testing.T) {
	t.Parallel()
	checkMixtures(t, 0, 60)
}

func TestManyMixturesOfFaults(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	checkMixtures(t, 60, 1_000)
}
