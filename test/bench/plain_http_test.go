package main

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/types"
)

func TestJobOverPlainHTTP(t *testing.T) {
	t.Parallel()
	o := newOrders(1024)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var got types.Completion
		err := json.NewDecoder(r.Body).Decode(&got)
		switch {
		case err != nil || r.Header.Get("Authorization") != "Bearer secret":
			http.Error(w, "bad request", http.StatusBadRequest)
		case r.Method == http.MethodPost:
			fmt.Fprintf(w, `{"locked":%t,"token":"t"}`, got.Key != "held")
		case got.Key == "lost" || got.Token != "t" || string(got.Body) != string(o.encoded(got.Key)):
			http.Error(w, "lock_lost", http.StatusConflict)
		default:
			fmt.Fprint(w, `{"ok":true}`)
		}
	}))
	defer server.Close()
	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	h := newPlainHTTP(conn, "secret")
	for key, want := range map[string]string{"new": "<nil>", "held": "not granted", "lost": "409 Conflict: lock_lost"} {
		if err := h.job(o)(t.Context(), key); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", key, err, want)
		}
	}
	if err := h.replay(t.Context(), "new"); err != errNotReplayed {
		t.Errorf("a granted lock counts as a replay: %v", err)
	}
}
