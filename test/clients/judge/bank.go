package judge

import (
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"time"
)

// bank returns the handler of a mock bank. POST makes a charge. GET looks a charge up, for a worker's reconcile callback.
// The bank keeps no ledger of its own, but uses the "charged" events in the journal. The receipt for a charge is the name of
// the call that made the charge.
func (s *subject) bank() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /{call}", func(w http.ResponseWriter, r *http.Request) {
		c := s.callNamed(r.PathValue("call"))
		if c.page {
			s.background.Go(func() { s.charge(c) })
			w.WriteHeader(http.StatusGatewayTimeout)
			_, _ = io.WriteString(w, "<html><h1>504 Gateway Time-out</h1></html>")
			return
		}
		response, ok := s.charge(c)
		if !ok {
			w.WriteHeader(http.StatusPaymentRequired)
			return
		}
		_ = json.NewEncoder(w).Encode(response) // the caller may have left
	})
	mux.HandleFunc("GET /{call}", func(w http.ResponseWriter, r *http.Request) {
		var found script
		c := s.callNamed(r.PathValue("call"))
		for _, charge := range s.journal.story(c.key).all(charged) {
			if !c.byCard || s.callNamed(charge.call).card == c.card {
				found.Receipt = cmp.Or(found.Receipt, charge.call)
			}
		}
		_ = json.NewEncoder(w).Encode(found)
	})
	return mux
}

// charge waits for the call's delay, and then charges or declines. Like a real bank, it continues after its caller has left.
func (s *subject) charge(c *call) (response script, ok bool) {
	select {
	case <-time.After(c.delay):
	case <-s.ctx.Done():
	}
	if c.decline {
		c.note(event{kind: declined})
	} else {
		c.note(event{kind: charged})
	}
	if c.atBank != nil {
		c.atBank()
	}
	response, _ = c.response()
	response.Receipt = c.name
	return response, !c.decline
}
