package main

import (
	"context"
	"encoding/json"
	"io"
	"log"
	"net/http"
	"time"

	syllecta "github.com/syllecta/syllecta/api/client"
)

const (
	// maxBodyBytes must be above the size of your provider's largest event.
	maxBodyBytes = 2 << 20
	// keepResults is how long Syllecta remembers that an event was handled. It must outlast the retries of a delivery, which
	// take up to four days by default.
	keepResults = 7 * 24 * time.Hour
)

// Event has the fields of a delivery that this service needs.
type Event struct {
	ID      string          `json:"id"` // the provider's id
	Type    string          `json:"providerRawType"`
	Payload json.RawMessage `json:"payload"`
}

// Receiver verifies each delivery, and calls Handle once for each event.
type Receiver struct {
	Client     *syllecta.Client
	SigningKey []byte
	Handle     func(context.Context, Event) error
}

func (rc Receiver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBodyBytes))
	if err != nil {
		http.Error(w, "cannot read the body: "+err.Error(), http.StatusBadRequest)
		return
	}
	if err := verify(rc.SigningKey, r.Header, body, time.Now()); err != nil {
		http.Error(w, err.Error(), http.StatusUnauthorized)
		return
	}
	var event Event
	if err := json.Unmarshal(body, &event); err != nil {
		http.Error(w, "the body is not an event: "+err.Error(), http.StatusBadRequest)
		return
	}

	// Keep handling the event even if Syllecta stops waiting for the response. Syllecta's next attempt to deliver the event
	// then finds the saved result.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), time.Minute)
	defer cancel()
	// Webhook-Id is signed, and is the same in every attempt and replay of an event.
	ran := false
	_, err = syllecta.Once(ctx, rc.Client, "handle-webhook", r.Header.Get("Webhook-Id"),
		func(ctx context.Context, _ *syllecta.Lock) (any, error) {
			ran = true
			return nil, rc.Handle(ctx, event)
		},
		syllecta.TTL(keepResults))
	if err != nil {
		log.Printf("%s: %v", event.ID, err)
		http.Error(w, "the event was not handled", http.StatusInternalServerError) // Syllecta delivers it again
		return
	}
	if !ran {
		log.Printf("%s: handled before", event.ID)
	}
	w.WriteHeader(http.StatusNoContent)
}
