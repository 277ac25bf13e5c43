package judge

import (
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"time"
)

// bank has the ledger, which is the events "charged". A receipt is the name of the call that charged.
func (s *subject) bank() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /{call}", func(w http.ResponseWriter, r *http.Request) {
		if c := s.callNamed(r.PathValue("call")); c.page {
			s.background.Go(func() { s.charge(c) })
			w.WriteHeader(http.StatusGatewayTimeout)
			_, _ = io.WriteString(w, "<html><h1>504 Gateway Time-out</h1></html>")
		} else if response, ok := s.charge(c); ok {
			_ = json.NewEncoder(w).Encode(response) // the caller may have left
		} else {
			w.WriteHeader(http.StatusPaymentRequired)
		}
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

// charge goes on when its caller has left, as a bank does.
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
