package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
)

// Receipt is the bank's proof of one charge.
type Receipt struct {
	Charge int    `json:"charge"`
	Order  string `json:"order"`
}

// newBank returns a mock bank. It charges as often as it is asked to, and keeps its ledger in memory.
func newBank() http.Handler {
	var mu sync.Mutex // guards ledger
	var ledger []Receipt

	mux := http.NewServeMux()
	mux.HandleFunc("POST /charges/{order}", func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		receipt := Receipt{Charge: len(ledger) + 1, Order: r.PathValue("order")}
		ledger = append(ledger, receipt)
		json.NewEncoder(w).Encode(receipt)
	})
	mux.HandleFunc("GET /charges/{order}", func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		i := slices.IndexFunc(ledger, func(receipt Receipt) bool { return receipt.Order == r.PathValue("order") })
		if i < 0 {
			http.NotFound(w, r)
			return
		}
		json.NewEncoder(w).Encode(ledger[i])
	})
	mux.HandleFunc("GET /ledger", func(w http.ResponseWriter, _ *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		for _, receipt := range ledger {
			fmt.Fprintf(w, "charge %d: %s\n", receipt.Charge, receipt.Order)
		}
	})
	return mux
}
