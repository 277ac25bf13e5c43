package harness

import (
	"crypto/sha256"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/syllecta/syllecta/test/internal/faults"
)

// Receiver is a destination that records the deliveries that it gets.
type Receiver struct {
	*httptest.Server
	Mu sync.Mutex // guards Deliveries, ProviderIDs and total
	// Deliveries has the requests for each value of the header webhook-id, in the order in which they arrived.
	Deliveries map[string][]delivery
	// ProviderIDs maps the provider's id of each event to the set of webhook-id values with which that event arrived.
	ProviderIDs map[string]map[string]bool
	total       int
	// While Down is set, the receiver responds with 503. Refused counts those requests, and Delivered omits them.
	Down    atomic.Bool
	Refused atomic.Int64
}

// delivery is one request.
type delivery struct {
	attempt string // Syllecta-Attempt
	Key     string // Idempotency-Key
	Body    [sha256.Size]byte
}

// NewReceiver starts a destination that accepts every delivery.
func NewReceiver(t testing.TB) *Receiver {
	r := unstartedReceiver(t)
	r.Start()
	return r
}

// NewReceiverOn is like NewReceiver, for the nodes of a virtual network.
func NewReceiverOn(t testing.TB, w *faults.Network) *Receiver {
	t.Helper()
	listener, err := w.Listen()
	if err != nil {
		t.Fatal(err)
	}
	r := unstartedReceiver(t)
	r.Listener.Close()
	r.Listener = listener
	r.Start()
	return r
}

func unstartedReceiver(t testing.TB) *Receiver {
	r := &Receiver{Deliveries: make(map[string][]delivery), ProviderIDs: make(map[string]map[string]bool)}
	r.Server = httptest.NewUnstartedServer(http.HandlerFunc(r.Take))
	t.Cleanup(r.Close)
	return r
}

// Has reports whether the event with that id of its provider has arrived.
func (r *Receiver) Has(providerID string) bool {
	r.Mu.Lock()
	defer r.Mu.Unlock()
	return r.ProviderIDs[providerID] != nil
}

func (r *Receiver) Take(w http.ResponseWriter, request *http.Request) {
	if r.Down.Load() {
		r.Refused.Add(1)
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	body, err := io.ReadAll(request.Body)
	if err != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	id := request.Header.Get("webhook-id")
	providerID := request.Header.Get("Syllecta-Event-Id")
	r.Mu.Lock()
	defer r.Mu.Unlock()
	r.total++
	r.Deliveries[id] = append(r.Deliveries[id], delivery{
		request.Header.Get("Syllecta-Attempt"), request.Header.Get("Idempotency-Key"), sha256.Sum256(body),
	})
	if r.ProviderIDs[providerID] == nil {
		r.ProviderIDs[providerID] = make(map[string]bool)
	}
	r.ProviderIDs[providerID][id] = true
}

// Delivered returns how many distinct events have arrived, and in how many requests.
func (r *Receiver) Delivered() (events, requests int) {
	r.Mu.Lock()
	defer r.Mu.Unlock()
	return len(r.ProviderIDs), r.total
}
