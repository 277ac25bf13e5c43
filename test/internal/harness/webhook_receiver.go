package harness

import (
	"crypto/sha256"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
)

// Receiver is a tenant's callback: it remembers what was delivered to it.
type Receiver struct {
	*httptest.Server
	Mu sync.Mutex
	// Deliveries are by webhook-id, in the order in which they came.
	Deliveries map[string][]delivery
	// ProviderIDs has the webhook-ids of each event of the provider.
	ProviderIDs map[string]map[string]bool
	total       int
	// Down has it answer 503; Refused counts those requests, and Delivered does not.
	Down    atomic.Bool
	Refused atomic.Int64
}

// delivery is one request.
type delivery struct {
	attempt string // Syllecta-Attempt
	Key     string // Idempotency-Key
	Body    [sha256.Size]byte
}

// NewReceiver starts a callback that takes everything.
func NewReceiver(t testing.TB) *Receiver {
	r := &Receiver{Deliveries: make(map[string][]delivery), ProviderIDs: make(map[string]map[string]bool)}
	r.Server = httptest.NewServer(http.HandlerFunc(r.Take))
	t.Cleanup(r.Close)
	return r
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
	id, providerID := request.Header.Get("webhook-id"), request.Header.Get("Syllecta-Event-Id")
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

// Delivered returns how many events came, and how many requests.
func (r *Receiver) Delivered() (events, requests int) {
	r.Mu.Lock()
	defer r.Mu.Unlock()
	return len(r.ProviderIDs), r.total
}
