package clients

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

const (
	orders        = 1000
	bankWorkers   = 3
	ordersAtOnce  = 24 // in each worker
	chargeLeaseMs = 4000
)

// bank charges whenever it is asked to: it knows no idempotency key. Some of its responses fail, and some kill the worker.
type bank struct {
	url     string
	settled atomic.Int64

	mu       sync.Mutex
	workers  []*program // by the number in their URL; nil once killed
	requests map[string]int
	charges  map[string]int
	faults   map[string]int
}

func newBank(t *testing.T) *bank {
	b := &bank{requests: map[string]int{}, charges: map[string]int{}, faults: map[string]int{}}
	mux := http.NewServeMux()
	mux.HandleFunc("/{worker}/charge", b.serve)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	b.url = server.URL
	return b
}

// faultOf picks the fault of an order's first request of a kind.
func faultOf(method string, order int) string {
	switch {
	case method == http.MethodGet && order%100 == 13:
		return "cannot tell"
	case method == http.MethodGet:
		return ""
	case order%200 == 50:
		return "killed before the charge"
	case order%200 == 150:
		return "killed after the charge"
	default:
		return map[int]string{7: "error before the charge", 13: "error after the charge", 21: "dropped after the charge"}[order%50]
	}
}

func (b *bank) serve(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	worker, _ := strconv.Atoi(r.PathValue("worker"))
	if b.workers[worker] == nil { // the request of a dead worker is no longer under way when its lease ends
		panic(http.ErrAbortHandler)
	}
	key, fault := r.FormValue("key"), ""
	if b.requests[r.Method+key]++; b.requests[r.Method+key] == 1 {
		order, _ := strconv.Atoi(key)
		fault = faultOf(r.Method, order)
	}
	if r.Method == http.MethodPost && fault != "killed before the charge" && fault != "error before the charge" {
		b.charges[key]++
	}
	if fault != "" {
		b.faults[fault]++
	}
	switch fault {
	case "killed before the charge", "killed after the charge":
		b.workers[worker].Kill()
		b.workers[worker] = nil
		panic(http.ErrAbortHandler)
	case "dropped after the charge":
		panic(http.ErrAbortHandler)
	case "":
		if b.charges[key] == 0 {
			w.WriteHeader(http.StatusNotFound)
		}
	default:
		w.WriteHeader(http.StatusInternalServerError)
	}
	json.NewEncoder(w).Encode("receipt " + key)
}

// shop keeps one worker alive and busy until all orders are settled. Like a queue, it delivers an order again after any failure.
func (b *bank) shop(ctx context.Context, t *testing.T, start func() *program, queue chan string) {
	for {
		p := start()
		b.mu.Lock()
		url := fmt.Sprint(b.url, "/", len(b.workers))
		b.workers = append(b.workers, p)
		b.mu.Unlock()
		busy := map[string]bool{}
		for alive := true; alive; {
			next := queue
			if len(busy) == ordersAtOnce {
				next = nil
			}
			select {
			case <-ctx.Done():
				return
			case key := <-next:
				busy[key] = true
				p.call(onceCall{Key: key, LeaseMs: chargeLeaseMs, Work: "charge", Bank: url, Reconcile: true})
			case line, open := <-p.lines:
				var e onceEvent
				alive = open && json.Unmarshal([]byte(line), &e) == nil // a kill can cut a line
				switch e.Event {
				case "returned":
					if e.Value != "receipt "+e.Key {
						t.Errorf("order %s got %v", e.Key, e.Value)
					}
					delete(busy, e.Key)
					b.settled.Add(1)
				case "failed":
					delete(busy, e.Key)
					queue <- e.Key
				}
			}
		}
		for key := range busy {
			queue <- key
		}
	}
}

// TestReconcile has each language charge its orders while workers die, the bank fails, and leaders are killed and frozen.
func TestReconcile(t *testing.T) {
	type business struct {
		*bank
		tenant
		name  string
		queue chan string
	}
	var all []business
	var shops sync.WaitGroup
	defer shops.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for _, l := range languages {
		if !l.installed() {
			continue
		}
		b := business{newBank(t), newTenant(t), l.name, make(chan string, orders)}
		all = append(all, b)
		for range bankWorkers {
			shops.Go(func() { b.shop(ctx, t, func() *program { return b.start(t, l.worker...) }, b.queue) })
		}
	}
	// Each quarter of the orders meets a fault of the leader when some of them are settled, and the rest are under way.
	const quarter = orders / 4
	settled := func(count int) func() {
		return func() {
			for _, b := range all {
				eventually(t, fmt.Sprint(b.name, " settles ", count, " orders"), func() bool { return b.settled.Load() >= int64(count) })
			}
		}
	}
	for first := 0; first < orders; first += quarter {
		for _, b := range all {
			for order := first; order < first+quarter; order++ {
				b.queue <- strconv.Itoa(order)
			}
		}
		settled(first + 10)()
		if first/quarter%2 == 0 {
			killLeader(t)
		} else {
			freezeLeader(t, settled(first+quarter*3/4))
		}
	}
	settled(orders)()

	for _, b := range all {
		b.mu.Lock()
		for order := range orders {
			if n := b.charges[strconv.Itoa(order)]; n != 1 {
				t.Errorf("%s: order %d has %d charges", b.name, order, n)
			}
		}
		if len(b.faults) != 6 {
			t.Errorf("%s: a kind of fault is missing", b.name)
		}
		t.Logf("%s: %d orders charged; faults: %v", b.name, len(b.charges), b.faults)
		b.mu.Unlock()
		for _, state := range []string{"locked", "lapsed"} {
			left, err := b.Locks(t.Context(), types.LockQuery{State: state})
			if assert.Must(t, err); len(left.Records) > 0 {
				t.Errorf("%s: locks are left: %+v", b.name, left.Records)
			}
		}
	}
}
