package judge

import (
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"time"
)

// bank returns the handler of a mock bank. POST makes a charge, and may name an idempotency key. GET looks a charge up, for a
// worker's reconcile callback. The bank keeps no ledger of its own, but uses the "charged" events in the journal. The receipt for a
// charge is the name of the call that made the charge.
func (s *subject) bank() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /{call}", s.serveCharge)
	mux.HandleFunc("POST /{call}/{key}", s.serveCharge)
	mux.HandleFunc("GET /{call}", s.serveSearch)
	return mux
}

// decision is what the bank has decided about a charge. The fields `response` and `ok` are set before the channel `decided` is closed.
type decision struct {
	decided  chan struct{}
	response script
	ok       bool
}

func (s *subject) serveCharge(w http.ResponseWriter, r *http.Request) {
	c := s.callNamed(r.PathValue("call"))
	if c.rateLimit {
		c.note(event{kind: rateLimited})
		w.WriteHeader(http.StatusTooManyRequests)
		return
	}
	key := r.PathValue("key")
	cardOf := cmp.Or(strings.TrimPrefix(key, tokenPrefix), c.name)
	c.note(event{kind: requested, cardOf: cardOf})
	if c.atRequest != nil {
		s.background.Go(c.atRequest)
	}
	v := &decision{decided: make(chan struct{})}
	if key != "" {
		if first, isKnown := s.decisions.LoadOrStore(key, v); isKnown {
			first.(*decision).write(w)
			return
		}
	}
	decide := func() {
		v.response, v.ok = s.charge(c, cardOf)
		close(v.decided)
	}
	if c.page {
		s.background.Go(decide)
		w.WriteHeader(http.StatusGatewayTimeout)
		_, _ = io.WriteString(w, "<html><h1>504 Gateway Time-out</h1></html>")
		return
	}
	decide()
	v.write(w)
}

// write responds with 409 while the first request with the key is still running.
func (v *decision) write(w http.ResponseWriter) {
	select {
	case <-v.decided:
	default:
		w.WriteHeader(http.StatusConflict)
		return
	}
	if !v.ok {
		w.WriteHeader(http.StatusPaymentRequired)
		return
	}
	_ = json.NewEncoder(w).Encode(v.response) // the caller may have left
}

func (s *subject) serveSearch(w http.ResponseWriter, r *http.Request) {
	var found script
	c := s.callNamed(r.PathValue("call"))
	tooEarly := c.recipe == timed && s.journal.story(c.key).isTooEarlyToTell(c.process.name)
	for _, charge := range s.journal.story(c.key).all(charged) {
		if c.recipe == asking && now() < charge.at+searchLag {
			w.WriteHeader(http.StatusServiceUnavailable) // the bank cannot tell yet
			return
		}
		if !c.byCard || s.callNamed(charge.call).card == c.card {
			found.Receipt = cmp.Or(found.Receipt, charge.call)
		}
	}
	if tooEarly && found.Receipt == "" {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	_ = json.NewEncoder(w).Encode(found)
}

// charge waits for the call's delay, and then charges or declines. Like a real bank, it continues after its caller has left.
// cardOf is the call with which the customer submitted the card.
func (s *subject) charge(c *call, cardOf string) (response script, ok bool) {
	select {
	case <-time.After(c.delay):
	case <-s.ctx.Done():
	}
	if c.decline {
		c.note(event{kind: declined})
	} else {
		c.note(event{kind: charged, cardOf: cardOf})
	}
	if c.atBank != nil {
		c.atBank()
	}
	response, _ = c.response()
	response.Receipt = c.name
	if c.deadlock {
		response.Error = "deadlock detected"
	}
	return response, !c.decline
}
