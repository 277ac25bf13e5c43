package judge

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"
)

// serve is the service behind the proxy. Its work begins only with a whole request.
func (s *subject) serve(w http.ResponseWriter, r *http.Request) {
	arrived := now()
	var j job
	if _, err := io.Copy(io.Discard, r.Body); err != nil || json.Unmarshal([]byte(r.Header.Get("X-Job")), &j) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	c := s.callNamed(j.Call)
	c.note(event{kind: began, at: arrived})
	if c.page { // as a timeout does, which responds while the handler goes on
		s.background.Go(func() { s.charge(c) })
		if j.FailStatus == uncaught {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(j.FailStatus)
		return
	}
	response, ok := s.charge(c)
	switch {
	case !ok:
		w.WriteHeader(http.StatusTooManyRequests)
		return
	case response.Abort && r.Close:
		breakOffUnchunked(w, response)
		return
	}
	for name, value := range response.Headers {
		var bytes []byte
		for _, character := range value {
			bytes = append(bytes, byte(character))
		}
		w.Header().Set(name, string(bytes))
	}
	w.WriteHeader(response.Status)
	for _, part := range response.Parts {
		if r.Context().Err() != nil { // not after the write: a proxy that has the last part may hang up at once
			c.note(event{kind: cut})
			return
		}
		_, _ = w.Write(part) // a failure shows before the next part, or in the replay
		_ = http.NewResponseController(w).Flush()
		time.Sleep(time.Duration(response.PauseMs) * time.Millisecond)
	}
	if response.Abort {
		panic(http.ErrAbortHandler)
	}
	if response.Whole || c.shape == stream {
		c.note(event{kind: finished})
	}
}

// breakOffUnchunked fails as Jetty does after Connection: close. It uses no chunks then, so the end looks like that of a whole body.
func breakOffUnchunked(w http.ResponseWriter, response script) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "HTTP/1.1 %d Created\r\nConnection: close\r\nX-Name: %s\r\n\r\n%s", response.Status, response.Headers["X-Name"], response.Parts[0])
}
