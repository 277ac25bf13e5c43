// Command webhook-receiver verifies the events that Syllecta delivers, and handles each of them once.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	syllecta "github.com/syllecta/syllecta/api/client"
)

// handle stands for the work that your service does for each event.
func handle(_ context.Context, event Event) error {
	if event.Type != "order.paid" {
		return nil // an error would make Syllecta deliver the event again
	}
	var payload struct{ Data struct{ Order string } }
	if err := json.Unmarshal(event.Payload, &payload); err != nil {
		return fmt.Errorf("reading the payload: %w", err)
	}
	log.Printf("%s: shipping %s", event.ID, payload.Data.Order)
	return nil
}

func main() {
	log.SetFlags(0)
	address := flag.String("listen", "127.0.0.1:8000", "the address for deliveries")
	flag.Parse()
	if err := run(*address); err != nil {
		log.Fatal(err)
	}
}

func run(address string) error {
	key, err := signingKey(os.Getenv("SIGNING_SECRET"))
	if err != nil {
		return fmt.Errorf("SIGNING_SECRET: %w", err)
	}
	client, err := syllecta.New() // reads SYLLECTA_SERVER and SYLLECTA_API_KEY
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	log.Printf("listening on %s", listener.Addr())

	mux := http.NewServeMux()
	mux.Handle("POST /hooks", Receiver{Client: client, SigningKey: key, Handle: handle})
	server := &http.Server{Handler: mux, ReadTimeout: 30 * time.Second}
	interrupted, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }()
	select {
	case err = <-failed:
	case <-interrupted.Done():
	}

	// Wait for the running handlers first, and then for the results that the client is still saving in the background.
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return errors.Join(err, server.Shutdown(ctx), client.Flush(ctx))
}
